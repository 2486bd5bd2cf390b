import type { Router } from '../connection/routing.ts';
import type { OperationOptions } from '../options.ts';
import type { EncryptionStatus } from '../formats/encryption/options.ts';
import { fieldsOf } from '../wire/messages/fields.ts';
import { Tag, type Message, type StatusIs } from '../wire/messages/messages.ts';
import { NodeCall } from './node-call.ts';

/** A node allows its key command 20 s, and runs it twice. */
export const rekeyMsMin = 50_000;

/** Has a node fetch its master key again. Ask only a node whose status has `encryption`: older releases close the session. */
export async function rekey(router: Router, node: string, options?: OperationOptions): Promise<EncryptionStatus> {
  const compose = (request: number): Message => [Tag.rekey, request];
  const answer = await new NodeCall<StatusIs>(router, options, node, compose, Tag.statusIs, 'replace its key').begin();
  return (fieldsOf(answer).status as { encryption: EncryptionStatus }).encryption;
}

/** What keeps an operator from destroying the old keys of a node, in words. Undefined if nothing does. */
export function remainsOf(status: EncryptionStatus, { isReencrypted = false } = {}): string | undefined {
  const { otherKey, plainText, earlierDataKeys = [], reencryption } = status;
  if (isReencrypted && reencryption?.problem !== undefined)
    return `${reencryption.path} could not be re-encrypted: ${reencryption.problem}`;
  const remains = [
    ...otherKey.map((path) => `${path} still needs an earlier key`),
    ...plainText.map((path) => `${path} is in plain text`),
    ...(isReencrypted ? earlierDataKeys : []).map((path) => `${path} still has an earlier data key`),
  ];
  return remains.length === 0 ? undefined : remains.join(', and ');
}
