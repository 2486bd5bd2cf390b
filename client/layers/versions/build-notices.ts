/** Makes it known that builds would take turns, before they do. */
import { isUnder, rightsOf } from '../../connection/own-rights.ts';
import type { Router } from '../../connection/routing.ts';
import type { SpaceRecord } from '../../formats/space-record.ts';
import { inspect } from '../../inspect.ts';
import { coversAllProcesses, hasBuild } from '../../keys/identity/build.ts';
import { encodePrefix } from '../../keys/prefix.ts';
import { schemaVersionFor, type SpaceDefinition } from '../../keys/space.ts';
import { routersOfCommands } from '../../router-of.ts';
import { deployedBuilds, historyOf, outdated, withDeployed } from '../../schemas/compatibility.ts';
import { changeRecord } from '../../schemas/records.ts';
import { isLarge } from './command-turns.ts';
import { writerOf } from './writer.ts';

/** A developer with one process would otherwise learn of it in production. */
export function warnOfOwnBuild(router: Router, space: SpaceDefinition, { indexes, version }: SpaceRecord): void {
  for (const index of space.indexes) {
    const same = indexes.find(({ name }) => name === index.name)?.same;
    const isStatedEarlier = coversAllProcesses(same, version) && schemaVersionFor(space).version > version;
    if (!index.variesByProcess || hasBuild(same, index.build)) continue;
    if (isStatedEarlier && space.versioning?.namesIndex(index.name, version) === true) continue;
    const advice = isStatedEarlier
      ? 'Run db.migrate(space), or name the index in keepsIndexes if its values are unchanged.'
      : 'Simplify the function, or call db.migrate(space, { sameIndexes: true }) once for each database. ' +
        'After that call, raise the version with every edit of the function’s constants, because the client may not notice one.';
    writerOf(router, space).warnOnce(
      'own build',
      `The function of the ${index.label} has a cache, or parts that this runtime cannot read. So the processes of this program ` +
        `can count as different builds, which compare all rows and take turns to write. ${advice}`,
    );
  }
}

/** For builds that adopted-indexes.ts can show to be neither equal nor different. */
function warnOfSecondBuild(router: Router, space: SpaceDefinition, record: SpaceRecord): void {
  const { deployed } = historyOf(record);
  if (record.version > 0 || deployed === undefined) return;
  const index = space.indexes.find(({ name, build }) =>
    deployed.builds.some(([each, other]) => each === name && !hasBuild([other], build)),
  );
  if (index === undefined) return;
  writerOf(router, space).warnOnce(
    'second build',
    `Another program has written with another build of the ${index.label}, and no version is in force. If the functions differ, ` +
      'a transaction can miss a row, and a unique value can repeat. Run db.migrate(space).',
  );
}

/** A command has another build than the application, and a refusal would be an entry in the audit log. */
export async function mayRecordBuild(router: Router, space: SpaceDefinition): Promise<boolean> {
  if (routersOfCommands.has(router)) return false;
  const [{ readable }, families] = [await rightsOf(router, {}), encodePrefix([[space.tenant?.name ?? space.name]])];
  return readable.some((prefix) => isUnder(prefix, families));
}

/** Tells a later migration which build runs its version. No write depends on that, so none waits for it or fails with it. */
export function announceBuild(router: Router, space: SpaceDefinition, record: SpaceRecord): void {
  const [writer, { version }] = [writerOf(router, space), schemaVersionFor(space)];
  warnOfSecondBuild(router, space, record);
  if (writer.announcedVersion >= version || withDeployed(space, record) === undefined) return;
  writer.announcedVersion = version;
  const announce = async (): Promise<void> => {
    if (await mayRecordBuild(router, space))
      await changeRecord(router, space.name, (now) => {
        warnOfSecondBuild(router, space, now);
        return withDeployed(space, now);
      });
  };
  announce().catch(() => {});
}

/** @throws (rejects with) DtpError `space-outdated` if the application could not quickly take the turn that `next` gives to a migration. */
export async function requireDeployedBuild(
  router: Router,
  space: SpaceDefinition,
  record: SpaceRecord,
  next: SpaceRecord,
): Promise<void> {
  const index = next.indexes.find(({ name, builds }) =>
    deployedBuilds(space, record, name).some((each) => !hasBuild(builds, each)),
  )?.name;
  if (index === undefined || !(await isLarge(router, space))) return;
  const problem = `the application has another build of the index ${inspect(index)}, whose writes would wait for a comparison of all rows`;
  const advice =
    'Migrate with the application’s own build. If the functions are the same, pass { sameIndexes: true } or --same-indexes.';
  throw outdated(space, problem, advice, { index });
}
