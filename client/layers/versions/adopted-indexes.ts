/** Lets only one build of an index write while no version is in force, because builds cannot take turns then. */
import type { Router } from '../../connection/routing.ts';
import type { SpaceRecord } from '../../formats/space-record.ts';
import { inspect } from '../../inspect.ts';
import { hasBuild } from '../../keys/identity/build.ts';
import type { Index } from '../../keys/indexes.ts';
import { schemaVersionFor, type SpaceDefinition } from '../../keys/space.ts';
import { firstDifferent, historyOf, outdated, recordedIndexesOf, type Adopted } from '../../schemas/compatibility.ts';
import { changeRecord } from '../../schemas/records.ts';
import { DtpError } from '../../wire/errors.ts';
import { mayRecordBuild } from './build-notices.ts';
import { writerOf } from './writer.ts';

/** Bounds the record of a space that is never migrated. */
const versionsMax = 4;

function adoptedOf(space: SpaceDefinition): Adopted {
  const { version } = schemaVersionFor(space);
  const keptSince = (name: string): number => {
    let since = version;
    while (space.versioning?.namesIndex(name, since - 1) === true) since--;
    return since;
  };
  return {
    version,
    indexes: recordedIndexesOf(space).map((index) => ({
      ...index,
      keptSince: keptSince(index.name),
      variesByProcess: space.indexes.some((each) => each.name === index.name && each.variesByProcess),
    })),
  };
}

function requireAgreement(space: SpaceDefinition, own: Adopted, other: Adopted): void {
  const mayDiffer = ({ name, build }: Index): boolean => {
    const [ours, theirs] = [own, other].map(({ indexes }) => indexes.find((each) => each.name === name));
    if (ours === undefined || theirs === undefined) return false;
    const newer = own.version > other.version ? ours : theirs;
    if (own.version !== other.version && newer.keptSince <= Math.min(own.version, other.version)) return false;
    // Such a program must be able to restart. build-notices.ts warns of it. A cache shows only until it has the made-up rows.
    const variesByProcess = ours.variesByProcess || theirs.variesByProcess;
    const isSameSource = variesByProcess ? ours.source.stable === theirs.source.stable : hasBuild(theirs.builds, build);
    return !isSameSource || ours.fingerprint !== theirs.fingerprint;
  };
  const isSameVersion = own.version === other.version;
  const index = (
    (isSameVersion ? firstDifferent(own.indexes, other.indexes) : undefined) ?? space.indexes.find(mayDiffer)
  )?.name;
  if (index === undefined) return;
  throw outdated(
    space,
    `no version is in force, and the index ${inspect(index)} may differ from that of a program that has written version ${other.version}`,
    'Run db.migrate(space) first. If every row keeps its values in the index, you can instead name it in keepsIndexes of a higher version.',
    { index },
  );
}

/** Undefined if the record needs no change. */
function withIndexes(space: SpaceDefinition, record: SpaceRecord): SpaceRecord | undefined {
  const [own, history] = [adoptedOf(space), historyOf(record)];
  const { adopted = [] } = history;
  for (const other of adopted) requireAgreement(space, own, other);
  if (record.version > 0 || adopted.some(({ version }) => version === own.version)) return undefined;
  return { ...record, details: { ...history, adopted: [...adopted, own].slice(-versionsMax) } };
}

/** Call it before the first write of a definition. @throws (rejects with) DtpError `space-outdated`. */
export async function recordIndexes(router: Router, space: SpaceDefinition, record: SpaceRecord): Promise<void> {
  if (withIndexes(space, record) === undefined) return;
  try {
    if (await mayRecordBuild(router, space))
      return void (await changeRecord(router, space.name, (now) => withIndexes(space, now)));
  } catch (error) {
    // A user who may write only some rows must not bind the other writers.
    if (!(error instanceof DtpError) || error.code !== 'not-allowed') throw error;
  }
  if (recordedIndexesOf(space).length === 0 || router.settings.readOnly === true) return;
  writerOf(router, space).warnOnce(
    'first write',
    `Space ${inspect(space.name)} has no version in force, so nothing checks that its other writers have the same indexes. ` +
      'Run db.migrate(space) or dtp migrate.',
  );
}
