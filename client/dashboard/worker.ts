/** The thread that runs a node's dashboard. It has one client for each token in use, and no rights of its own. */
import { parentPort, workerData, type MessagePort } from 'node:worker_threads';
import { environmentOf } from '../connection/connect-defaults.ts';
import { Router } from '../connection/routing.ts';
import { Database } from '../index.ts';
import { settingsOf } from '../options.ts';
import { Api } from './api.ts';
import { problemOf } from './text.ts';
import type { FromWorker, ToWorker, WorkerSettings } from './worker-messages.ts';

/** Each login costs one connection to every node. */
const loginsMax = 16;
/** Longer than the interval at which a hidden tab polls. */
const idleMs = 30_000;

interface Login {
  readonly opened: Promise<{ readonly db: Database; readonly api: Api }>;
  users: number;
  timer?: NodeJS.Timeout;
}

const port = parentPort as MessagePort;
const post = (message: FromWorker): void => port.postMessage(message);
const logins = new Map<string, Login>();
const subscriptions = new Map<number, () => void>();

function open(token: string): Login {
  if (logins.size >= loginsMax) throw new Error(`${loginsMax} logins use this dashboard already. Use another node.`);
  const options = { ...(workerData as WorkerSettings), token: token || undefined, cacheBytes: 0, timeoutMs: 5_000 };
  const connected = Router.open({ ...settingsOf(options), isQuiet: true }, environmentOf(options)).then(
    (router) => new Database(router),
  );
  const login = { opened: connected.then((db) => ({ db, api: new Api(db) })), users: 0 };
  logins.set(token, login);
  login.opened.catch(() => close(token, login));
  return login;
}

function close(token: string, login: Login): void {
  if (logins.get(token) === login) logins.delete(token);
  login.opened.then(({ db }) => db.close()).catch(() => {});
}

async function withApi(token: string, work: (api: Api) => Promise<void>): Promise<void> {
  const login = logins.get(token) ?? open(token);
  login.users++;
  clearTimeout(login.timer);
  try {
    await work((await login.opened).api);
  } finally {
    if (--login.users === 0) login.timer = setTimeout(() => close(token, login), idleMs);
  }
}

/** All pages of a login get the same line, which crosses to the node's thread once. */
let outgoing: { kind: 'line'; ids: number[]; line: string } | null = null;

function flush(): void {
  if (outgoing !== null) post(outgoing);
  outgoing = null;
}

function postLine(id: number, line: string): void {
  if (outgoing?.line === line) return void outgoing.ids.push(id);
  flush();
  outgoing = { kind: 'line', ids: [id], line };
  queueMicrotask(flush);
}

async function subscribe(id: number, token: string): Promise<void> {
  const cancelled = new Promise<void>((resolve) => subscriptions.set(id, resolve));
  await withApi(token, async (api) => {
    const unsubscribe = api.subscribe({
      send: (line) => postLine(id, line),
      end: (problem) => post({ kind: 'end', id, problem }),
    });
    await cancelled;
    unsubscribe();
  }).catch((error: unknown) => post({ kind: 'end', id, problem: problemOf(error) }));
  subscriptions.delete(id);
}

port.on('message', (message: ToWorker) => {
  const { id } = message;
  if (message.kind === 'unsubscribe') return subscriptions.get(id)?.();
  if (message.kind === 'subscribe') return void subscribe(id, message.token);
  withApi(message.token, async (api) =>
    post({ kind: 'answer', id, answer: await api.answer(message.route, message.query) }),
  ).catch((error: unknown) => post({ kind: 'answer', id, answer: { status: 503, body: problemOf(error) } }));
});
