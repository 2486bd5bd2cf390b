/** Reads one chain of one node's audit log, page by page. */
import { NodeCall } from '../admin/node-call.ts';
import { notSupported } from '../connection/first-release.ts';
import { pause } from '../connection/retry.ts';
import type { Router } from '../connection/routing.ts';
import { timeoutMsOf, type OperationOptions } from '../options.ts';
import type { ChainName } from '../formats/audit/format.ts';
import { DtpError } from '../wire/errors.ts';
import { levelOfAuditLog, type AuditLogPage } from '../wire/messages/audit-log-messages.ts';
import { fieldsOf, type Fields } from '../wire/messages/fields.ts';
import { Tag, type Message } from '../wire/messages/messages.ts';

export type Page = Fields<AuditLogPage>;

export interface ChainReaderOptions extends OperationOptions {
  readonly since?: Date | undefined;
  /**
   * The nodes that have answered, shared by the readers of one operation. A reader waits for such a node to reconnect,
   * so that a short outage does not void a long read. It does not wait for a node that was down from the start.
   */
  readonly answered: Set<string> | null;
}

const dialPollMs = 20;

/** Whether the error concerns only one node, so that the others can still be read. */
export function isOfOneNode(error: unknown): error is DtpError {
  return error instanceof DtpError && !['not-allowed', 'login-failed', 'cancelled', 'closed'].includes(error.code);
}

export class ChainReader {
  readonly node: string;
  readonly chain: ChainName;
  /** The latest response. */
  page: Page | null = null;
  readonly #router: Router;
  readonly #options: OperationOptions;
  readonly #sinceMs: number;
  readonly #answered: Set<string> | null;

  constructor(router: Router, node: string, chain: ChainName, options: ChainReaderOptions) {
    this.node = node;
    this.chain = chain;
    this.#router = router;
    this.#options = { timeoutMs: options.timeoutMs, signal: options.signal };
    this.#sinceMs = Math.max(0, options.since?.getTime() ?? 0);
    this.#answered = options.answered;
  }

  /** The next lines. `isNew`: the node has begun another chain since the previous page, which is read from its start. */
  async next(): Promise<{ readonly lines: string[]; readonly hasMore: boolean; readonly isNew: boolean }> {
    const { file = 0, offset = 0, id = '' } = this.page ?? {};
    const page = await this.#ask(file, offset);
    const isNew = id !== '' && page.id !== id;
    this.page = isNew ? null : page;
    if (isNew) return { lines: [], hasMore: true, isNew };
    const { buffer, byteOffset, length } = page.lines;
    const lines = Buffer.from(buffer, byteOffset, length).toString('latin1').split('\n').slice(0, -1);
    return { lines, hasMore: page.hasMore, isNew };
  }

  async #ask(file: number, offset: number): Promise<Page> {
    const router = this.#router;
    const untilMs = router.nowMs() + timeoutMsOf(this.#options.timeoutMs, router.settings.timeoutMs);
    for (;;) {
      try {
        const page = await this.#askOnce(file, offset, untilMs);
        this.#answered?.add(this.node);
        return page;
      } catch (error) {
        const isLost = error instanceof DtpError && error.code === 'unreachable';
        if (!isLost || this.#answered?.has(this.node) !== true || router.nowMs() >= untilMs) {
          this.#answered?.delete(this.node);
          throw error;
        }
      }
      await pause(router.environment, dialPollMs);
    }
  }

  async #askOnce(file: number, offset: number, untilMs: number): Promise<Page> {
    const router = this.#router;
    const peer = router.members.find(({ id }) => id === this.node)?.peer;
    // A handle is returned when its first node has answered. The others are still being dialled.
    while (peer?.session === null && peer.downReason === '' && !router.closed && router.nowMs() < untilMs)
      await pause(router.environment, dialPollMs);
    // An older node would close the session.
    const checkLevel = (): void => {
      if (peer?.session && fieldsOf(peer.session.welcome).level < levelOfAuditLog)
        throw notSupported(peer, 'the audit log');
    };
    const compose = (request: number): Message => {
      checkLevel();
      return [Tag.auditLogWanted, request, this.chain, file, offset, this.#sinceMs];
    };
    checkLevel();
    const call = new NodeCall<AuditLogPage>(router, this.#options, this.node, compose, Tag.auditLogPage, null);
    return fieldsOf(await call.begin());
  }
}
