/** The extension of `recover` by which a blocked node asks the receiver to recover the transaction. */
import { namesOf } from '../../../client/wire/messages/fields.ts';
import type { Recover } from '../../../client/wire/messages/messages.ts';
import type { Views } from '../../membership/topology.ts';
import { protocols } from '../protocols/registry.ts';
import type { RecoveryAttempt, RecoveryRequest } from './recovery-attempt.ts';

export function blockedNames({ protocol, partitions }: RecoveryAttempt): { blocked?: number[] } {
  return protocol === null ? {} : { blocked: [protocols.indexOf(protocol), ...partitions] };
}

/** Null without a valid extension, or if this node lacks the transaction's view. */
export function blockedRequestIn(
  message: Recover,
  topology: Views,
): (RecoveryRequest & { protocolNumber: number }) | null {
  const { blocked } = namesOf(message);
  const [, node, incarnation, number, , , epoch] = message;
  if (!Array.isArray(blocked) || blocked.length < 2 || !topology.knows(epoch)) return null;
  const [protocolNumber, ...partitions] = blocked as [number, ...number[]];
  const isValid =
    isIndex(protocolNumber, protocols.length) &&
    partitions.every((each) => isIndex(each, topology.present.view.partitions));
  return isValid ? { id: { node, incarnation, number }, epoch, protocolNumber, partitions } : null;
}

const isIndex = (value: number, count: number): boolean => Number.isInteger(value) && value >= 0 && value < count;
