/**
 * The runtime of a node inside an application's process.
 *
 * Every callback into the node is guarded. After an exception the node's state cannot be trusted, so the node is cut off as if its
 * process had crashed: no callback runs, no message leaves and no write begins. The application goes on.
 */
import type { Connection, DirectRead, Timer } from '../../client/wire/environment.ts';
import { realEnvironment } from '../../client/wire/real-environment.ts';
import { processUsage } from '../runtime/process-usage.ts';
import type { Listener, Log, NodeEncryption, Runtime } from '../runtime/runtime.ts';
import { GuardedDisk, type EmbeddedDisk } from './guarded-disk.ts';
import { IdleTicks } from './idle-ticks.ts';
import { memoryConnections } from './memory-connection.ts';

/** A commit is deferred twice on its way to the disk: to form a batch, and to form a journal block. */
const deferralsPerEvent = 2;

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
  /** It can be replaced until the node is created. */
  clock = this.#environment.clock;
  watchBackup: Runtime['watchBackup'];
  readonly processUsage = processUsage;
  readonly disk: GuardedDisk;
  readonly log: Log;
  readonly encryption: NodeEncryption | undefined;
  /** Its timers do not keep the process alive. */
  readonly #background = this.#environment.background ?? this.#environment;
  readonly #ticks = new IdleTicks(this.#background);
  readonly #timers = new Set<Timer>();
  readonly #connections = new Set<Connection>();
  readonly #onFailure: (error: unknown) => void;
  readonly #unguardedDisk: EmbeddedDisk;
  #onConnection: ((connection: Connection) => void) | null = null;
  #deferred: (() => void)[] = [];
  #isRunScheduled = false;
  #isStopped = false;
  /** How many calls into the node are on the stack. */
  #depth = 0;

  /** `onFailure` is called at most once, after the runtime has stopped. */
  constructor(disk: EmbeddedDisk, log: Log, onFailure: (error: unknown) => void, encryption?: NodeEncryption) {
    this.log = log;
    this.encryption = encryption && {
      cipher: encryption.cipher,
      status: () => encryption.status(),
      rekey: (reencrypts, done) => encryption.rekey(reencrypts, (error) => this.enter(() => done(error))),
      resume: (_guarded, files) =>
        encryption.resume(disk, {
          renewJournal: (done) => this.enter(() => files.renewJournal(done)),
          endAuditFiles: (done) => this.enter(() => files.endAuditFiles(done)),
        }),
    };
    this.#onFailure = onFailure;
    this.#unguardedDisk = disk;
    this.disk = new GuardedDisk(disk, {
      enter: (action) => this.#enterAndFinish(action),
      checkRunning: () => {
        if (this.#isStopped) throw new Error('the node has stopped');
      },
    });
  }

  /** Runs code of the node in response to an event. */
  enter(action: () => void): void {
    this.#ticks.countEvent();
    this.#run(action);
  }

  /** For an event that no similar one follows in the same turn, so that nothing is gained by deferring its work. */
  #enterAndFinish(action: () => void): void {
    const wasScheduled = this.#isRunScheduled;
    this.#isRunScheduled = true;
    this.enter(action);
    this.#runDeferred();
    this.#isRunScheduled = wasScheduled;
    this.#schedule();
  }

  /** Hands a connection of another process to the node. */
  accept(connection: Connection): void {
    this.#accept(connection, (action) => this.enter(action));
  }

  /** Opens a connection from this process. */
  connect(): Connection {
    const [clientEnd, nodeEnd] = memoryConnections();
    // One frame holds all that the client sent in a turn. So the node need not wait for the next turn to batch its work.
    this.#accept(nodeEnd, (action) => this.#enterAndFinish(action));
    return clientEnd;
  }

  /** Cuts the node off. Its disk must be closed separately. */
  stop(): void {
    this.#isStopped = true;
    this.#ticks.cancel();
    for (const timer of this.#timers) timer.cancel();
    for (const connection of this.#connections) connection.abort('the node has stopped');
  }

  randomUint32(): number {
    return this.#environment.randomUint32();
  }

  after(delayMs: number, action: () => void): Timer {
    if (this.#isStopped) return { cancel() {} };
    const timer = this.#background.after(delayMs, () => {
      this.#timers.delete(timer);
      this.#run(action);
    });
    this.#timers.add(timer);
    return {
      cancel: () => {
        this.#timers.delete(timer);
        timer.cancel();
      },
    };
  }

  tickAfter(delayMs: number, tick: () => void): Timer {
    return this.#isStopped ? { cancel() {} } : this.#ticks.schedule(delayMs, () => this.#run(tick));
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
    const { onOpen, onFrame, onMessages, onRead, onClose } = connection;
    connection.onRead = onRead && ((key) => this.#read(onRead, key));
    connection.onOpen = () => enter(onOpen);
    connection.onFrame = (frame) => enter(() => onFrame(frame));
    connection.onMessages = (messages) => enter(() => onMessages?.(messages));
    connection.onClose = (reason, code) => {
      this.#connections.delete(connection);
      enter(() => onClose(reason, code));
    };
  }

  #read(read: DirectRead, key: string): ReturnType<DirectRead> {
    // The application's logger may read while the node is in the middle of a change.
    if (this.#depth > 0) return null;
    let entry: ReturnType<DirectRead> = null;
    this.enter(() => (entry = read(key)));
    return this.#isStopped ? null : entry;
  }

  #schedule(): void {
    if (this.#isRunScheduled || this.#deferred.length === 0) return;
    this.#isRunScheduled = true;
    this.#environment.defer(() => {
      this.#runDeferred();
      this.#isRunScheduled = false;
      this.#schedule();
    });
  }

  #runDeferred(): void {
    for (let round = 0; round < deferralsPerEvent && this.#deferred.length > 0; round++) {
      const actions = this.#deferred;
      this.#deferred = [];
      for (const action of actions) this.#run(action);
    }
  }

  #run(action: () => void): void {
    if (this.#isStopped) return;
    this.#depth++;
    try {
      if (this.#unguardedDisk.isOutdated?.() === true) throw new Error('another process has changed the data');
      action();
    } catch (error) {
      this.#fail(error);
    } finally {
      this.#depth--;
    }
  }

  #fail(error: unknown): void {
    if (this.#isStopped) return;
    this.stop();
    this.#onFailure(error);
  }
}
