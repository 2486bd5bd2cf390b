/** Replaces all files of the journal. Trimming is not enough: files are used again, and keep their earlier blocks. */
import type { Disk } from '../../runtime/runtime.ts';
import type { Rest } from '../types.ts';

interface Checkpoints {
  atRest(action: (rest: Rest, resume: () => void) => void): void;
}

/** Does not call back if the store is closed first. */
export function renewJournal(store: Checkpoints, disk: Pick<Disk, 'logs'>, done: (error?: Error) => void): void {
  const removeRetired = (): void => {
    const retired = new Set(disk.logs());
    store.atRest((_rest, resume) => {
      const left = disk.logs().find((name) => retired.has(name));
      resume();
      done(left === undefined ? undefined : new Error(`the journal file ${left} could not be removed`));
    });
  };
  store.atRest(({ journal }, resume) => {
    journal.retireFiles(removeRetired);
    resume();
  });
}
