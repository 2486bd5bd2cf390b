/** Reads one chain of one node's audit log, page by page. */
import { NodeCall } from '../admin/node-call.ts';
import { notSupported } from '../connection/first-release.ts';
import { pause } from '../connection/retry.ts';
import type { Router } from '../connection/routing.ts';
import { timeoutMsOf, type OperationOptions } from '../options.ts';
import type { ChainName } from '../wire/audit/format.ts';
import { DtpError } from '../wire/errors.ts';
import { levelOfAuditLog, type AuditLogPage } from '../wire/messages/audit-log-messages.ts';
import { fieldsOf, type Fields } from '../wire/messages/fields.ts';
import { Tag, type Message } from '../wire/messages/messages.ts';

export type Page = Fields<AuditLogPage>;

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

  constructor(router: Router, node: string, chain: ChainName, options: OperationOptions, sinceMs = 0) {
    this.node = node;
    this.chain = chain;
    this.#router = router;
    this.#options = { timeoutMs: options.timeoutMs, signal: options.signal };
    this.#sinceMs = Math.max(0, sinceMs);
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
    const peer = router.members.find(({ id }) => id === this.node)?.peer;
    // A handle is returned when its first node has answered. The others are still being dialled.
    const untilMs = router.nowMs() + timeoutMsOf(this.#options.timeoutMs, router.settings.timeoutMs);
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
