/** What operators ask of a node that encrypts its data. */
import type { EncryptionStatus } from '../../client/wire/encryption/options.ts';
import { Tag } from '../../client/wire/messages/messages.ts';
import type { Session } from '../../client/wire/transport/session.ts';
import type { Runtime } from '../runtime/runtime.ts';
import type { Store } from '../store/store.ts';

type Encrypting = Pick<Runtime, 'encryption'>;

/** Undefined without encryption. */
export function encryptionStatus({ encryption }: Encrypting, store: Store): EncryptionStatus | undefined {
  const status = encryption?.status();
  return status && store.hasPlainJournal ? { ...status, plainText: ['journal', ...status.plainText] } : status;
}

/** Returns the handler of `rekey`, which answers with the node's status. */
export function rekeyHandler({ encryption }: Encrypting, report: () => Record<string, unknown>) {
  return (client: Pick<Session, 'send' | 'open'>, request: number): void => {
    const refuse = (why: string): void => client.send([Tag.failed, request, 'change-refused', why.slice(0, 1_000)]);
    if (encryption === undefined) return refuse('this node does not encrypt its data');
    encryption.rekey((error) => {
      // The node may have stopped meanwhile, and then has no status.
      if (!client.open) return;
      if (error === undefined) client.send([Tag.statusIs, request, report()]);
      else refuse(error.message);
    });
  };
}
