/** The history of one overlay generation, until a checkpoint writes it as a run (run.ts). */
import type { Key, Version } from '../../../client/wire/messages/transaction.ts';
import { ChangeLog, type KeyBounds } from './change-log.ts';
import type { Note } from './note.ts';
import { ReplacedLog } from './replaced-log.ts';

/** Changes are in version order. Replaced versions are ordered by key hash, then newest first. */
export interface Notes {
  /** An upper bound on every `version` and `until`. */
  readonly latest: Version;
  /** May omit changes outside the bounds. */
  changesAfter(since: Version, bounds?: KeyBounds): Iterable<Note>;
  /** The key's replaced versions at or below the timestamp, newest first. */
  replacedUpTo(key: Key, hash: number, timestamp: Version): Iterable<Note>;
}

/** The approximate size of a note, apart from its key and value. */
const changeBytes = 40;
const replacedBytes = 60;

export class Recent implements Notes {
  latest = 0;
  bytes = 0;
  readonly changes = new ChangeLog();
  readonly replaced = new ReplacedLog();

  addChange(note: Note): void {
    this.changes.add(note);
    this.latest = Math.max(this.latest, note.version);
    this.bytes += changeBytes + note.key.length;
  }

  addReplaced(note: Note): void {
    this.replaced.add(note);
    this.latest = Math.max(this.latest, note.until);
    this.bytes += replacedBytes + note.key.length + (note.value ? note.value.length : 0);
  }

  changesAfter(since: Version, bounds?: KeyBounds): Iterable<Note> {
    return this.changes.after(since, bounds);
  }

  replacedUpTo(key: Key, hash: number, timestamp: Version): Iterable<Note> {
    return this.replaced.upTo(key, hash, timestamp);
  }
}
