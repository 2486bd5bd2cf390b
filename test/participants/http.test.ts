/** The HTTP participant and the helper for its service, which keeps its data in an embedded database here. */
import { mkdtempSync, rmSync } from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { open } from '../../client/index.ts';
import { clusterStore, http, tccService, TryRefused } from '../../client/participants/http.ts';
import { participantConformance } from '../../node/testing/index.ts';
import { serve, token } from './seats.ts';

const directory = mkdtempSync(path.join(os.tmpdir(), 'dtp-cluster-http-'));
const errors = [];
let db;
let service;
let server;
let seats;

const callsOf = async (seat) => (await db.getMany(['try', 'confirm', 'cancel'].map((call) => [call, seat]))).join();

beforeAll(async () => {
  db = await open(directory, { timeoutMs: 60_000 });
  service = tccService(clusterStore(db, 'seats'), {
    token: [token, 'next'],
    try(tx, { seat }) {
      tx.add(['try', seat], 1);
      if (seat === 'taken') throw new TryRefused('The seat is taken.', { free: ['2B'] });
      if (seat === 'bug') throw new Error('secret');
      return { price: 7 };
    },
    confirm: (tx, { seat }) => tx.add(['confirm', seat], 1),
    cancel: (tx, { seat }) => tx.add(['cancel', seat], 1),
    onError: (error) => errors.push(error.message),
  });
  server = await serve(service.listener);
  seats = http(server.url, { name: 'seats', token });
});

afterAll(async () => {
  await db.close();
  server.close();
  rmSync(directory, { recursive: true });
});

it('conforms', async () => {
  const checks = await participantConformance({
    create: () => http(server.url, { name: 'checked', token }),
    write: (handle, seat) => handle.try({ seat }),
    count: async (seat) => (await db.get(['confirm', seat])) ?? 0,
    outage: server.outage,
  });
  expect(checks).toHaveLength(12);
});

it('confirms on commit, and cancels on failure', async () => {
  expect(await db.transaction(async (tx) => (await tx.join(seats)).try({ seat: '1A' }))).toEqual({ price: 7 });
  const failing = db.transaction(async (tx) => {
    await (await tx.join(seats)).try({ seat: '1B' });
    tx.add('credit', -7, { min: 0 });
  });
  await expect(failing).rejects.toMatchObject({ code: 'bound-crossed' });
  expect([await callsOf('1A'), await callsOf('1B')]).toEqual(['1,1,', '1,,1']);
});

it('passes on a refusal, and commits without a reservation that was refused or never made', async () => {
  const refusal = await db.transaction(async (tx) => {
    tx.set('waiting list', true);
    return (await tx.join(seats)).try({ seat: 'taken' }).catch((error) => error);
  });
  expect(refusal).toBeInstanceOf(TryRefused);
  expect([refusal.details, await db.get('waiting list'), await callsOf('taken')]).toEqual([
    { free: ['2B'] },
    true,
    ',,',
  ]);
  await db.transaction((tx) => tx.join(seats).then(() => {}));
  expect(await db.participants.recover()).toMatchObject({ open: [], failures: [] });
});

it('cancels a reservation whose answer was lost, and confirms again after a lost confirmation', async () => {
  let lost = 'try';
  const lossy = http(server.url, {
    name: 'lossy',
    token,
    async fetch(url, request) {
      if (lost === 'confirm' && url.pathname.endsWith(lost)) throw new Error('reset');
      const response = await fetch(url, request);
      if (url.pathname.endsWith(lost)) throw new Error('reset');
      return response;
    },
  });
  const book = (seat) => db.transaction(async (tx) => (await tx.join(lossy)).try({ seat }));
  await expect(book('3A')).rejects.toMatchObject({ code: 'unreachable' });
  lost = 'confirm';
  await book('3B');
  expect(await callsOf('3B')).toBe('1,,');
  lost = 'nothing';
  await db.participants.recover(lossy);
  expect([await callsOf('3A'), await callsOf('3B')]).toEqual(['1,,1', '1,1,']);
});

it.each([
  ['try try confirm confirm try cancel', '1,1,', 'tried tried confirmed confirmed tried confirmed'],
  ['try cancel cancel try confirm', '1,,1', 'tried cancelled cancelled refused cancelled'],
  ['cancel try', ',,', 'cancelled refused'],
  ['confirm', ',,', 'unknown'],
])('the service handles %s', async (actions, calls, states) => {
  const branch = actions.replaceAll(' ', '-');
  const answers = [];
  for (const action of actions.split(' '))
    answers.push(await service.respond(action, { branch, payload: { seat: branch } }));
  expect([await callsOf(branch), answers.map(({ body }) => body.state).join(' ')]).toEqual([calls, states]);
});

it('the service leaves nothing reserved when tries race with cancels', async () => {
  const actions = ['try', 'cancel', 'try', 'cancel', 'try'];
  await Promise.all(actions.map((action) => service.respond(action, { branch: 'race', payload: { seat: 'race' } })));
  expect(['1,,1', ',,']).toContain(await callsOf('race'));
});

it('serves only callers with one of its tokens', async () => {
  const book = (seat, options) => {
    const caller = http(server.url, { name: `caller-${seat}`, ...options });
    return db.transaction(async (tx) => (await tx.join(caller)).try({ seat }));
  };
  await book('5A', { token: 'next' });
  await book('5B', { token, headers: { Authorization: 'Basic cHJveHk6bG9naW4=' } });
  await book('5C', { headers: { authorization: `Bearer ${token}` } });
  expect(await Promise.all(['5A', '5B', '5C'].map(callsOf))).toEqual(Array(3).fill('1,1,'));
  for (const options of [{}, { token: 'outdated' }])
    await expect(http(server.url, { name: 'other', ...options }).pending('')).rejects.toMatchObject({
      code: 'not-allowed',
      details: { status: 401 },
    });
  const body = JSON.stringify({ branch: 'mine', payload: { seat: '5D' } });
  for (const action of ['try', 'confirm', 'cancel'])
    expect((await fetch(`${server.url}/${action}`, { method: 'POST', body })).status).toBe(401);
  expect(await callsOf('5D')).toBe(',,');
});

it('has no listener without a usable token', async () => {
  const make = (secret) =>
    tccService(clusterStore(db, 'other'), { try() {}, confirm() {}, cancel() {}, token: secret });
  expect(() => make(undefined).listener).toThrow('needs the option token');
  expect(await { ...make(undefined) }.respond('pending', { prefix: '' })).toMatchObject({ status: 200 });
  for (const secret of ['', 'line\n', null, [], [token, undefined]]) {
    expect(() => make(secret)).toThrow('token must be');
    expect(() => http(server.url, { name: 'other', token: secret })).toThrow('token must be');
  }
});

it('reports bad requests, failing handlers and misuse', async () => {
  const headers = { authorization: `Bearer ${token}` };
  const post = async (action, body) =>
    (await fetch(`${server.url}/${action}`, { method: 'POST', headers, body })).status;
  const statuses = [post('try', '{'), post('try', 'null'), post('book', '{}'), post('try', ' '.repeat(300_000))];
  expect(await Promise.all(statuses)).toEqual([400, 400, 404, 413]);
  const run = (use) => db.transaction(async (tx) => use(await tx.join(seats)));
  await expect(run((service) => service.try({ seat: 'bug' }))).rejects.toThrow('status 500');
  expect(errors).toEqual(['secret']);
  const twice = (service) => service.try({ seat: '4A' }).then(() => service.try({ seat: '4B' }));
  await expect(run(twice)).rejects.toThrow('called twice');
  await expect(run((service) => void service.try({ seat: '4C' }).catch(() => {}))).rejects.toThrow('missing await');
  expect(() => http('seats.example', { name: 'seats' })).toThrow('http:// or https://');
});

it('honours a Headers object, refuses unusable options, and keeps the answer of a failing service', async () => {
  const fetch = async (_, { headers }) => new Response(`down for ${headers.authorization}`, { status: 503 });
  const make = (options) => http('http://127.0.0.1/seats', { name: 'seats', fetch, ...options });
  await expect(make({ headers: new Headers({ authorization: 'me' }) }).pending('dtp_')).rejects.toMatchObject({
    code: 'unavailable',
    cause: { message: expect.stringContaining('down for me') },
  });
  expect(() => make({ headers: 'Bearer secret' })).toThrow('headers must be an object');
  expect(() => make({ fetch: true })).toThrow('fetch');
  const store = { update() {}, pending() {} };
  expect(() => tccService(store, { try() {}, commit() {}, cancel() {} })).toThrow('the handler confirm');
});
