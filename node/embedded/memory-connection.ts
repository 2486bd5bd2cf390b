/** The two ends of a connection within one thread. Frames are delivered in a microtask, without a copy or a system call. */
import type { Connection, Shortcut } from '../../client/wire/environment.ts';
import { runLater } from '../../client/wire/real-clock.ts';
import { localChannel, type Channel } from '../../client/wire/transport/channel.ts';
import { isWithinSlice, runSoon } from './run-soon.ts';

const channel: Channel = { ...localChannel, needsNoHeartbeats: true, isEmbedded: true };

/** Used in place of `queueMicrotask`, which fake timers replace. */
const resolved = Promise.resolve();

class MemoryConnection implements Connection {
  onOpen: Connection['onOpen'] = () => {};
  onFrame: Connection['onFrame'] = () => {};
  onClose: Connection['onClose'] = () => {};
  onMessages: Connection['onMessages'];
  onRead: Connection['onRead'];
  readonly shortcut: Shortcut;
  readonly channel = channel;
  readonly bufferedBytes = 0;
  other: MemoryConnection = this;
  #state: 'opening' | 'open' | 'closing' | 'closed' = 'opening';

  constructor(defer?: Shortcut['defer']) {
    this.shortcut = {
      defer,
      send: (messages) => this.#deliver(() => this.other.onMessages?.(messages)),
      read: (key) => (this.other.#state === 'open' && isWithinSlice() ? (this.other.onRead?.(key) ?? null) : null),
    };
  }

  open(): void {
    if (this.#state !== 'opening') return;
    this.#state = 'open';
    this.onOpen();
  }

  send(frame: Uint8Array): void {
    this.#deliver(() => this.other.onFrame(frame));
  }

  close(reason: string): void {
    if (this.#state === 'closing' || this.#state === 'closed') return;
    this.#state = 'closing';
    void resolved.then(() => {
      this.#end(reason);
      this.other.#end(`closed by the peer: ${reason}`);
    });
  }

  abort(reason: string): void {
    this.close(reason);
  }

  #deliver(receive: () => void): void {
    if (this.#state !== 'opening' && this.#state !== 'open') return;
    void resolved.then(() => {
      this.other.open();
      if (this.other.#state === 'open') receive();
    });
  }

  #end(reason: string): void {
    if (this.#state === 'closed') return;
    this.#state = 'closed';
    this.onClose(reason);
  }
}

export function memoryConnections(): [client: Connection, node: Connection] {
  const first = new MemoryConnection(runSoon);
  const second = new MemoryConnection();
  first.other = second;
  second.other = first;
  runLater(() => {
    second.open();
    first.open();
  });
  return [first, second];
}
