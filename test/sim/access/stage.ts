/** A fault-free cluster with logins, for testing its access checks one at a time. */
import { Database } from '../../../client/database.ts';
import { settingsOf, type ConnectOptions } from '../../../client/options.ts';
import { Router } from '../../../client/connection/routing.ts';
import type { Channel } from '../../../client/wire/transport/channel.ts';
import type { Login } from '../../../client/wire/auth/login.ts';
import type { Hello, Message } from '../../../client/wire/messages/messages.ts';
import type { Certificates } from '../../../node/testing/certificates.ts';
import { SimCluster, type MakeNode } from '../../../node/testing/cluster.ts';
import { goodDay } from '../../../node/testing/plan/conditions.ts';
import { urlOf, type ClusterShape } from '../../../node/testing/plan/shape.ts';
import type { SimRuntime } from '../../../node/testing/world/runtime.ts';
import { World } from '../../../node/testing/world/world.ts';
import { Probe } from './probe.ts';
import type { Request } from './requests.ts';

export interface Comer {
  readonly certificate?: Parameters<Certificates['give']>[1];
  readonly way?: Partial<Channel>;
  readonly login?: Login;
  readonly hello?: Hello;
  readonly node?: string;
}

export class Stage {
  readonly world = new World({ seed: 'doors', ...goodDay, traceLength: 10_000 });
  readonly cluster: SimCluster;
  /** The first administrator's client. */
  db!: Database;
  #hosts = 0;

  static async open(shape: Partial<ClusterShape> = {}, makeNode?: MakeNode): Promise<Stage> {
    const stage = new Stage(shape, makeNode);
    await stage.world.runFor(1_000);
    stage.db = await stage.connect({}, { certificate: {} });
    return stage;
  }

  private constructor(shape: Partial<ClusterShape>, makeNode?: MakeNode) {
    const store = { journalSegmentBytes: 256 * 1_024, journalBlockBytesMax: 64 * 1_024, headCacheEntries: 1_000 };
    const usual = { nodes: 3, replicationFactor: 3, partitions: 4, timing: {}, store, login: 'required' } as const;
    this.cluster = new SimCluster(this.world, { ...usual, ...shape }, goodDay, makeNode);
    for (const id of this.cluster.ids) this.cluster.start(id);
  }

  readonly settle = <T>(promise: Promise<T>): Promise<T> => this.world.settle(promise, 120_000);

  machine({ certificate = null, way }: Comer = {}): SimRuntime {
    const host = `host${++this.#hosts}`;
    this.cluster.certificates?.give(host, certificate, way);
    return this.world.addHost(host, { usesPromises: true }).boot();
  }

  async connect(options: ConnectOptions, comer?: Comer): Promise<Database> {
    const settings = settingsOf({ ...options, nodes: this.cluster.ids.map(urlOf) });
    return new Database(await this.settle(Router.open(settings, this.machine(comer))));
  }

  /** Resolves when the probe is accepted or rejected. */
  async probe(comer: Comer): Promise<Probe> {
    const probe = new Probe(this.machine(comer), urlOf(comer.node ?? 'n1'), comer.login, comer.hello);
    await this.world.until(
      () => probe.number > 0 || probe.end !== null || (comer.hello !== undefined && probe.session.open),
    );
    return probe;
  }

  /** Undefined if the session ends first. */
  async ask(probe: Probe, request: Request): Promise<Message | undefined> {
    const number = probe.say(request(probe));
    await this.world.until(() => probe.answers.has(number) || probe.end !== null);
    return probe.answers.get(number);
  }
}
