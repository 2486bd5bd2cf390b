/** Notes in a system key when the versions get ahead of the cluster's time, which may happen while no backup runs to see it. */
import { isLeading, parseNotes, type ClockNote } from '../../client/formats/clock-notes.ts';
import { Tag } from '../../client/wire/messages/messages.ts';
import { reservedKey } from '../../client/wire/placement/reserved-keys.ts';
import { clockToleranceMs } from '../../client/wire/version-lead.ts';
import type { HybridClock } from '../commit/clock.ts';
import type { Levels } from '../membership/levels.ts';
import type { Notices } from '../reserved/notices.ts';
import type { OwnCommits } from '../reserved/own-commits.ts';

const key = reservedKey('backup-clock');
const level = 6;
/** Every status has them. */
const notesMax = 16;
const retryMs = 1_000;

export interface LeadNotesOptions {
  readonly clock: Pick<HybridClock, 'leadMs' | 'clusterTime'>;
  readonly nowMs: () => number;
  readonly levels: Pick<Levels, 'current'>;
  readonly notices: Pick<Notices, 'get' | 'follow'>;
  readonly ownCommits: Pick<OwnCommits, 'write'>;
}

export class LeadNotes {
  all: readonly ClockNote[] = [];
  readonly #options: LeadNotesOptions;
  /** The smallest lead since the last note. Only a step raises the lead. */
  #leastMs = 0;
  #unstored: ClockNote | undefined;
  #dueMs = -Infinity;

  constructor(options: LeadNotesOptions) {
    this.#options = options;
    options.notices.follow(key, ({ value }) => (this.all = parseNotes(Buffer.from(value ?? []).toString())));
  }

  tick(): void {
    const { clock, nowMs, levels } = this.#options;
    if (levels.current < level || !clock.clusterTime.isKnown) return;
    const { leadMs } = clock;
    const note = { boot: '', offsetMs: 0, wallMs: Math.round(clock.clusterTime.nowMs), leadMs };
    this.#leastMs = Math.min(this.#leastMs, leadMs);
    if (this.#unstored === undefined && isLeading({ leadMs: leadMs - this.#leastMs })) {
      this.#unstored = note;
      this.#leastMs = leadMs;
    }
    if (nowMs() < this.#dueMs) return;
    if (this.#unstored !== undefined) this.#store(this.#unstored);
    else if (this.#endsLead(note)) this.#store(note);
  }

  /** A stop or a second step ends a lead early. Without a note of that, later writes would seem older than they are. */
  #endsLead({ wallMs, leadMs }: ClockNote): boolean {
    const last = this.all.at(-1);
    // A node that has just started may not have seen the leading versions yet.
    return last !== undefined && isLeading(last) && leadMs <= clockToleranceMs && wallMs >= last.wallMs + last.leadMs;
  }

  #store(note: ClockNote): void {
    const { nowMs, notices, ownCommits } = this.#options;
    const value = Buffer.from(JSON.stringify([...this.all, note].slice(-notesMax)));
    this.#dueMs = Infinity;
    ownCommits.write(key, value, notices.get(key)?.version ?? 0, ([tag]) => {
      this.#dueMs = nowMs() + retryMs;
      if (tag === Tag.committed && note === this.#unstored) this.#unstored = undefined;
    });
  }
}
