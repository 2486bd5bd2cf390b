import { describe, expect, it } from 'vitest';
import { answer } from '../../../node/http/probes.ts';
import { Readiness } from '../../../node/http/readiness.ts';

const ask = (method: string, path: string, { why = null, origin }: { why?: string | null; origin?: string } = {}) =>
  answer({ method, path, origin }, () => why);

describe('the HTTP handler', () => {
  it.each([
    ['GET', '/livez', null, 200],
    ['HEAD', '/livez', null, 200],
    ['GET', '/livez', 'its disk is full', 200],
    ['GET', '/readyz', null, 200],
    ['HEAD', '/readyz', 'its disk is full', 503],
    ['POST', '/livez', null, 405],
    ['DELETE', '/readyz', null, 405],
    ['OPTIONS', '/livez', null, 405],
    ['GET', '/', null, 404],
    ['POST', '/', null, 404],
    ['GET', '/livez/', null, 404],
    ['GET', '/LIVEZ', null, 404],
    ['GET', '/../livez', null, 404],
    ['GET', '', null, 404],
    ['GET', 'constructor', null, 404],
  ])('answers %s %s (not ready: %s) with %i', (method, path, why, status) => {
    expect(ask(method, path, { why }).status).toBe(status);
  });

  it('states in one line why the node is not ready, and which methods it accepts', () => {
    expect(ask('GET', '/readyz', { why: 'its disk is full' }).text).toBe('not ready: its disk is full');
    expect(ask('PUT', '/readyz').headers).toEqual({ Allow: 'GET, HEAD' });
  });

  it.each(['http://127.0.0.1:7101', 'null', ''])('reveals nothing to web pages (%s)', (origin) => {
    const nothing = { status: 403, text: expect.not.stringContaining('secret') as string };
    for (const path of ['/livez', '/readyz', '/'])
      expect(ask('GET', path, { origin, why: 'secret' })).toMatchObject(nothing);
  });
});

describe('a node', () => {
  const agreed = (id: string, lastAgreementMs: number | null) => ({ id, lastAgreementMs });

  function node() {
    const world = {
      nowMs: 0,
      syncState: { count: 0, arrivingCount: 0 },
      ownIdentity: { isBootstrapping: false },
      admission: { refusal: null as string | null },
      agreements: [agreed('n2', null), agreed('n3', null)],
      up: new Set<string>(),
      missed: [],
      levels: { current: 6 },
      topology: { self: 'n1', out: [], currentGroups: [{ members: ['n1', 'n2', 'n3'], majority: 2 }] },
    };
    const agreements = () => world.agreements;
    const readiness = new Readiness({
      nowMs: () => world.nowMs,
      store: world,
      agreements,
      isUp: (id) => id === 'n1' || world.up.has(id),
      misses: (_observer, id) => world.missed.includes(id),
      levels: world.levels,
      topology: world.topology,
    });
    return { world, objection: (needsMajority = true) => readiness.objection(needsMajority) };
  }

  it('is ready once it has been in sync with all others, and stays ready when they fail or return lagging', () => {
    const { world, objection } = node();
    expect(objection()).toContain('a majority');
    world.up.add('n2');
    world.agreements = [agreed('n2', 5), agreed('n3', null)];
    expect(objection()).toContain('may be running');
    world.up.add('n3');
    expect(objection()).toContain('compared with 1 of the other nodes');
    world.nowMs = 60_000;
    expect(objection()).toContain('compared with 1 of the other nodes');
    world.agreements = [agreed('n2', 5), agreed('n3', 1)];
    expect(objection()).toBeNull();
    world.up.clear();
    expect(objection()).toBeNull();
    world.agreements = [agreed('n2', null), agreed('n3', null)];
    world.up.add('n2');
    expect(objection()).toBeNull();
  });

  it.each([
    ['the other peer misses it too', (world) => (world.missed = ['n3'])],
    ['it is being evacuated', (world) => (world.topology.out = ['n3'])],
    ['it has long been absent, and peers cannot report that', (world) => (world.levels.current = 4)],
  ])('is ready without a peer only if %s', (_why, change) => {
    const { world, objection } = node();
    world.nowMs = 3_600_000;
    world.up.add('n2');
    world.agreements = [agreed('n2', 5), agreed('n3', null)];
    expect(objection()).toContain('may be running');
    change(world);
    expect(objection()).toBeNull();
  });

  it('is not ready while it is new, out of sync or can’t write, however long that takes', () => {
    const { world, objection } = node();
    world.nowMs = 3_600_000;
    world.agreements = world.topology.currentGroups = [];
    expect(objection()).toBeNull();
    world.admission.refusal = "the journal can’t be written: ENOSPC, open '/var/lib/dtp'";
    expect(objection()).toBe('its disk is rejecting writes');
    world.syncState.count = 7;
    expect(objection()).toContain('7 partitions');
    world.ownIdentity.isBootstrapping = true;
    expect(objection()).toContain('start them together');
    world.admission.refusal = null;
    world.syncState.count = 0;
    world.ownIdentity.isBootstrapping = false;
    expect(objection()).toBeNull();
  });
});
