/** Mistakes in bulk loads. Those that need two lost disks are in the model, test/models/loading.ts. */
import type { PlantedBug } from '../bug.ts';

const loading = 'node/backup/loading.ts';
const command = 'client/backup/load/bulk-load.ts';

export const loadingBugs: readonly PlantedBug[] = [
  {
    name: 'load-without-mark',
    trial: 'loads',
    wrong: 'Nodes serve clients while blocks are loaded.',
    patches: [
      { module: loading, find: "$store.syncState.isLoading = $mark.phase !== 'open';", replace: '' },
      {
        module: loading,
        in: 'refusalOf',
        find: '!usesData.has($message[0])',
        replace: "!usesData.has($message[0]) || this.mark.phase !== 'open'",
      },
    ],
  },
  {
    name: 'load-overlooks-write',
    trial: 'loads',
    wrong: 'A load proceeds although a key was written between the check for emptiness and the mark.',
    patches: [{ module: command, find: '$reports.some(({ newest }) => newest > $emptyAt)', replace: '$emptyAt < 0' }],
  },
  {
    name: 'load-keeps-history',
    trial: 'loads',
    wrong: 'The history is not cut at the load, so a watch continues without the loaded rows.',
    patches: [{ module: loading, find: '$store.past.history.raiseFloor($version);', replace: '' }],
  },
  {
    name: 'load-of-any-content',
    trial: 'loads',
    wrong: 'A command resumes a load of other rows.',
    patches: [{ module: command, find: '$mark.id !== $content.id', replace: "$mark.id === ''" }],
  },
  {
    name: 'load-without-digests',
    trial: 'loads',
    wrong: 'The cluster is opened although the digests of its replicas differ from those of the rows.',
    patches: [
      { module: 'client/backup/load/marks.ts', find: '$partitions.delete($partition);', replace: 'void leaf;' },
    ],
  },
  {
    name: 'load-with-old-version',
    trial: 'loads',
    wrong: 'The rows get a version from before the load, like those in a backup, instead of a new one.',
    patches: [{ module: command, find: 'Math.max(...$timestamps) + 1', replace: '1' }],
  },
];
