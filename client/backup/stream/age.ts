/**
 * Finds the time between two versions from a database's notes of its clock. Their difference is too small after the clock
 * was set back, because versions that are ahead of the clock stand still while the database is stopped.
 */
import type { ClockNote } from '../../formats/clock-notes.ts';
import { wallMsOf } from '../../wire/instants.ts';
import type { Version } from '../../wire/messages/transaction.ts';
import { leadingRate } from '../../wire/version-lead.ts';

const versionMsOf = ({ wallMs, leadMs }: ClockNote): number => wallMs + leadMs;

/** The note that the database would have made at a version, if it has been running since the note `before`. */
function noteAt(versionMs: number, before: ClockNote | undefined): ClockNote {
  if (before === undefined) return { boot: '', offsetMs: 0, wallMs: versionMs, leadMs: 0 };
  const wallMs = Math.min(versionMs, before.wallMs + (versionMs - versionMsOf(before)) / leadingRate);
  return { ...before, wallMs, leadMs: versionMs - wallMs };
}

/** `nowMs` is the time of day at the version `now`. */
export function ageMsOf(version: Version, now: Version, nowMs: number, notes: readonly ClockNote[]): number {
  const versionMs = wallMsOf(version);
  // The note of a restart can have the version of the last write, rounded down by a millisecond.
  const index = notes.findLastIndex((note) => versionMsOf(note) < versionMs - 1);
  const present: ClockNote = { boot: '', offsetMs: 0, wallMs: nowMs, leadMs: wallMsOf(now) - nowMs };
  let [earlier, ageMs] = [noteAt(versionMs, notes[index]), 0];
  for (const later of [...notes.slice(index + 1), present]) {
    const setBackMs = later.boot === earlier.boot ? earlier.offsetMs - later.offsetMs : 0;
    ageMs += Math.max(versionMsOf(later) - versionMsOf(earlier), later.wallMs - earlier.wallMs + setBackMs);
    earlier = later;
  }
  return ageMs;
}
