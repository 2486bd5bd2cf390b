import type { Router } from '../connection/routing.ts';
import type { OperationOptions } from '../options.ts';
import type { EncryptionStatus } from '../formats/encryption/options.ts';
import { fieldsOf } from '../wire/messages/fields.ts';
import { Tag, type Message, type StatusIs } from '../wire/messages/messages.ts';
import { NodeCall } from './node-call.ts';

/** Has a node fetch its master key again. Ask only a node whose status has `encryption`: older releases close the session. */
export async function rekey(router: Router, node: string, options?: OperationOptions): Promise<EncryptionStatus> {
  const compose = (request: number): Message => [Tag.rekey, request];
  const answer = await new NodeCall<StatusIs>(router, options, node, compose, Tag.statusIs, 'replace its key').begin();
  return (fieldsOf(answer).status as { encryption: EncryptionStatus }).encryption;
}
