/** Answers `rekey` and `reencrypt` with the node's status, and continues a re-encryption that a restart has interrupted. */
import { Tag } from '../../client/wire/messages/messages.ts';
import type { Session } from '../../client/wire/transport/session.ts';
import type { OpenFiles, Runtime } from '../runtime/runtime.ts';
import { renewJournal } from '../store/encryption/renew-journal.ts';
import type { Store } from '../store/store.ts';

interface Options {
  readonly runtime: Pick<Runtime, 'encryption' | 'disk'>;
  readonly store: Pick<Store, 'atRest'>;
  readonly endAuditFiles: OpenFiles['endAuditFiles'];
  readonly during: (work: () => void) => void;
  readonly report: () => Record<string, unknown>;
}

export class KeyRequests {
  readonly #options: Options;
  #hasResumed = false;

  constructor(options: Options) {
    this.#options = options;
  }

  tick(): void {
    if (!this.#hasResumed) this.#resume();
  }

  #resume(): void {
    const { runtime, store, endAuditFiles, during } = this.#options;
    this.#hasResumed = true;
    runtime.encryption?.resume(runtime.disk, {
      renewJournal: (done) => during(() => renewJournal(store, runtime.disk, done)),
      endAuditFiles: (done) => during(() => endAuditFiles(done)),
    });
  }

  onRekey(client: Pick<Session, 'send' | 'open'>, request: number, { reencrypts = false } = {}): void {
    const refuse = (why: string): void => client.send([Tag.failed, request, 'change-refused', why.slice(0, 1_000)]);
    const { encryption } = this.#options.runtime;
    if (encryption === undefined) return refuse('this node does not encrypt its data');
    encryption.rekey(reencrypts, (error) => {
      if (error === undefined && reencrypts) this.#resume();
      // The node may have stopped meanwhile, and then has no status.
      if (!client.open) return;
      if (error === undefined) client.send([Tag.statusIs, request, this.#options.report()]);
      else refuse(error.message);
    });
  }
}
