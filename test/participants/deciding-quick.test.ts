import { expect, it, onTestFinished, vi } from 'vitest';
import { HoldRows } from '../../client/formats/holds.ts';
import { strand } from '../sim/planted/held-keys.ts';
import { inCluster } from '../unit/backup/scene.ts';

const briefly = { timeoutMs: 900 };

it('keys are held until the deciding database reports its commit', () =>
  inCluster(async ({ db }) => {
    const { branch, report } = await strand(db, (tx) => tx.add('n', 1));
    await expect(db.set('n', 5, briefly)).rejects.toThrow(branch);
    await report('commit');
    expect(await db.get('n')).toBe(1);
  }));

it('an operator can free keys whose hold has lost its head and its record', () =>
  inCluster(async ({ db }) => {
    const { branch, report } = await strand(db, (tx) => tx.add('n', 1));
    const release = vi.spyOn(HoldRows.prototype, 'release').mockImplementationOnce(function (this: HoldRows) {
      return [this.head, null];
    });
    onTestFinished(() => release.mockRestore());
    await report('rollback');
    await expect(db.set('n', 5, briefly)).rejects.toThrow(branch);
    await expect(db.participants.decide(branch, 'rollback')).rejects.toThrow('are free now');
    expect((await db.add('n', 5)).value).toBe(5);
  }));
