/**
 * The runtime of a node inside an application's process.
 *
 * Every callback into the node is guarded. After an exception the node's state cannot be trusted, so the node is cut off as if its
 * process had crashed: no callback runs, no message leaves and no write begins. The application goes on.
 */
import type { Connection, Timer } from '../../client/wire/environment.ts';
import { realEnvironment } from '../../client/wire/real-environment.ts';
import { processUsage } from '../runtime/process-usage.ts';
import type { Disk, Listener, Log, Runtime } from '../runtime/runtime.ts';
import { GuardedDisk } from './guarded-disk.ts';
import { IdleTimers } from './idle-timers.ts';
import { memoryConnections } from './memory-connection.ts';

/** The node has called `fatal`. */
export class NodeHalted extends Error {
  override readonly name = 'NodeHalted';
  readonly code: unknown;

  constructor(reason: string, details: Record<string, unknown>) {
    super(reason);
    this.code = details['code'];
  }
}

export class GuardedRuntime implements Runtime {
  readonly #environment = realEnvironment();
  readonly clock = this.#environment.clock;
  readonly processUsage = processUsage;
  readonly disk: GuardedDisk;
  readonly log: Log;
  readonly #timers = new IdleTimers(this.#environment.background ?? this.#environment);
  readonly #connections = new Set<Connection>();
  readonly #onFailure: (error: unknown) => void;
  #onConnection: ((connection: Connection) => void) | null = null;
  #deferred: (() => void)[] = [];
  #isRunScheduled = false;
  #isStopped = false;

  /** `onFailure` is called at most once, after the runtime has stopped. */
  constructor(disk: Disk, log: Log, onFailure: (error: unknown) => void) {
    this.log = log;
    this.#onFailure = onFailure;
    this.disk = new GuardedDisk(disk, {
      enter: (action) => this.enter(action),
      checkRunning: () => {
        if (this.#isStopped) throw new Error('the node has stopped');
      },
    });
  }

  /** Runs code of the node in response to an event. */
  enter(action: () => void): void {
    this.#timers.wake();
    this.#run(action);
  }

  /** Hands a connection of another process to the node. */
  accept(connection: Connection): void {
    this.#accept(connection, (action) => this.enter(action));
  }

  /** Opens a connection from this process. */
  connect(): Connection {
    const [clientEnd, nodeEnd] = memoryConnections();
    // One frame holds all that the client sent in a turn. So the node need not wait for the next turn to batch its work.
    this.#accept(nodeEnd, (action) => {
      const wasScheduled = this.#isRunScheduled;
      this.#isRunScheduled = true;
      this.enter(action);
      this.#runDeferred();
      this.#isRunScheduled = wasScheduled;
      this.#schedule();
    });
    return clientEnd;
  }

  /** Cuts the node off. Its disk must be closed separately. */
  stop(): void {
    this.#isStopped = true;
    this.#timers.cancelAll();
    for (const connection of this.#connections) connection.abort('the node has stopped');
  }

  randomUint32(): number {
    return this.#environment.randomUint32();
  }

  after(delayMs: number, action: () => void): Timer {
    if (this.#isStopped) return { cancel() {} };
    return this.#timers.after(delayMs, () => this.#run(action));
  }

  defer(action: () => void): void {
    this.#deferred.push(action);
    this.#schedule();
  }

  dial(url: string): Connection {
    throw new Error(`an embedded node has no peers, but dials ${url}`);
  }

  listen(_url: string, onConnection: (connection: Connection) => void, done: (error?: Error) => void): Listener {
    this.#onConnection = onConnection;
    this.defer(done);
    return { close: () => void (this.#onConnection = null) };
  }

  fatal(reason: string, details: Record<string, unknown> = {}): never {
    const error = new NodeHalted(reason, details);
    // Before the throw, which the node itself might catch.
    this.#fail(error);
    throw error;
  }

  #accept(connection: Connection, enter: (action: () => void) => void): void {
    const onConnection = this.#onConnection;
    if (this.#isStopped || onConnection === null) return connection.abort('the node has stopped');
    this.#connections.add(connection);
    this.enter(() => onConnection(connection));
    // The node has assigned its callbacks by now.
    const { onOpen, onFrame, onClose } = connection;
    connection.onOpen = () => enter(onOpen);
    connection.onFrame = (frame) => enter(() => onFrame(frame));
    connection.onClose = (reason, code) => {
      this.#connections.delete(connection);
      enter(() => onClose(reason, code));
    };
  }

  #schedule(): void {
    if (this.#isRunScheduled || this.#deferred.length === 0) return;
    this.#isRunScheduled = true;
    this.#environment.defer(() => {
      this.#isRunScheduled = false;
      this.#runDeferred();
    });
  }

  #runDeferred(): void {
    const actions = this.#deferred;
    this.#deferred = [];
    for (const action of actions) this.#run(action);
  }

  #run(action: () => void): void {
    if (this.#isStopped) return;
    try {
      action();
    } catch (error) {
      this.#fail(error);
    }
  }

  #fail(error: unknown): void {
    if (this.#isStopped) return;
    this.stop();
    this.#onFailure(error);
  }
}
