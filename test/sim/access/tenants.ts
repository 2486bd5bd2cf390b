/**
 * The extra activity in a run with logins. The workload's clients log in as a user without admin rights. Meanwhile,
 * tenants request their own keys and other tenants' keys from any node, while an administrator changes their
 * permissions. rights-rule.ts checks the replies.
 */
import { DtpError, type Access, type KeyPart, type RoleRights } from '../../../client/index.ts';
import { fieldsOf } from '../../../client/wire/messages/fields.ts';
import { TokenLogin } from '../../../client/wire/auth/login.ts';
import { Tag } from '../../../client/wire/messages/messages.ts';
import type { Certificates } from '../../../node/testing/certificates.ts';
import type { Client } from '../../../node/testing/client.ts';
import type { SimCluster } from '../../../node/testing/cluster.ts';
import type { AccessOrder } from '../../../node/testing/faults/access.ts';
import { Random } from '../../../node/testing/world/random.ts';
import type { SimRuntime } from '../../../node/testing/world/runtime.ts';
import { Probe } from './probe.ts';
import { committing, listing, reading, readingAt, resolving, span, watching, type Request } from './requests.ts';
import { RightsAreKept } from './rights-rule.ts';

/** The first logs in with a token, the second with a certificate. */
const tenants = ['ann', 'bob'] as const;
const roles = ['one', 'other'];
/** The first area's bytes are a prefix of the second's. */
const areas: readonly KeyPart[][] = [
  ['tenant', 'a'],
  ['tenant', 'a\0x'],
  ['tenant', 'b'],
];
const requestsPerTenant = 120;

function drawRights(random: Random): RoleRights {
  return {
    read: areas.filter(() => random.chance(0.5)),
    write: areas.filter(() => random.chance(0.7)),
    operate: random.chance(0.3),
  };
}

/** `at` is a read timestamp that a node has returned. */
function drawRequest(random: Random, at: number): Request {
  const keys = (): KeyPart[][] =>
    Array.from({ length: 1 + random.below(2) }, () => [...random.pick(areas), random.below(2)]);
  const first = random.below(areas.length);
  const range = span(areas[first] as KeyPart[], areas[random.chance(0.8) ? first : areas.length - 1]);
  return random.pick<() => Request>([
    () => {
      const tag = random.pick([Tag.get, Tag.read, Tag.getAt]);
      return tag === Tag.getAt ? readingAt(at, ...keys()) : reading(tag, ...keys());
    },
    () => committing({ writes: keys(), ...(random.chance(0.3) && { value: null }) }),
    () => committing({ reads: keys(), writes: keys() }),
    () => committing({ adds: keys() }),
    () =>
      at === 0
        ? listing(range)
        : random.pick([listing(range), watching(range, at), committing({ ranges: [range], at })]),
    () =>
      random.pick<Request>([resolving(-1_024, () => undefined), () => [Tag.status, 0], () => [Tag.accessWanted, 0]]),
  ])();
}

export class Tenants {
  readonly #cluster: SimCluster;
  readonly #random: Random;
  /** Oldest first. */
  readonly #tokens: string[] = [];
  #endMs = 0;

  constructor(cluster: SimCluster, random: Random, clients: readonly string[]) {
    this.#cluster = cluster;
    this.#random = random;
    const certificates = cluster.certificates as Certificates;
    cluster.rules.push(new RightsAreKept(cluster.failures, certificates));
    for (const host of clients) certificates.give(host, { name: 'application' });
  }

  /** Safe to call again. */
  async setUp({ db: { access }, terms }: Client): Promise<void> {
    const { timeoutMs } = terms().options;
    const names = (await access.users()).map(({ name }) => name);
    await access.setRole('application', { read: [[]], write: [[]], operate: true }, { timeoutMs });
    for (const role of roles) await access.setRole(role, drawRights(this.#random), { timeoutMs });
    if (!names.includes('application'))
      await access.addUser('application', { roles: ['application'], certificate: true }, { timeoutMs });
    for (const name of tenants) if (!names.includes(name)) await this.#add(access, name);
  }

  start(durationMs: number): void {
    const { world, certificates } = this.#cluster;
    this.#endMs = world.nowMs + durationMs;
    for (const name of tenants) {
      certificates?.give(name, name === 'ann' ? null : { name });
      const random = this.#random.fork(name);
      world.addHost(name).start((runtime) => this.#visit(runtime, random, durationMs / requestsPerTenant));
    }
  }

  /** The tenants outlast a workload that ends early. */
  stop(): void {
    this.#endMs = 0;
  }

  /** Carries out the next order, if there is one. */
  async administer({ db: { access } }: Client): Promise<void> {
    const order = this.#cluster.accessOrders.shift();
    if (order === undefined) return;
    const random = new Random(String(order.amount));
    const name = random.pick(tenants);
    const acts: Record<AccessOrder, () => Promise<unknown>> = {
      'change-role': () => access.setRole(random.pick(roles), drawRights(random)),
      'change-user': () => access.changeUser(name, { roles: roles.filter(() => random.chance(0.6)) }),
      'remove-user': async () => {
        const users = await access.users();
        const absent = tenants.find((tenant) => !users.some((user) => user.name === tenant));
        return absent === undefined ? access.removeUser(name) : this.#add(access, absent);
      },
      'replace-token': async () => {
        const former = (await access.users()).flatMap(({ tokens }) => tokens);
        this.#tokens.push((await access.addToken('ann')).token);
        for (const { id } of former) await access.revokeToken('ann', id);
      },
    };
    await acts[order.moment as AccessOrder]().then(order.done, (error: unknown) => {
      if (!(error instanceof DtpError)) throw error;
    });
  }

  async #add(access: Access, name: string): Promise<void> {
    const { token } = await access.addUser(name, { roles: [this.#random.pick(roles)], certificate: name !== 'ann' });
    if (token !== undefined) this.#tokens.push(token);
  }

  #visit(runtime: SimRuntime, random: Random, pauseMs: number): void {
    const cluster = this.#cluster;
    const dial = (): Probe => {
      const token = runtime.process.host === 'ann' ? this.#tokens.at(random.chance(0.8) ? -1 : 0) : undefined;
      return new Probe(
        runtime,
        cluster.roster.urlOf(random.pick(cluster.ids)),
        token === undefined ? undefined : new TokenLogin(token),
      );
    };
    let probe = dial();
    const act = (): void => {
      if (cluster.over || cluster.world.nowMs >= this.#endMs) return probe.session.close('the run is over');
      runtime.after(pauseMs, act);
      if (probe.end !== null) return void (probe = dial());
      if (probe.number === 0) return;
      if (random.chance(0.03)) return probe.session.close('switching to another node');
      const page = [...probe.answers.values()].findLast((answer) => answer[0] === Tag.ranged);
      probe.say(drawRequest(random, page === undefined ? 0 : fieldsOf(page).at)(probe));
    };
    act();
  }
}
