/**
 * Checks that timestamp order is a valid serial order of the transactions; otherwise a historical snapshot would
 * contradict them. Also checks that the cluster expires only keys that are due.
 */
import { isNewPending } from '../../../client/formats/ledger/pending.ts';
import { dueMsOf } from '../../../client/wire/values/expiry.ts';
import type { Version } from '../../../client/wire/messages/transaction.ts';
import * as words from '../story/parts.ts';
import type { Commit, Commits, Seen, Write } from '../../../node/testing/checker/commits.ts';
import { writeInWords } from './instants.ts';

/** `confirmed` lists the read-only transactions whose reads were confirmed. */
export function checkTimestamps(commits: Commits, confirmed: readonly Seen[]): string[] {
  return [
    ...commits.all.flatMap((commit) => [
      ...checkCommit(commits, commit),
      ...(commit.isExpiry ? checkExpiry(commits, commit) : []),
    ]),
    ...confirmed.flatMap((seen) => checkConfirmed(commits, seen)),
  ];
}

function checkCommit(commits: Commits, commit: Commit): string[] {
  const missed = contradiction(commits, commit, commit.version);
  if (missed === undefined) return [];
  return [
    `out-of-order: ${commit.name} is committed at ${words.version(commit.version)}, which does not fit ${writeInWords(missed)}`,
  ];
}

/**
 * A read-only transaction has no timestamp, so any consistent one is acceptable. The candidates are the versions that
 * it read, and the deletions of the keys that it read.
 */
function checkConfirmed(commits: Commits, seen: Seen): string[] {
  const named = [...seen.reads.map(([, version]) => version), ...seen.ranges.map(({ at }) => at)];
  const missed = contradiction(commits, seen, Math.max(...named));
  if (missed === undefined) return [];
  const deletions = seen.reads.flatMap(([key]) => commits.writesOf(key)).filter(({ value }) => value === null);
  if (
    [...named, ...deletions.map(({ version }) => version)].some((at) => contradiction(commits, seen, at) === undefined)
  )
    return [];
  return [`no-instant: the values that ${seen.name} read never existed together, because of ${writeInWords(missed)}`];
}

/**
 * Finds a write that makes the state at `at` differ from what the transaction read. All absences of a key count as
 * equal.
 */
function contradiction(commits: Commits, seen: Seen, at: Version): Write | undefined {
  const listed = seen.ranges.flatMap((range) => commits.keysIn(range).map((key) => [key, range.at] as const));
  for (const [key, readAt] of [...seen.reads, ...listed]) {
    const [read, there] = [readAt, at].map((upTo) =>
      commits.writesOf(key).findLast(({ version, commit }) => version <= upTo && commit !== seen),
    );
    if ((read?.value ?? null) !== (there?.value ?? null)) return readAt > at ? read : there;
  }
  return undefined;
}

function checkExpiry(commits: Commits, { name, version, writes, voterClockMs }: Commit): string[] {
  return writes.flatMap(([key, value]) => {
    if (isNewPending(key, value)) return [];
    const before = commits.writeAt(key, version - 1);
    if (before !== undefined && (dueMsOf(before.value, before.version) ?? Infinity) <= voterClockMs) return [];
    const what = before === undefined ? words.key(key) : writeInWords(before);
    return [`expired-early: ${name} deletes ${what}, which is not due by the clock of one of its voters`];
  });
}
