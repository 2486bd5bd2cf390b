/** The doors of one simulated process: what `Runtime` (and, for a client, `Environment`) is in a simulation. */
import type { Cipher } from '../../../client/formats/encryption/cipher.ts';
import type { Clock, Connection, Release, Timer } from '../../../client/wire/environment.ts';
import type { WarningCode } from '../../../client/wire/warnings.ts';
import type { Disk, Listener, Log, NodeEncryption, Runtime } from '../../runtime/runtime.ts';
import type { SimClock } from './clock.ts';
import type { Network } from './network.ts';
import { ProcessEnded } from './process.ts';
import type { SimProcess } from './process.ts';
import type { Random } from './random.ts';
import type { Scheduler } from './scheduler.ts';
import type { Trace } from './trace.ts';

/** A timer is never early, and late by up to this, as a busy event loop's timers are. */
const timerLatenessMs = { least: 0.01, most: 1 };
/** setTimeout's bound, kept here too so that nobody relies on more. */
const timerDelayMsMax = 2 ** 31 - 2;

export interface SimRuntimeOptions {
  readonly process: SimProcess;
  readonly scheduler: Scheduler;
  readonly network: Network;
  readonly clock: SimClock;
  readonly disk: Disk;
  readonly random: Random;
  readonly trace: Trace;
  /** Whether debug lines are kept. */
  readonly verbose: boolean;
  readonly release: Release | undefined;
  readonly onLog: (event: string, details: object) => void;
}

export class SimRuntime implements Runtime {
  readonly process: SimProcess;
  readonly clock: Clock;
  readonly disk: Disk;
  readonly log: Log;
  readonly release?: Release;
  encryption: NodeEncryption | undefined;
  refill: Runtime['refill'];
  readonly #scheduler: Scheduler;
  readonly #network: Network;
  readonly #localClock: SimClock;
  readonly #random: Random;

  constructor({ process, scheduler, network, clock, disk, random, trace, verbose, release, onLog }: SimRuntimeOptions) {
    this.process = process;
    this.clock = clock;
    this.disk = disk;
    if (release !== undefined) this.release = release;
    this.#scheduler = scheduler;
    this.#network = network;
    this.#localClock = clock;
    this.#random = random;
    const line = (level: string) => (details: object, event: string): void => {
      if (process.condition === 'dead') return;
      trace.record(process.name, level, `${event} ${readable(details)}`);
      onLog(event, details);
    };
    this.log = { debug: verbose ? line('debug') : () => {}, info: line('info'), warn: line('warn'), error: line('error') };
  }

  /** Call before the store is opened. Master keys are not simulated. */
  useEncryption(cipher: Cipher): void {
    Object.assign(this.disk, { cipher });
    const status = { keyId: 'simulated', plainText: [], otherKey: [] };
    this.encryption = { cipher, status: () => status, rekey: (_reencrypts, done) => this.defer(() => done()), resume: () => {} };
  }

  busyShare(): number {
    return this.process.processor.busyShare();
  }

  randomUint32(): number {
    return this.#random.uint32();
  }

  after(delayMs: number, action: () => void): Timer {
    if (!(delayMs <= timerDelayMsMax)) throw new RangeError(`a timer's delay is a number up to ${timerDelayMsMax}, not ${delayMs}`);
    const delay = this.#localClock.virtualDelayMs(Math.max(0, delayMs)) + this.#random.between(timerLatenessMs.least, timerLatenessMs.most);
    const event = this.#scheduler.after(delay, this.process, action);
    return { cancel: () => this.#scheduler.cancel(event) };
  }

  defer(action: () => void): void {
    this.#scheduler.after(0, this.process, action);
  }

  warn(message: string, code: WarningCode): void {
    process.emitWarning(message, 'DtpWarning', code);
  }

  dial(url: string): Connection {
    return this.#network.dial(this.process, url);
  }

  listen(url: string, onConnection: (connection: Connection) => void, done: (error?: Error) => void): Listener {
    return this.#network.listen(this.process, url, onConnection, done);
  }

  fatal(reason: string, details: Record<string, unknown> = {}): never {
    this.process.end({ kind: 'fatal', reason: `${reason} ${readable(details)}`.trimEnd(), details });
    throw new ProcessEnded(this.process);
  }
}

/** Log details on one line. */
function readable(details: object): string {
  return JSON.stringify(details, (_key, value: unknown) => {
    if (typeof value === 'bigint') return `${value}n`;
    if (value instanceof Error) return `${value.name}: ${value.message}`;
    if (value instanceof Uint8Array) return Buffer.from(value).toString('hex');
    return value;
  });
}
