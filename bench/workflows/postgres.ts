/** A PostgreSQL server with default durability. With standbys, a commit also waits for the flush of one of them. */
import path from 'node:path';
import pg from 'pg';
import { freePorts } from '../free-ports.ts';
import { program } from '../participants/sql-servers.ts';
import type { Stage } from '../runner/stage.ts';
import { runOnce, Servers, untilServes } from '../targets/servers.ts';

export interface Postgres {
  readonly url: string;
  readonly pool: pg.Pool;
  readonly pids: readonly number[];
}

export async function startPostgres(
  stage: Stage,
  standbys: number,
  { connections = 16, settings = [] }: { connections?: number; settings?: readonly string[] } = {},
): Promise<Postgres> {
  const servers = stage.own(new Servers('workflows'));
  const ports = await freePorts(1 + standbys);
  const url = `postgres://postgres@127.0.0.1:${ports[0]}/postgres`;
  const pool = new pg.Pool({ connectionString: url, max: connections, idleTimeoutMillis: 0 }).on('error', () => {});
  stage.atEnd(() => pool.end());
  for (const [i, port] of ports.entries()) {
    const id = `p${i}`;
    const place = { cwd: servers.makeDirectory(id, true), unprivileged: true };
    const data = ['-D', path.join(place.cwd, 'data')];
    if (i === 0)
      runOnce(
        program('initdb'),
        [...data, '-U', 'postgres', '-A', 'trust', '-E', 'UTF8', '--no-locale', '--no-sync'],
        place,
      );
    else runOnce(program('pg_basebackup'), [...data, '-d', url, '-R', '-c', 'fast', '--no-sync'], place);
    const args = [
      ...data,
      '-p',
      String(port),
      '-k',
      place.cwd,
      '-h',
      '127.0.0.1',
      '-c',
      'max_prepared_transactions=100',
      ...settings.flatMap((setting) => ['-c', setting]),
    ];
    if (standbys > 0) args.push('-c', 'synchronous_standby_names=ANY 1 (*)');
    await servers.start([{ id, port, program: program('postgres'), args, unprivileged: true }]);
    await untilServes(async () => void (await pool.query('select 1')));
  }
  return { url, pool, pids: Object.values(servers.processes) };
}
