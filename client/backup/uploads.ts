/** Lets a backup continue while its files are on their way to a remote folder. */
import { filesOf, type Files } from './folder.ts';
import { draftName } from './manifest.ts';

const uploadsMax = 4;

/** Settles when no upload is under way. A draft is stored only after all files that were written before it. */
export async function withUploads<T>(folder: Files, work: (folder: Files) => Promise<T>): Promise<T> {
  if (folder.isRemote !== true) return work(folder);
  const uploads: Promise<void>[] = [];
  let drafts: Promise<unknown> = Promise.resolve();
  /** The newest draft whose files are stored. Older ones are skipped. */
  let ready: Uint8Array | null = null;
  const storeDraft = async (): Promise<void> => {
    const draft = ready;
    ready = null;
    if (draft !== null) await folder.write(draftName, draft);
  };
  const write = async (name: string, bytes: Uint8Array): Promise<void> => {
    if (name === draftName)
      drafts = Promise.all([drafts, Promise.all(uploads).then(() => (ready = bytes))]).then(storeDraft);
    else {
      if (uploads.length === uploadsMax) await uploads.shift();
      uploads.push(folder.write(name, bytes));
    }
    // Their failures are reported where they are awaited.
    void Promise.allSettled([drafts, uploads.at(-1)]);
  };
  try {
    const result = await work({ ...filesOf(folder), write });
    await Promise.all([...uploads, drafts]);
    return result;
  } finally {
    await Promise.allSettled([...uploads, drafts]);
  }
}
