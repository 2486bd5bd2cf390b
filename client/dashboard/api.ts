/**
 * The dashboard of one login. It is an ordinary client that only reads, so the nodes check the user's rights as they do
 * for any call.
 */
import { InputError } from '../cli/exit-codes.ts';
import { DtpError, type Database } from '../index.ts';
import { routerOf } from '../router-of.ts';
import { Feed } from './feed.ts';
import { readKey } from './keys.ts';
import { readManual } from './manual.ts';
import { readJob, readQueue, readSaga } from './queues.ts';
import { listRows, readRow } from './rows.ts';
import { listRunSources, pageOfRuns } from './runs.ts';
import { readSagaRun } from './saga-run.ts';
import type { Answer, Subscriber } from './site.ts';
import { listTenants, readCatalog, readSpace } from './spaces.ts';
import { problemOf } from './text.ts';
import { Traces } from './traces.ts';
import { listRuns, readRun } from './workflows.ts';

export class Api {
  readonly #db: Database;
  readonly #traces: Traces;
  readonly #feed: Feed;

  constructor(db: Database) {
    this.#db = db;
    this.#traces = new Traces(db);
    this.#feed = new Feed(db, this.#traces);
  }

  subscribe(subscriber: Subscriber): () => void {
    return this.#feed.subscribe(subscriber);
  }

  /** Never rejects. */
  async answer(route: string, query: string): Promise<Answer> {
    try {
      const body = await this.#route(route, new URLSearchParams(query));
      if (body !== null) return { status: 200, body };
      const isTrace = route === 'trace';
      return {
        status: 404,
        body: { error: isTrace ? 'The nodes no longer have events of this transaction.' : 'Not found.' },
      };
    } catch (error) {
      // The further lines of these errors are advice for a shell.
      if (error instanceof InputError) return { status: 400, body: problemOf(error.message.split('\n')[0]) };
      return { status: statusOf(error), body: problemOf(error) };
    }
  }

  #route(route: string, query: URLSearchParams): Promise<object | null> | object | null {
    const text = (name: string): string => query.get(name) ?? '';
    const given: Partial<Record<string, string>> = Object.fromEntries(query);
    switch (route) {
      case 'spaces':
        return readCatalog(routerOf(this.#db));
      case 'space':
        return readSpace(routerOf(this.#db), text('name'));
      case 'tenants':
        return listTenants(routerOf(this.#db), text('name'), text('id'), text('cursor'));
      case 'rows':
        return listRows(this.#db, given);
      case 'row':
        return readRow(this.#db, text('key'));
      case 'key':
        return readKey(this.#db, text('key'));
      case 'jobs':
        return readQueue(this.#db, text('name'), query.get('state'));
      case 'job':
        return readJob(this.#db, text('name'), text('id'));
      case 'saga':
        return readSaga(this.#db, text('name'));
      case 'trace':
        return this.#traces.get(text('transaction'));
      case 'runs':
        return listRuns(this.#db, text('workflow'));
      case 'run':
        return readRun(this.#db, text('workflow'), text('id'));
      case 'run-sources':
        return listRunSources(this.#db);
      case 'run-page':
        return pageOfRuns(this.#db, text('kind') === 'saga' ? 'saga' : 'workflow', given);
      case 'saga-run':
        return readSagaRun(this.#db, text('saga'), text('id'));
      case 'manual':
        return readManual(text('link'));
      case 'refresh':
        this.#feed.refreshFeatures();
        return {};
      default:
        return null;
    }
  }
}

function statusOf(error: unknown): number {
  if (!(error instanceof DtpError)) return 500;
  if (error.code === 'not-allowed' || error.code === 'login-failed') return 403;
  return ['invalid-argument', 'key-unsupported', 'key-too-large'].includes(error.code) ? 400 : 503;
}
