/** Each ORM behind one small interface, as the manual sets it up. */
import { readFileSync } from 'node:fs';
import { int, mysqlTable, varchar } from 'drizzle-orm/mysql-core';
import { drizzle as drizzleMysql } from 'drizzle-orm/mysql2';
import { drizzle as drizzlePostgres } from 'drizzle-orm/node-postgres';
import { integer, pgTable, text } from 'drizzle-orm/pg-core';
import { Kysely, MysqlDialect, PostgresDialect, sql as kyselySql } from 'kysely';
import * as adapters from '../../client/participants/orms.ts';
import { prisma } from '../../client/participants/prisma.ts';
import { requireLibrary } from '../libraries.ts';

export function prismaClient(config) {
  const [{ PrismaClient }, { PrismaPg }] = ['@prisma/client', '@prisma/adapter-pg'].map(requireLibrary);
  return new PrismaClient({ adapter: new PrismaPg(config) });
}

const nest = (orm, work, isolationLevel) => orm.transaction(work, isolationLevel && { isolationLevel });
const rowsOf = (result) => result.rows ?? result[0];

/** On a joined connection, these get a pool. The others get a transaction. */
export const poolUsers = ['Drizzle', 'Kysely'];

/**
 * `outside` is the ORM on a pool. `values` runs a query whose result depends on the ORM's conversions. `on` takes the adapters of
 * another release as its second argument.
 */
export const orms = {
  Knex({ dialect, login }) {
    const connection = { ...login, timezone: '+05:00', supportBigNumbers: true };
    const knex = requireLibrary('knex')({ client: dialect === 'mysql' ? 'mysql2' : 'pg', connection });
    return {
      outside: knex,
      on: (sql, { knexOn } = adapters) => knexOn(sql, knex),
      insert: (trx, id) => trx('authors').insert({ id }),
      nest,
      query: (trx, text) => trx.raw(text).then(rowsOf),
      values: (trx, columns) => trx.select(trx.raw(`${columns}, ? AS sent`, [new Date(0)])),
      close: () => knex.destroy(),
    };
  },
  Sequelize({ dialect, login }, options) {
    const { Sequelize, DataTypes } = requireLibrary('sequelize');
    const sequelize = new Sequelize({ ...login, username: login.user, dialect, logging: false, ...options });
    const Author = sequelize.define(
      'author',
      { id: { type: DataTypes.STRING, primaryKey: true } },
      { timestamps: false },
    );
    return {
      outside: undefined,
      on: (sql, { sequelizeOn } = adapters) => sequelizeOn(sql, sequelize),
      insert: (transaction, id) => Author.create({ id }, { transaction }),
      nest: (transaction, work, level) =>
        sequelize.transaction({ transaction, ...(level && { isolationLevel: level.toUpperCase() }) }, work),
      query: (transaction, text) => sequelize.query(text, { transaction }).then(rowsOf),
      Author,
      values: (transaction, columns) => sequelize.query(`SELECT ${columns}`, { transaction, type: 'SELECT' }),
      close: () => sequelize.close(),
    };
  },
  async TypeORM({ dialect, login }, options) {
    const { DataSource, EntitySchema } = requireLibrary('typeorm');
    const Author = new EntitySchema({ name: 'authors', columns: { id: { type: 'varchar', primary: true } } });
    const source = await new DataSource({
      ...login,
      username: login.user,
      type: dialect,
      entities: [Author],
      ...options,
    }).initialize();
    return {
      outside: source.manager,
      on: (sql, { typeormOn } = adapters) => typeormOn(sql, source),
      insert: (manager, id) => manager.save(Author, { id }),
      nest: (manager, work, level) =>
        level ? manager.transaction(level.toUpperCase(), work) : manager.transaction(work),
      query: (manager, text) => manager.query(text),
      source,
      values: (manager, columns) => manager.query(`SELECT ${columns}`),
      close: () => source.destroy(),
    };
  },
  Drizzle({ dialect, pool }) {
    const [on, authors] =
      dialect === 'mysql'
        ? [drizzleMysql, mysqlTable('authors', { id: varchar({ length: 64 }), n: int() })]
        : [drizzlePostgres, pgTable('authors', { id: text(), n: integer() })];
    return {
      outside: on(pool),
      on: (sql) => on(sql),
      insert: (orm, id) => orm.insert(authors).values({ id }),
      nest,
      query: (orm, text) => orm.execute(text).then(rowsOf),
      values: (orm) => orm.select().from(authors),
    };
  },
  Kysely({ dialect, pool }) {
    const create = (from) =>
      new Kysely({ dialect: new (dialect === 'mysql' ? MysqlDialect : PostgresDialect)({ pool: from }) });
    return {
      outside: create(pool.pool ?? pool),
      on: (sql) => create(sql.asPool()),
      insert: (orm, id) => orm.insertInto('authors').values({ id }).execute(),
      nest: (orm, work, level) =>
        (level ? orm.transaction().setIsolationLevel(level) : orm.transaction()).execute(work),
      query: (orm, text) => kyselySql.raw(text).execute(orm).then(rowsOf),
      values: (orm) => orm.selectFrom('authors').selectAll().execute(),
    };
  },
  Prisma: ({ pool, participant }) => ({
    participant: prisma(participant, prismaClient),
    outside: prismaClient(pool),
    on: (client) => client,
    insert: (client, id) => client.author.create({ data: { id, books: { create: { id } } } }),
    nest: (client, work, level) =>
      client.$transaction(work, {
        maxWait: 60_000,
        timeout: 60_000,
        isolationLevel: level?.replaceAll(/(?:^| )(.)/g, (_, first) => first.toUpperCase()),
      }),
    query: (client, text) => client.$queryRawUnsafe(text),
    values: (client, columns) => client.$queryRawUnsafe(`SELECT ${columns}`),
  }),
};

/** Resolves to a function that runs `prisma db push` without force. Prisma's engine is loaded as WebAssembly, which npm provides. */
export async function prismaPush(pool) {
  const file = requireLibrary.resolve('@prisma/schema-engine-wasm/schema_engine_bg');
  const bindings = await import(file);
  const { instance } = await WebAssembly.instantiate(readFileSync(file.replace(/js$/, 'wasm')), {
    './schema_engine_bg.js': bindings,
  });
  bindings.__wbg_set_wasm(instance.exports);
  instance.exports.__wbindgen_start();
  const content = readFileSync('.ci/libraries/schema.prisma', 'utf8');
  // The adapter does not know the catalog's type "char", so it is presented as text.
  const query = pool.query.bind(pool);
  pool.query = async (...args) => {
    const result = await query(...args);
    for (const field of result.fields) if (field.dataTypeID === 18) field.dataTypeID = 25;
    return result;
  };
  const factory = new (requireLibrary('@prisma/adapter-pg').PrismaPg)(pool);
  const adapter = requireLibrary('@prisma/driver-adapter-utils').bindMigrationAwareSqlAdapterFactory(factory);
  const engine = await bindings.SchemaEngine.new({ datamodels: [['schema.prisma', content]] }, () => {}, adapter);
  const filters = { externalTables: [], externalEnums: [] };
  return () => engine.schemaPush({ force: false, schema: { files: [{ path: 'schema.prisma', content }] }, filters });
}
