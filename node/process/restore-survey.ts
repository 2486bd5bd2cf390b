/**
 * Collects the members' state for `dtp restore`, from those that respond and from their directories on this machine.
 */
import type { MasterKeys } from '../../client/formats/encryption/keyring.ts';
import type { Environment } from '../../client/wire/environment.ts';
import type { Member, View } from '../../client/wire/placement/view.ts';
import { conditionIn, type Condition } from '../admin/restore-majority.ts';
import { peekWithKeys } from '../encryption/peek.ts';
import { TableDamaged } from '../runtime/runtime.ts';
import { isInterrupted } from '../runtime/staging.ts';
import { askStatus } from './ask-status.ts';
import { timelineOfDirectory, timelineOfStatus, type Lineage } from './stored-identity.ts';

const aboutAll = (): boolean => true;

export async function surveyMembers(
  environment: Environment,
  view: View,
  dataDirectory: string,
  self: string,
  masterKeys?: MasterKeys,
): Promise<{ conditions: Map<string, Condition>; timelines: Lineage[] }> {
  const timelines: Lineage[] = [];
  const conditions = new Map<string, Condition>();
  const survey = async ({ id, url }: Member): Promise<void> => {
    const [stored, status] = await Promise.all([
      storedIn(`${dataDirectory}/${id}`, view, id, masterKeys),
      askStatus(environment, url),
    ]);
    const hasAnswered = status?.id === id && status.view.cluster === view.cluster;
    const timeline = hasAnswered
      ? timelineOfStatus(status)
      : stored && (await timelineOfDirectory(`${dataDirectory}/${id}`, masterKeys));
    if (timeline !== null) timelines.push(timeline);
    if (hasAnswered) {
      // Its status is newer than its table, but does not name the partitions.
      const doubt = status.doubtful && { why: status.doubtful.why, isAbout: aboutAll };
      conditions.set(id, { doubt, replicas: status.view.epoch === view.epoch ? status.view.replicas : undefined });
    } else if (stored !== null) {
      conditions.set(id, stored);
    }
  };
  await Promise.all(view.members.filter(({ id }) => id !== self).map(survey));
  return { conditions, timelines };
}

/** Null if the state is unknown: the directory may be on another machine or belong to another user. */
async function storedIn(directory: string, view: View, id: string, masterKeys?: MasterKeys): Promise<Condition | null> {
  if (isInterrupted(directory)) return { doubt: { why: 'its restore was interrupted', isAbout: aboutAll } };
  return peekWithKeys(directory, masterKeys, (table) => conditionIn(table, view, id)).catch((error: unknown) =>
    error instanceof TableDamaged ? { doubt: { why: 'its table is damaged', isAbout: aboutAll } } : null,
  );
}
