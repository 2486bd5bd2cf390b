/** Takes one client's reads, pages and backup blocks through admission. Their cost is estimated from the latest responses. */
import { limits } from '../../client/wire/limits.ts';
import { Tag, type Failed } from '../../client/wire/messages/messages.ts';
import { TransientMap } from '../../client/wire/transient.ts';
import { costPerKey } from '../../client/wire/transport/delay-window.ts';
import { RecentPeak } from '../../client/wire/transport/flow-window.ts';
import type { Account } from './account.ts';
import type { Admission } from './admission.ts';
import type { Ticket } from './gate.ts';

export interface ReadRequest {
  readonly tag: Tag;
  readonly request: number;
  /** The number of keys, or 1 for a page. */
  readonly parts: number;
  readonly deadlineAtMs: number;
  start(): void;
  refuse(refusal: Failed): void;
}

/** A page needs a scan on a majority of each replica group. */
const costPerPage = 8 * costPerKey;

export class AdmittedReads {
  readonly #admission: Admission;
  readonly #account: Account;
  readonly #unanswered = new TransientMap<number, { readonly read: ReadRequest; readonly ticket: Ticket }>();
  readonly #bytesPerPart = new Map<Tag, RecentPeak>();
  #starting: ReadRequest | null = null;

  constructor(admission: Admission, account: Account) {
    this.#admission = admission;
    this.#account = account;
  }

  enter(read: ReadRequest): void {
    const { tag, request, parts, deadlineAtMs } = read;
    const fixedCost = tag === Tag.get || tag === Tag.read || tag === Tag.getAt ? costPerKey : costPerPage;
    const cost = Math.min(limits.answerBytesTarget, Math.ceil(parts * (fixedCost + this.#expected(tag).value)));
    const start = (): void => {
      this.#starting = read;
      read.start();
      this.#starting = null;
    };
    const refuse = (): void => read.refuse(this.#admission.refusal(request, deadlineAtMs));
    const work = {
      account: this.#account,
      cost,
      bytes: parts * costPerKey,
      deadlineAtMs,
      isStarted: false,
      start,
      refuse,
    };
    const ticket = this.#admission.reads.enter(work);
    this.#unanswered.set(request, { read, ticket });
    if (ticket.state === 'running') start();
    else if (ticket.state === 'ended') refuse();
  }

  /** The read waits for a held or blocked key. That must neither keep other reads out nor be taken for overload. */
  releaseCapacity(request: number): void {
    const ticket = this.#unanswered.get(request)?.ticket;
    ticket?.gate.release(ticket);
  }

  /** `bytes` is null for an error. */
  answered(request: number, bytes: number | null): void {
    const entry = this.#unanswered.get(request);
    if (entry === undefined) return;
    const { read, ticket } = entry;
    this.#unanswered.delete(request);
    if (bytes === null) return ticket.gate.release(ticket);
    this.#expected(read.tag).learn(Math.max(0, bytes) / read.parts);
    ticket.gate.finish(ticket, read === this.#starting);
  }

  #expected(tag: Tag): RecentPeak {
    let expected = this.#bytesPerPart.get(tag);
    if (expected === undefined) this.#bytesPerPart.set(tag, (expected = new RecentPeak(0)));
    return expected;
  }
}
