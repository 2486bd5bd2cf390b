/** Planted mistakes in partial votes, and in outcome queries that former groups do not answer. */
import { withoutNames } from '../../../client/wire/messages/fields.ts';
import { Tag } from '../../../client/wire/messages/messages.ts';
import { ABORT } from '../../../client/wire/messages/transaction.ts';
import { Kind, type JournalRecord } from '../../../node/store/records.ts';
import type { Mistake } from './mistake.ts';

export const healingMistakes = {
  'partial-vote-sent-as-whole': {
    protocol: 'dtp',
    says: 'does not tell the coordinator that a vote is partial',
    utters: (message) => (message[0] === Tag.vote ? withoutNames(message) : message),
  },
  'partial-vote-recovered-as-whole': {
    protocol: 'dtp',
    says: 'does not tell a recovery that a vote is partial',
    utters: (message) => (message[0] === Tag.promise ? withoutNames(message) : message),
  },
  'partial-vote-journalled-as-whole': {
    protocol: 'dtp',
    says: 'does not journal that a vote is partial',
    writes: (records) =>
      records.map((each) => (each[0] === Kind.prepared ? (each.slice(0, 8) as JournalRecord) : each)),
  },
  'named-former-group-skipped': {
    protocol: 'dtp',
    says: 'answers a client without the former group that it named',
    misleads: ({ core: { recovery }, topology }) => {
      const start = recovery.start.bind(recovery);
      recovery.start = (request, ...rest) =>
        start(request.protocolNumber === null ? { ...request, epoch: topology.epoch } : request, ...rest);
    },
  },
  'answer-recorded-as-decision': {
    protocol: 'dtp',
    says: 'records an abort that it reported without hearing the former groups',
    patches: ({ recovery, participant }) => {
      const start = recovery.start.bind(recovery);
      recovery.start = (request, why, onOutcome) =>
        start(request, why, (decision) => {
          const { node, incarnation, number } = request.id;
          if (decision === ABORT) participant.onDecide('', [Tag.decide, node, incarnation, number, ABORT, null]);
          onOutcome?.(decision);
        });
    },
  },
} as const satisfies Readonly<Record<string, Mistake>>;
