/** Carries the settings and notes that an embedded database keeps in its directory through a backup. */
import { clockNotesFile, parseNotes, type ClockNote } from '../formats/clock-notes.ts';
import { embeddedNodeId } from '../wire/embedded.ts';
import { DiskFolder } from './disk-folder.ts';

const names = ['audit', 'history'] as const;
/** The text of each file. */
export type DirectorySettings = Partial<Record<(typeof names)[number], string>>;

/** Undefined if the database has only the defaults, or is no directory. */
export async function readSettings(directory: string | undefined): Promise<DirectorySettings | undefined> {
  if (directory === undefined) return undefined;
  const settings: DirectorySettings = {};
  for (const name of names) {
    const bytes = await new DiskFolder(directory).folder(embeddedNodeId).read(`${name}.json`);
    if (bytes !== null) settings[name] = bytes.toString();
  }
  return Object.keys(settings).length === 0 ? undefined : settings;
}

/** A setting that the directory already has stays. */
export async function restoreSettings(
  directory: string | undefined,
  settings: DirectorySettings | undefined,
  onNote: ((note: string) => void) | undefined,
): Promise<void> {
  if (directory === undefined) return;
  const present = await readSettings(directory);
  for (const name of names) {
    const text = settings?.[name];
    if (text === undefined || present?.[name] !== undefined) continue;
    await new DiskFolder(directory).folder(embeddedNodeId).write(`${name}.json`, Buffer.from(text));
    onNote?.(`The ${name} settings were restored, and apply when the database is next opened.`);
  }
}

/** Also asks the node to keep such notes from now on. */
export async function readClockNotes(directory: string | undefined): Promise<ClockNote[]> {
  if (directory === undefined) return [];
  const folder = new DiskFolder(directory).folder(embeddedNodeId);
  const bytes = await folder.read(clockNotesFile);
  // A backup must go on when the disk is full.
  if (bytes === null && (await folder.names()).length > 0)
    await folder.write(clockNotesFile, Buffer.from('[]\n')).catch(() => {});
  return parseNotes(bytes?.toString() ?? '[]');
}
