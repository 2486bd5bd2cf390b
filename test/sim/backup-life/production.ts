/** An owner with one key, whose stream is running, for the tests of single promises. */
import { pickMoment } from '../../../client/backup/stream/pick.ts';
import { diagnose } from '../../../client/diagnosis/diagnose.ts';
import { entriesIn } from '../../unit/backup/scene.ts';
import { Machine, newSite } from './machine.ts';

export async function production(options = {}) {
  const site = newSite(1);
  const boot = (name: string) => new Machine(site, name).boot();
  const owner = await boot('owner');
  await site.settle(owner.db.set('a', 1));
  await site.settle(owner.open(options));
  /** Of a restore. */
  const values = async (at?: Date) =>
    (await entriesIn((await pickMoment(site.store.series, at)).rows())).map(({ value }) => value);
  const isBehind = async ({ db }: Machine) =>
    diagnose({ nodes: await site.settle(db.status()) }).some(({ id }) => id === 'backup-behind');
  return { ...site, owner, boot, values, isBehind };
}
