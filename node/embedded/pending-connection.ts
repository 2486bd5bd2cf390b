/** A connection that is returned at once, while the node is still being found or started. */
import type { Connection, Shortcut } from '../../client/wire/environment.ts';
import type { Channel } from '../../client/wire/transport/channel.ts';

export class PendingConnection implements Connection {
  onOpen: Connection['onOpen'] = () => {};
  onFrame: Connection['onFrame'] = () => {};
  onClose: Connection['onClose'] = () => {};
  onMessages: Connection['onMessages'];
  /** Resolves after `onClose`. */
  readonly closed: Promise<void>;
  readonly #cancel = new AbortController();
  #connection: Connection | null = null;

  /** `reach` must settle when its signal fires. */
  constructor(reach: (signal: AbortSignal) => Promise<Connection>) {
    const { signal } = this.#cancel;
    this.closed = new Promise((resolve) => {
      const onClose: Connection['onClose'] = (reason, code) => {
        resolve();
        this.onClose(reason, code);
      };
      reach(signal).then(
        (connection) => {
          this.#connection = connection;
          connection.onOpen = () => this.onOpen();
          connection.onFrame = (frame) => this.onFrame(frame);
          connection.onMessages = (messages) => this.onMessages?.(messages);
          connection.onClose = onClose;
          if (signal.aborted) connection.abort(String(signal.reason));
        },
        (error: unknown) => onClose(signal.aborted ? String(signal.reason) : (error as Error).message),
      );
    });
  }

  get channel(): Channel | undefined {
    return this.#connection?.channel;
  }

  get shortcut(): Shortcut | undefined {
    return this.#connection?.shortcut;
  }

  get bufferedBytes(): number {
    return this.#connection?.bufferedBytes ?? 0;
  }

  /** A session sends nothing before `onOpen`. */
  send(frame: Uint8Array): void {
    this.#connection?.send(frame);
  }

  close(reason: string): void {
    if (this.#connection === null) this.#cancel.abort(reason);
    else this.#connection.close(reason);
  }

  abort(reason: string): void {
    if (this.#connection === null) this.#cancel.abort(reason);
    else this.#connection.abort(reason);
  }
}
