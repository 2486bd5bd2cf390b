/** MySQL and MariaDB report success although no semisynchronous replica has confirmed a commit. */
import { expect, it, onTestFinished, vi } from 'vitest';
import { mariadbPool, mysqld, SqlServers } from '../../bench/participants/sql-servers.ts';
import { open } from '../../client/index.ts';
import { mysql } from '../../client/participants/mysql.ts';
import { eventually } from '../cluster/harness.ts';

it('commits no key after an abandoned wait for the replica, and warns of asynchronous replication', async () => {
  const servers = await SqlServers.startForTests({
    only: 'mariadb',
    mariadbOptions: ['--log-bin=log', '--server-id=1'],
  });
  onTestFinished(() => servers.stop());
  const db = await open(':memory:', { timeoutMs: 60_000 });
  const pool = mariadbPool(servers.ports);
  onTestFinished(() => db.close().then(() => pool.end()));
  const set = (setting) => pool.query(`SET GLOBAL rpl_semi_sync_${mysqld ? 'source' : 'master'}_${setting}`);
  await mysql(pool, { name: 'stock' }).identity();
  if (mysqld) await pool.query("INSTALL PLUGIN rpl_semi_sync_source SONAME 'semisync_source.so'");
  // In MySQL, only the timeout ends the wait.
  for (const setting of ['wait_point = AFTER_SYNC', `timeout = ${mysqld ? 500 : 600_000}`, 'enabled = 1'])
    await set(setting);
  const stock = mysql(pool, { name: 'stock', strict: false });
  const pay = () => db.transaction((tx) => tx.join(stock).then(() => void tx.set('paid', true)));
  let outcome;
  void pay().then(
    () => (outcome = 'committed'),
    ({ message }) => (outcome = message),
  );
  await eventually('the call ends', async () => {
    const [waiting] = await pool.query(
      "SELECT ID FROM information_schema.PROCESSLIST WHERE STATE LIKE '%semi-sync ACK%'",
    );
    for (const { ID } of waiting) await pool.query(`KILL QUERY ${ID}`);
    return outcome !== undefined;
  });
  expect(outcome).toContain('semisynchronous replica');
  expect(await db.get('paid')).toBeUndefined();

  for (const setting of ['enabled = 0', 'timeout = 1', 'enabled = 1']) await set(setting);
  await pool.query('CREATE TABLE times_out (n int)');
  const warn = vi.spyOn(process, 'emitWarning').mockImplementation(() => {});
  await pay();
  expect(warn).toHaveBeenCalledWith(
    expect.stringContaining('asynchronous replication'),
    'DtpWarning',
    'DTP_PARTICIPANT_SETTINGS',
  );
  const strict = mysql(pool, { name: 'stock' });
  await pool.query('SET GLOBAL sync_binlog = 0');
  await expect(db.transaction((tx) => tx.join(strict))).rejects.toThrow('sync_binlog is 0');
  await pool.query('SET GLOBAL sync_binlog = 1');
  await expect(db.transaction((tx) => (tx.delete('paid'), tx.join(strict)))).rejects.toThrow(
    'asynchronous replication',
  );
  expect(await db.get('paid')).toBe(true);
  expect(await stock.commit('unknown')).toBe('rollback');
  await pool.query("INSERT INTO dtp_branches VALUES ('finished')");
  expect(await stock.commit('finished')).toBe('commit');
});
