/** Planted bugs in distributing system keys to every node. */
import type { PlantedBug } from '../bug.ts';

const notices = 'node/reserved/notices.ts';

export const tellingBugs: readonly PlantedBug[] = [
  {
    name: 'first-notice-kept',
    scenario: 'newTimelines',
    needsHealing: true,
    wrong: 'A node that has a version of a system key ignores newer versions.',
    patches: [
      { module: notices, in: 'learn', find: '$version <= this.$versionOf($key)', replace: 'this.$versionOf($key) > 0' },
    ],
  },
  {
    name: 'nothing-told-at-meeting',
    needsHealing: true,
    faults: ['lost-disk'],
    wrong: 'Nodes do not compare system keys when they connect, so a node that was down misses changes to them.',
    patches: [{ module: notices, in: 'peerUp', find: '$held.length > 0', replace: '$held.length < 0' }],
  },
  {
    name: 'older-notice-replaces-newer',
    needsHealing: true,
    faults: ['other-history', 'crash'],
    wrong:
      'Nodes exchange all differing system keys when they connect, and a node stores a version older than ' +
      'its own.',
    patches: [
      {
        module: notices,
        in: 'onHolding',
        find: '$notice.version > ($versions.get($notice.key) ?? 0)',
        replace: '$notice.version !== ($versions.get($notice.key) ?? 0)',
      },
      {
        module: notices,
        in: 'learn',
        find: 'if ($version <= this.$versionOf($key)) return;',
        where: ['this.$options.rows.keep($notice);'],
        replace: `if ($version <= this.$versionOf($key)) {
        this.$options.rows.keep({ key: $key, version: $version, value: null });
        return;
      }`,
      },
    ],
  },
];
