/** The commits that a coordinator has left one replica out of, and has not told it of (anti-entropy/gaps.ts). */
import { Tag, type MessageOf } from '../../../../client/wire/messages/messages.ts';
import { skippedVersionsMax } from '../../../../client/wire/messages/repair/repair-messages.ts';
import type { Version } from '../../../../client/wire/messages/transaction.ts';

export class SkippedCommits {
  readonly #versions = new Set<Version>();
  /** Those that did not fit into the set are newer than this. */
  #since: Version | null = null;

  add(version: Version): void {
    if (this.#versions.size < skippedVersionsMax) this.#versions.add(version);
    else if (!this.#versions.has(version)) this.#since = Math.min(version - 1, this.#since ?? version);
  }

  get notice(): MessageOf<typeof Tag.skipped> {
    return [Tag.skipped, [...this.#versions], this.#since];
  }
}
