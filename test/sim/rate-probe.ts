/** The liveness check: after the faults, the cluster must again commit writes at the rate that it kept before them. */
import { DtpError } from '../../client/wire/errors.ts';
import { undisturbedMs, type Client } from '../../node/testing/client.ts';
import { load } from '../../node/testing/faults/load.ts';
import { longLatencyMs } from '../../node/testing/plan/conditions.ts';
import type { Plan } from './plan/plan.ts';

/** So many consecutive writes are judged together, of which `timelyMin` must commit in time. */
const writesPerWindow = 10;
const timelyMin = 8;
/** A write is timely within this multiple of the usual time. */
const slack = 3;
/** Simulated machines have no capacity without faults, so a throttled cluster shows only in the time of a burst. */
const writesPerBurst = 100;
/**
 * A burst is given up this long after it has become too slow. A write whose outcome has expired waits for its whole
 * timeout, which must not use up the time in which the rate may still return.
 */
const burstGraceMs = 5_000;
/** One timeout of the workload's calls, plus five seconds. */
const returnAfterLoadMs = 8_000;
/** Nodes may have to restart, resync or finish a move first. */
const returnAfterFailuresMs = 40_000;

const isLoad = ({ fault }: Plan['injections'][number]): boolean => load.some(({ name }) => name === fault);

/** The writes before the faults are of new keys, which need no page of a cold table. Later ones wait for this on average. */
function pageLoadMs({ conditions }: Plan): number {
  const latency = conditions.disk.coldTable?.load;
  return latency === undefined ? 0 : latency.baseMs + latency.jitterMs / 2 + latency.tailChance * latency.tailMs;
}

export class RateProbe {
  readonly #plan: Plan;
  readonly #nowMs: () => number;
  readonly #replicas: () => number;
  /** The usual time before the faults. The plan gives a floor, because the replicas and their distances may change. */
  #measuredMs: number;
  /** Infinite in a run without a burst. */
  #usualBurstMs = Infinity;

  constructor(plan: Plan, nowMs: () => number, replicas: () => number) {
    this.#plan = plan;
    this.#nowMs = nowMs;
    this.#replicas = replicas;
    this.#measuredMs = longLatencyMs(plan.conditions) + pageLoadMs(plan) + (plan.shape.timing.tickIntervalMs ?? 0);
  }

  /** A write to a single replica has no round trip between nodes. It needs one when an operator has added replicas. */
  get usualMs(): number {
    const hasNewRoundTrip = this.#plan.shape.replicationFactor === 1 && this.#replicas() > 1;
    return this.#measuredMs + (hasNewRoundTrip ? 2 * longLatencyMs(this.#plan.conditions) : 0);
  }

  /** The writes are spaced as in the check. Started together, they would share their messages and give only one sample. */
  async measure(client: Client): Promise<void> {
    const committed = (await this.#writeWindow(client, Infinity)).filter(Number.isFinite).sort((a, b) => a - b);
    this.#measuredMs = Math.max(this.#measuredMs, ...committed.slice(0, timelyMin));
    if (this.#plan.injections.some(isLoad)) this.#usualBurstMs = Math.max(this.usualMs, await this.#burstMs(client));
  }

  /** Writes at a fixed rate, without waiting for answers, until that rate is kept. Returns a failure if it is not kept in time. */
  async awaitReturn(client: Client, faultsLeftMs: number): Promise<string | null> {
    const hasOnlyLoad = this.#plan.injections.every(isLoad);
    const withinMs = (hasOnlyLoad ? returnAfterLoadMs : returnAfterFailuresMs) + writesPerWindow * this.usualMs;
    const untilMs = this.#nowMs() + faultsLeftMs + withinMs;
    let lack: string | null = null;
    for (let window = 0; this.#nowMs() < untilMs; window++) {
      lack = await this.#lackOf(client);
      if (lack === null) return null;
      // Keeps a long outage cheap to simulate.
      await client.sleep(Math.min(1_000, 50 * window));
    }
    return `rate-lost: ${Math.round(withinMs)} ms after the faults, ${lack}`;
  }

  async #lackOf(client: Client): Promise<string | null> {
    const timelyMs = slack * this.usualMs;
    const timely = (await this.#writeWindow(client, Math.ceil(timelyMs))).filter((ms) => ms <= timelyMs).length;
    if (timely < timelyMin) return `${timely} of ${writesPerWindow} writes commit within ${Math.round(timelyMs)} ms`;
    const burstMs = this.#usualBurstMs === Infinity ? 0 : await this.#burstMs(client);
    if (burstMs <= slack * this.#usualBurstMs) return null;
    return `a burst takes ${Math.round(burstMs)} ms instead of ${Math.round(this.#usualBurstMs)} ms`;
  }

  /** The time until most writes of a burst have committed. */
  async #burstMs(client: Client): Promise<number> {
    const timeoutMs = Math.ceil(slack * this.#usualBurstMs) + burstGraceMs;
    const times = await Promise.all(
      Array.from({ length: writesPerBurst }, (_, i) => this.#write(client, i, timeoutMs)),
    );
    return times.sort((a, b) => a - b)[(writesPerBurst * timelyMin) / writesPerWindow] as number;
  }

  async #writeWindow(client: Client, timeoutMs: number): Promise<number[]> {
    const writes: Promise<number>[] = [];
    for (let i = 0; i < writesPerWindow; i++) {
      writes.push(this.#write(client, i, timeoutMs));
      await client.sleep(this.usualMs / slack);
    }
    return Promise.all(writes);
  }

  /** How long the write took; infinite if it failed. */
  async #write({ db }: Client, key: number, timeoutMs: number): Promise<number> {
    const beganMs = this.#nowMs();
    try {
      await db.set(`rate ${key}`, 1, { timeoutMs: Math.min(timeoutMs, undisturbedMs) });
      return this.#nowMs() - beganMs;
    } catch (error) {
      if (!(error instanceof DtpError)) throw error;
      return Infinity;
    }
  }
}
