import { Tag } from '../../client/wire/messages/messages.ts';
import type { Session } from '../../client/wire/transport/session.ts';
import type { Runtime } from '../runtime/runtime.ts';

/** Returns the handler of `rekey`, which answers with the node's status. */
export function rekeyHandler({ encryption }: Pick<Runtime, 'encryption'>, report: () => Record<string, unknown>) {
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
