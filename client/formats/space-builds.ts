/** Changes the list of builds in the record of a space (docs/how-features-work.md). */
import { isDeepStrictEqual } from 'node:util';
import type { RecordedBuild, SourceHashes, SpaceRecord } from './space-record.ts';

/** A build that drops out is compared again at its next start. */
const buildsMax = 16;

const othersOf = ({ builds = [] }: SpaceRecord, own: SourceHashes): RecordedBuild[] =>
  builds.filter(({ source }) => !isDeepStrictEqual(source, own));

export const buildIn = ({ builds }: SpaceRecord, own: SourceHashes): RecordedBuild | undefined =>
  builds?.find(({ source }) => isDeepStrictEqual(source, own));

export const withoutBuild = (record: SpaceRecord, own: SourceHashes): SpaceRecord => ({
  ...record,
  builds: othersOf(record, own),
});

export const withBuild = (record: SpaceRecord, build: RecordedBuild): SpaceRecord => ({
  ...record,
  builds: [build, ...othersOf(record, build.source)].slice(0, buildsMax),
});

/** The record once this build has written a row. Undefined if it is the same. */
export function afterWriteBy(record: SpaceRecord, own: SourceHashes): SpaceRecord | undefined {
  const kept = buildIn(record, own);
  const builds = (record.builds ?? []).map((build) => (build === kept ? build : { source: build.source }));
  return isDeepStrictEqual(builds, record.builds ?? []) ? undefined : { ...record, builds };
}

/** Such a change only makes builds compare the rows again, so the writer of any row may make it. */
export function onlyReportsWrite(before: SpaceRecord, after: SpaceRecord): boolean {
  const builds = before.builds?.map((build, i) =>
    isDeepStrictEqual(build, after.builds?.[i]) ? build : { source: build.source },
  );
  // A tenant's role sees the progress of a migration as 0 rows. The migration stores its count again within a second.
  const migration =
    before.migration && after.migration?.rows === 0 ? { ...before.migration, rows: 0 } : before.migration;
  return isDeepStrictEqual({ ...before, builds, migration }, after);
}
