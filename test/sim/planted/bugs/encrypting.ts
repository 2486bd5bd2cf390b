/** Planted bugs in encryption at rest. */
import type { PlantedBug } from '../bug.ts';

const cipher = 'client/formats/encryption/cipher.ts';
const survey = 'node/store/journal/survey.ts';
const plainJournal = 'node/store/encryption/plain-journal.ts';
const trial = 'encryption';

export const encryptingBugs: readonly PlantedBug[] = [
  {
    name: 'nonce-repeats-after-restart',
    trial,
    wrong: 'Every start uses the same session key, and counts its nonces from zero.',
    patches: [{ module: cipher, find: '$id.set(this.$randomBytes($count), 2);', replace: '' }],
  },
  {
    name: 'row-accepted-elsewhere',
    trial,
    wrong: 'The key of a row is not authenticated with its value.',
    patches: [
      { module: 'client/formats/encryption/ccm-blocks.ts', find: '$associated.length > 0', replace: 'Boolean(0)' },
    ],
  },
  {
    name: 'history-in-plain-text',
    trial,
    wrong: 'Rows of the history are left in plain text, like those of the key index.',
    patches: [
      {
        module: 'node/store/rows.ts',
        in: 'holdsOnlyKey',
        find: '$tableKey[0] === $prefix.index',
        replace: '$tableKey[0] === $prefix.index || $tableKey[0] === $prefix.history',
      },
    ],
  },
  {
    name: 'wrong-tag-cut-as-torn',
    trial,
    wrong: 'A journal block that fails authentication is dropped like a torn one.',
    patches: [
      {
        module: survey,
        find: "if (!$payload) throw $damaged($at, 'the block there fails authentication');",
        replace: 'if (!$payload) return [];',
      },
    ],
  },
  {
    name: 'plain-block-always-replayed',
    trial,
    wrong: 'A journal block in plain text is replayed although the conversion has ended.',
    patches: [
      { module: survey, find: '!isEncryptedPayload($stored) && $mayBePlain', replace: '!isEncryptedPayload($stored)' },
    ],
  },
  {
    name: 'plain-segment-used-again',
    trial,
    wrong: 'A journal file from before the conversion is kept as a spare, with its plain text.',
    patches: [{ module: plainJournal, find: '$survey.segments.map($change)', replace: '[...$survey.segments]' }],
  },
  {
    name: 'plain-spare-kept',
    trial,
    wrong: 'The spare journal files that a conversion finds are kept, with the blocks of their former use.',
    patches: [{ module: plainJournal, find: '[...$survey.leftovers, ...$spares]', replace: '$survey.leftovers' }],
  },
];
