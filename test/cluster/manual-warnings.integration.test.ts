/**
 * Runs the programs of the manual whose output manual.integration.test.ts does not compare, and fails at any warning. That test fails at
 * a warning of the others, unless their page shows it.
 */
import { execFile } from 'node:child_process';
import { mkdirSync, mkdtempSync, readdirSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { promisify } from 'node:util';
import ts from 'typescript';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { freePorts } from '../../bench/free-ports.ts';
import { mariadbPool, postgresPool, SqlServers } from '../../bench/participants/sql-servers.ts';
import { open } from '../../client/index.ts';
import { allExamples, hasDatabase } from '../install/examples.ts';
import { root } from '../tidy/sources.ts';
import { apiOf } from '../unit/tables/helpers.ts';
import { startMockStore } from './s3/mock-store.ts';

/** Each needs something that only its reader has. */
const notRunnable = {
  'a broker or MongoDB': /from '(@nats-io\/|ioredis|mongodb)/,
  'a generated client of Prisma': /from '@prisma\/client'/,
  'a cluster with logins or further nodes': /wss:\/\/|db\.access\.|db\.restart/,
  'a blocked transaction or a damaged branch': /db\.settle\(|\bbranch: string;/,
};
const examples = allExamples().filter(({ document, output }) => document === 'README.md' || output === '');
const runnable = examples.filter(({ code }) => !Object.values(notRunnable).some((pattern) => pattern.test(code)));

const directory = mkdtempSync(path.join(os.tmpdir(), 'dtp-cluster-manual-'));
let servers: SqlServers;

beforeAll(async () => {
  const packages = path.join(directory, 'node_modules');
  mkdirSync(packages);
  symlinkSync(root, path.join(packages, 'dtp-cluster'), 'junction');
  const own = readdirSync(path.join(root, 'node_modules'));
  for (const name of own) symlinkSync(path.join(root, 'node_modules', name), path.join(packages, name), 'junction');
  for (const name of ['knex', 'sequelize', 'typeorm', 'better-sqlite3'])
    symlinkSync(path.join(root, '.ci/libraries/node_modules', name), path.join(packages, name), 'junction');
  servers = await SqlServers.startForTests({ flushes: true });
  const postgres = postgresPool(servers.ports);
  const mariadb = mariadbPool(servers.ports);
  await postgres.query(`CREATE TABLE customers (id int, orders int); CREATE TABLE orders (id text); CREATE TABLE changes (id text);
    CREATE TABLE invoices (id serial PRIMARY KEY, paid bool, total int)`);
  for (const [database, table] of Object.entries({ stock: 'items (id text, count int)', orders: 'lines (id text)' })) {
    await postgres.query(`CREATE DATABASE ${database}`);
    const pool = postgresPool(servers.ports, { database });
    await pool.query(`CREATE TABLE ${table}`).finally(() => pool.end());
  }
  await mariadb.query('CREATE TABLE orders (item int)');
  await Promise.all([postgres.end(), mariadb.end()]);
});
afterAll(async () => {
  await servers?.stop();
  rmSync(directory, { recursive: true });
});

/** What an example declares, or takes from earlier ones. */
const declarations = {
  billing:
    "(await import('dtp-cluster/participants/postgres')).postgres(new (await import('pg')).Pool(), { name: 'billing' })",
  knex: "(await import('knex')).default({ client: 'pg', connection: login })",
  sequelize: `new (await import('sequelize')).Sequelize({ ...login, dialect: 'postgres', logging: false });
    sequelize.define('Invoice', { total: 'int' }, { tableName: 'invoices', timestamps: false })`,
  dataSource: `await import('typeorm').then(({ DataSource, EntitySchema }) => {
    const columns = { id: { type: 'int', primary: true, generated: true }, total: { type: 'int' } };
    const entities = [new EntitySchema({ name: 'Invoice', tableName: 'invoices', columns })];
    return new DataSource({ ...login, type: 'postgres', entities }).initialize();
  })`,
  file: "new (await import('better-sqlite3')).default('shop.db').exec('create table orders (item int)')",
};

function preludeOf(code: string): string {
  const declared = /^declare const .*/m.exec(code)?.[0] ?? '';
  const backup = code.includes('flushBackup') ? "{ backup: { target: 'series' } }" : '{}';
  return [
    `const login = { host: '127.0.0.1', port: ${servers.ports.postgres}, user: 'postgres', username: 'postgres', database: 'postgres' };`,
    ...(hasDatabase(code) ? [] : [`globalThis.db = await (await import('dtp-cluster')).open('given', ${backup});`]),
    ...(code.includes("['stock', 17]") ? ["await db.set(['stock', 17], 5);"] : []),
    ...(code.includes('db.ledger.') ? ["await db.ledger.add(['entry']);"] : []),
    ...Object.entries(declarations).flatMap(([name, value]) =>
      declared.includes(`${name}: `) ? `globalThis.${name} = ${value};` : [],
    ),
  ].join('\n');
}

async function createTable(location: string): Promise<void> {
  const db = await open(location);
  await apiOf(db).create({ customer: 'S', number: 'N' }, ['customer', 'number'], { TableName: 'order' });
  await db.close();
}

/** Resolves to the warnings of this package. */
async function warningsOf(code: string): Promise<string[]> {
  const cwd = mkdtempSync(path.join(directory, 'project-'));
  if (code.includes('tableSpace')) await createTable(path.join(cwd, 'given'));
  const [port] = await freePorts(1);
  const local = code
    .replaceAll('8081', String(port))
    .replace('createPool({', `createPool({ host: '127.0.0.1', port: ${servers.ports.mariadb}, user: 'root',`);
  const compilerOptions = { target: ts.ScriptTarget.ES2022, module: ts.ModuleKind.ESNext };
  writeFileSync(path.join(cwd, 'example.mjs'), ts.transpile(local, compilerOptions));
  // Workers and watches never end, and some warnings come from the background.
  const isEndless = code.includes('db.follow(');
  const main = `${preludeOf(code)}\n${isEndless ? '' : 'await'} import('./example.mjs'); setTimeout(() => process.exit(), 300);`;
  writeFileSync(path.join(cwd, 'main.mjs'), main);
  const { s3 } = await startMockStore();
  const env = {
    HOME: cwd,
    PGHOST: '127.0.0.1',
    PGPORT: String(servers.ports.postgres),
    PGUSER: 'postgres',
    STOCK_TOKEN: 'secret',
    AWS_ENDPOINT_URL: s3.endpoint,
    AWS_ACCESS_KEY_ID: s3.credentials.accessKeyId,
    AWS_SECRET_ACCESS_KEY: s3.credentials.secretAccessKey,
  };
  const { stderr } = await promisify(execFile)(process.execPath, ['main.mjs'], { cwd, env, timeout: 100_000 });
  return stderr.split('\n').filter((line) => line.includes('DtpWarning'));
}

it('runs most programs, and notices a warning', async () => {
  expect(runnable.length).toBeGreaterThan(2 * (examples.length - runnable.length));
  expect(await warningsOf("await db.transaction((tx) => void tx.get('a'));")).toEqual([
    expect.stringContaining('[DTP_MISSING_AWAIT]'),
  ]);
});

it.each(runnable)('the program in $document at line $line causes no warning', async ({ code }) => {
  expect(await warningsOf(code)).toEqual([]);
});
