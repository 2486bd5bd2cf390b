/** Planted bugs in upgrades and downgrades. */
import type { PlantedBug } from '../bug.ts';

const levels = 'node/membership/levels.ts';
const peers = 'node/membership/peers.ts';
const format = 'node/store/identity/directory-format.ts';

/** The fields that follow the version in a node's handshake. */
const answer = '$view.cluster, $self, $storeId, $incarnation, $rebornAt, $nonce, $openedAt, $view, $levels.known';

export const upgradingBugs: readonly PlantedBug[] = [
  {
    name: 'level-told-before-durable',
    releases: 'both',
    wrong: 'The node that raises the feature level announces it before it is durable on its own disk.',
    patches: [
      {
        module: levels,
        find: '$format.raise($level, $risen);',
        where: ['this.$listener?.hold($from)'],
        replace: 'this.$listener?.raised($level); $format.raise($level, $risen);',
      },
    ],
  },
  {
    name: 'level-counts-before-durable',
    releases: 'both',
    wrong: 'A feature level takes effect when its write is issued, before it is durable.',
    patches: [
      {
        module: format,
        find: 'return this.$durableLevel;',
        where: ['this.$current = atLevel(this.$current, $level);'],
        replace: 'return this.$current.level;',
      },
    ],
  },
  {
    name: 'reads-on-before-level-is-durable',
    scenario: 'slowUpgrade',
    releases: 'both',
    wrong: 'A node that receives a feature level keeps processing messages before the level is durable.',
    patches: [
      { module: levels, find: 'this.$raise($level, this.$listener?.hold($from))', replace: 'this.$raise($level)' },
    ],
  },
  {
    name: 'level-rises-past-who-went-back',
    releases: 'both',
    faults: ['exchange-killed'],
    wrong: 'A member that reconnects with an older release no longer holds the feature level back.',
    patches: [
      {
        module: levels,
        find: 'if ($level <= this.current) this.$next = null; else if (this.$next?.level !== $level) $set;',
        replace: 'if ($level > this.current && this.$next?.level !== $level) $set;',
      },
    ],
  },
  {
    name: 'level-of-the-newest',
    releases: 'both',
    wrong: 'The feature level rises to the highest that any node supports, not the highest that all support.',
    patches: [{ module: levels, find: 'Math.min($known, ...$others)', replace: 'Math.max(...$others, 1)' }],
  },
  {
    name: 'old-programs-not-refused',
    releases: 'both',
    faults: ['exchange-killed', 'lost-disk'],
    wrong: 'Nodes keep communicating with members that do not support the cluster’s feature level.',
    patches: [
      { module: levels, find: 'if ($known >= this.current) return null;', replace: 'if ($known > 0) return null;' },
    ],
  },
  {
    name: 'level-not-told-again',
    needsHealing: true,
    releases: 'both',
    wrong: 'A node that was down when the feature level rose is not notified when it returns.',
    patches: [
      { module: peers, find: 'if ($levels.current > 1) $session.send([Tag.raised, $levels.current]);', replace: '' },
    ],
  },
  {
    name: 'level-told-in-version-1',
    releases: 'both',
    faults: ['exchange'],
    wrong: 'A message of protocol version 2 is sent in a session of version 1.',
    patches: [
      { module: peers, find: 'if ($levels.current > 1) $session.send($raised);', replace: '$session.send($raised);' },
      {
        module: 'client/wire/transport/session.ts',
        find: '$message[0] >= firstTagOfVersion2 && this.$version === 1',
        replace: 'this.$version === 0',
      },
    ],
  },
  {
    name: 'answers-in-its-own-version',
    scenario: 'firstRelease',
    releases: 'both',
    wrong: 'A handshake is answered in the newest protocol version, not in the version that it used.',
    patches: [
      {
        module: 'node/membership/handshakes.ts',
        find: `[Tag.welcome, $version, ${answer}]`,
        replace: `[Tag.welcome, 2, ${answer}]`,
      },
    ],
  },
  {
    name: 'no-second-greeting',
    releases: 'both',
    faults: ['exchange'],
    wrong: 'A peer that is rejected with protocol version 2 does not retry with version 1.',
    patches: [
      {
        module: 'client/wire/transport/link.ts',
        find: "$end.code === 'wrong-version' && !$session.wasOpen && this.$version > 1",
        replace: 'false',
      },
    ],
  },
  {
    name: 'later-directory-opened',
    releases: 'both',
    wrong: 'A node opens a data directory whose feature level it does not support.',
    patches: [
      {
        module: format,
        find: '$level > $known',
        where: ['const $known = releaseOf($release).level;'],
        replace: '$known < 0',
      },
    ],
  },
  {
    name: 'level-lost-with-data',
    releases: 'both',
    faults: ['old-image'],
    wrong:
      'A disk that is reinitialized after a loss is labelled with the first release’s format, whatever rows it ' +
      'holds.',
    patches: [
      {
        module: 'node/store/identity/next-identity.ts',
        find: `[
        ...$puts, labelPut($label, $storeId, $format), incarnationPut($incarnation), rebornPut($incarnation),
        journalPut({ first: $segment, sequence: $segment, offset: 0 }), removalOf('lost'), removalOf('unfounded'),
        ...($lost?.isFinal === true ? [rewrittenPut()] : []),
      ]`,
        replace: `[
        ...$puts, labelPut($label, $storeId, firstFormat), incarnationPut($incarnation), rebornPut($incarnation),
        journalPut({ first: $segment, sequence: $segment, offset: 0 }), removalOf('lost'), removalOf('unfounded'),
        ...($lost?.isFinal === true ? [rewrittenPut()] : []),
      ]`,
      },
    ],
  },
];
