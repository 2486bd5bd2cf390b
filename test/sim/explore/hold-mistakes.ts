/** Planted mistakes in held keys. */
import type { Mistake } from './mistake.ts';

export const holdMistakes = {
  'hold-only-when-committed': {
    protocol: 'dtp',
    says: 'holds keys only once it knows the outcome of the hold',
    spoils: ({ heldKeys }) => void (heldKeys.voted = () => {}),
  },
  'hold-only-while-undecided': {
    protocol: 'dtp',
    says: 'frees held keys together with the locks of the vote',
    spoils: ({ heldKeys }) => void (heldKeys.changed = () => {}),
  },
  'write-below-release': {
    protocol: 'dtp',
    says: 'votes for a write below the release of a transaction that read the key',
    spoils: ({ heldKeys }) => void (heldKeys.releasedAt = () => 0),
  },
} as const satisfies Readonly<Record<string, Mistake>>;
