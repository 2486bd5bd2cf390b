/** Unsafe shortcuts to a commit in one round trip. docs/how-it-works.md, "Endorsed commits", explains them. */
import { addNames, fieldsOf, namesOf, withoutNames } from '../../../client/wire/messages/fields.ts';
import { Tag, type Message } from '../../../client/wire/messages/messages.ts';
import { ABORT } from '../../../client/wire/messages/transaction.ts';
import { highestAccepted } from '../../../node/commit/protocols/protocol.ts';
import type { Mistake } from './mistake.ts';

const isEndorsement = (message: Message): boolean => namesOf(message)['endorsed'] === true;

export const endorsementMistakes = {
  'answer-on-plain-votes': {
    protocol: 'dtp',
    says: 'answers on two equal votes, without any acceptance',
    utters: withoutNames,
    rule: (rule) => ({
      ...rule,
      next: (progress) => {
        const step = rule.next(progress);
        const isCommit = step.kind === 'propose' && step.decision !== ABORT && progress.sameTimestamp;
        return isCommit ? { ...step, kind: 'decide' } : step;
      },
    }),
  },
  'recovery-commits-on-any-ok': {
    protocol: 'dtp',
    says: 'commits on recovery if any replica voted OK',
    rule: (rule) => ({
      ...rule,
      recover: (heard) => highestAccepted(heard) ?? Math.max(ABORT, ...heard.map(({ timestamp }) => timestamp)),
    }),
  },
  'endorsed-during-flush': {
    protocol: 'dtp',
    says: "endorses a transaction before the coordinator's vote is durable",
    rule: (rule) => ({ ...rule, ownVoteWaitsForDecision: true }),
  },
  'no-third-flush': {
    protocol: 'dtp',
    says: "answers on the partner's acceptance, without the coordinator's own",
    patches: ({ participant, coordinator }) => {
      const accept = participant.onAccept.bind(participant);
      participant.onAccept = (from, message) => {
        const { node, incarnation, number, round, decision } = fieldsOf(message);
        const own = coordinator.describe().find((each) => each.number === number);
        if (round > 0 || own?.acceptedByPartner !== decision) accept(from, message);
        else coordinator.onAccepted(from, [Tag.accepted, node, incarnation, number, 0, node]);
      };
    },
  },
  'two-partners': {
    protocol: 'dtp',
    says: 'endorses a transaction to both replicas, which may accept different timestamps',
    utters: (message, said) =>
      message[0] === Tag.prepare && said.some(([, earlier]) => isEndorsement(earlier))
        ? addNames(message, { endorsed: true })
        : message,
  },
  'partner-accepts-anything': {
    protocol: 'dtp',
    says: "counts the partner's acceptance for a proposal with another value",
    patches: ({ coordinator }) => {
      const count = coordinator.onVote.bind(coordinator);
      coordinator.onVote = (from, message) => {
        const { node, incarnation, number } = fieldsOf(message);
        count(from, message);
        if (namesOf(message)['accepted'] === true)
          coordinator.onAccepted(from, [Tag.accepted, node, incarnation, number, 0, node]);
      };
    },
  },
  'lost-acceptance-denied': {
    protocol: 'dtp',
    says: 'tells a recovery that it accepted nothing, although it has lost its disk',
    spoils: (ledger) => {
      ledger.hasForgotten = () => false;
    },
  },
} as const satisfies Readonly<Record<string, Mistake>>;
