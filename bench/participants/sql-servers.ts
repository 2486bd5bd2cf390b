/**
 * A private PostgreSQL and a private MariaDB on free ports, with default durability, for benchmarks and tests.
 * If DTP_CLUSTER_MYSQLD is the path of MySQL's `mysqld`, that server takes the place of MariaDB.
 */
import { createHash } from 'node:crypto';
import { existsSync, mkdirSync, readdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { createConnection, createPool, type Pool, type PoolOptions } from 'mysql2/promise';
import pg from 'pg';
import { freePorts } from '../free-ports.ts';
import { findProgram, runOnce, Servers, untilServes, versionOf } from '../targets/servers.ts';

export type SqlServer = 'postgres' | 'mariadb';

export interface SqlPorts {
  readonly postgres: number;
  readonly mariadb: number;
}

export interface TestServerOptions {
  /** By default both. */
  readonly only?: SqlServer;
  /** False leaves PostgreSQL's default, which allows no prepared transactions. */
  readonly prepares?: boolean;
  readonly mariadbOptions?: readonly string[];
}

export const mysqld = process.env['DTP_CLUSTER_MYSQLD'] || undefined;

const host = '127.0.0.1';
const debianFolders = [
  path.join(path.sep, 'usr', 'sbin'),
  ...Array.from({ length: 10 }, (_, i) => path.join(path.sep, 'usr', 'lib', 'postgresql', String(20 - i), 'bin')),
];

export function program(name: string): string {
  const found = findProgram(name, debianFolders);
  if (found === null)
    throw new Error(`${name} is not installed. On Debian: apt-get install postgresql mariadb-server pgbouncer`);
  return found;
}

export function postgresPool({ postgres: port }: SqlPorts, options: pg.PoolConfig = {}): pg.Pool {
  // A killed server closes idle connections.
  return new pg.Pool({ host, port, user: 'postgres', database: 'postgres', ...options }).on('error', () => {});
}

export function mariadbPool({ mariadb: port }: SqlPorts, options: PoolOptions = {}): Pool {
  return createPool({ host, port, user: 'root', database: 'shop', ...options });
}

function fromScratch(_server: string, _data: string, initialize: () => void): void {
  initialize();
}

/** Initializing a data directory takes seconds, so the first one of each server version is kept and copied. */
function fromTemplate(server: string, data: string, initialize: () => void): void {
  const name = createHash('sha256')
    .update(`${versionOf(server)} ${process.getuid?.()}`)
    .digest('hex')
    .slice(0, 16);
  const template = path.resolve('dist', 'sql-templates', name);
  const copy = (from: string, to: string): void => runOnce('cp', ['-a', from, to], { cwd: process.cwd() });
  if (existsSync(template)) return copy(template, data);
  initialize();
  const unfinished = `${template}.${process.pid}`;
  mkdirSync(path.dirname(template), { recursive: true });
  copy(data, unfinished);
  try {
    renameSync(unfinished, template);
  } catch (error) {
    rmSync(unfinished, { recursive: true });
    // Another process was first.
    if (!existsSync(template)) throw error;
  }
}

export class SqlServers {
  readonly ports: SqlPorts;
  readonly #servers = new Servers('sql');

  static start(): Promise<SqlServers> {
    return SqlServers.#start(async (servers) => {
      await servers.#startPostgres([]);
      await servers.#startMariadb([]);
    });
  }

  /** Starts faster, and does not flush. The data still survives a killed process. */
  static startForTests({ only, prepares = true, mariadbOptions = [] }: TestServerOptions = {}): Promise<SqlServers> {
    const postgresOptions = ['-F', ...(prepares ? ['-c', 'max_prepared_transactions=100'] : [])];
    const lean = ['--loose-debug-no-sync', '--innodb-buffer-pool-size=32M', ...mariadbOptions];
    return SqlServers.#start(async (servers) => {
      if (only !== 'mariadb') await servers.#startPostgres(postgresOptions, fromTemplate);
      if (only !== 'postgres') await servers.#startMariadb(lean, fromTemplate);
    });
  }

  static async #start(startAll: (servers: SqlServers) => Promise<void>): Promise<SqlServers> {
    const [postgres = 0, mariadb = 0] = await freePorts(2);
    const servers = new SqlServers({ postgres, mariadb });
    try {
      await startAll(servers);
      return servers;
    } catch (error) {
      await servers.stop();
      throw error;
    }
  }

  private constructor(ports: SqlPorts) {
    this.ports = ports;
  }

  get versions(): string[] {
    return [versionOf(program('postgres')), versionOf(mysqld ?? program('mariadbd'))];
  }

  /** SIGKILL to all its processes. PostgreSQL's backends have process groups of their own. */
  async kill(server: SqlServer): Promise<void> {
    const pid = this.#servers.processes[server] as number;
    this.#servers.faults.pause(server);
    for (const child of childrenOf(pid)) process.kill(child, 'SIGKILL');
    await this.#servers.kill(server);
  }

  async restart(server: SqlServer): Promise<void> {
    // PostgreSQL refuses to start while a dying backend is still attached to its shared memory.
    await untilServes(() => this.#servers.restart(server));
    await untilServes(() => this.#execute(server, 'SELECT 1'));
    // MariaDB 10.11.19 has failed to start when a second crash made it replay the log of the first. This advances its checkpoint.
    if (server === 'mariadb') await this.#execute(server, 'SET GLOBAL innodb_max_dirty_pages_pct = 0');
  }

  stop(): Promise<void> {
    return this.#servers.stop();
  }

  async #startPostgres(serverOptions: readonly string[], create = fromScratch): Promise<void> {
    const cwd = this.#servers.makeDirectory('postgres', true);
    const data = path.join(cwd, 'data');
    const options = ['-U', 'postgres', '-A', 'trust', '-E', 'UTF8', '--no-locale', '--no-sync'];
    create(program('postgres'), data, () =>
      runOnce(program('initdb'), ['-D', data, ...options], { cwd, unprivileged: true }),
    );
    const port = this.ports.postgres;
    const args = ['-D', data, '-p', String(port), '-k', cwd, '-h', host, ...serverOptions];
    await this.#servers.start([{ id: 'postgres', port, program: program('postgres'), args, unprivileged: true }]);
    await untilServes(() => this.#execute('postgres', 'SELECT 1'));
  }

  /** Separate from the start, as it is for a new user: the default is 0. */
  async allowPreparedTransactions(): Promise<void> {
    await this.#execute('postgres', 'ALTER SYSTEM SET max_prepared_transactions = 100');
    await this.#execute('postgres', 'CHECKPOINT');
    await this.kill('postgres');
    await this.restart('postgres');
  }

  /** Resolves to the port of a PgBouncer whose databases `session` and `transaction` lead to `database` in those pool modes. */
  async startPgBouncer(database: string, poolSize: number): Promise<number> {
    const [port = 0] = await freePorts(1);
    const file = path.join(this.#servers.makeDirectory('pgbouncer', true), 'pgbouncer.ini');
    const target = `host=${host} port=${this.ports.postgres} user=postgres dbname=${database} pool_size=${poolSize}`;
    const databases = ['session', 'transaction'].map((mode) => `${mode} = ${target} pool_mode=${mode}`);
    const settings = [
      `listen_addr = ${host}`,
      `listen_port = ${port}`,
      'unix_socket_dir =',
      'auth_type = any',
      'server_round_robin = 1',
    ];
    writeFileSync(file, ['[databases]', ...databases, '[pgbouncer]', ...settings, ''].join('\n'));
    await this.#servers.start([
      { id: 'pgbouncer', port, program: program('pgbouncer'), args: [file], unprivileged: true },
    ]);
    return port;
  }

  async #startMariadb(options: readonly string[], create = fromScratch): Promise<void> {
    const cwd = this.#servers.makeDirectory('mariadb', true);
    const common = ['--no-defaults', `--datadir=${path.join(cwd, 'data')}`, '--loose-innodb-log-file-size=32M'];
    // A starting server deletes all temporary tables in this directory, which can crash another server that shares it.
    common.push(`--tmpdir=${cwd}`);
    const setUp = ['--auth-root-authentication-method=normal', '--skip-test-db', '--skip-name-resolve'];
    create(mysqld ?? program('mariadbd'), path.join(cwd, 'data'), () => {
      if (mysqld === undefined)
        runOnce(program('mariadb-install-db'), [...common, ...setUp], { cwd, unprivileged: true });
      else runOnce(mysqld, [...common, '--initialize-insecure'], { cwd, unprivileged: true });
    });
    const port = this.ports.mariadb;
    const socket = `--socket=${path.join(cwd, 'socket')}`;
    const args = [...common, `--port=${port}`, `--bind-address=${host}`, socket, ...options];
    // MySQL creates only root@localhost, which needs name resolution.
    args.push(mysqld === undefined ? '--skip-name-resolve' : '--mysqlx=OFF');
    // The manual asks for this mode, which servers before 11.2 refuse.
    if (mysqld === undefined && !/Ver (?:10|11\.[01])\./.test(versionOf(program('mariadbd'))))
      args.push('--old-mode=UTF8_IS_UTF8MB3,LOCK_ALTER_TABLE_COPY');
    await this.#servers.start([
      { id: 'mariadb', port, program: mysqld ?? program('mariadbd'), args, unprivileged: true },
    ]);
    await untilServes(() => this.#execute('mariadb', 'CREATE DATABASE IF NOT EXISTS shop'));
  }

  async #execute(server: SqlServer, sql: string): Promise<void> {
    if (server === 'postgres') {
      const pool = postgresPool(this.ports);
      await pool.query(sql).finally(() => pool.end());
      return;
    }
    const connection = await createConnection({ host, port: this.ports.mariadb, user: 'root' });
    await connection.query(sql).finally(() => connection.end());
  }
}

/** Empty where there is no /proc. PostgreSQL's backends then end by themselves when they notice that their parent is gone. */
function childrenOf(pid: number): number[] {
  const tasks = path.join(path.sep, 'proc', String(pid), 'task');
  try {
    const lists = readdirSync(tasks).map((task) => readFileSync(path.join(tasks, task, 'children'), 'utf8'));
    return lists.join(' ').split(' ').filter(Boolean).map(Number);
  } catch {
    return [];
  }
}
