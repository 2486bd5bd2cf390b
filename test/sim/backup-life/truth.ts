/** The states that databases really had, and what the series says about them. It shares no logic with the backups. */
import assert from 'node:assert/strict';
import { BackupFault } from '../../../client/backup/fault.ts';
import type { Folder } from '../../../client/backup/folder.ts';
import { inspectAll } from '../../../client/backup/inspect.ts';
import { pickMoment } from '../../../client/backup/stream/pick.ts';
import { featureOf } from '../../../client/keys/feature-keys.ts';
import { entriesIn } from '../../unit/backup/scene.ts';

/** Each transaction also writes the number of its state, so any mixture differs from the state that it names. */
export interface State {
  readonly number: number;
  readonly parent: State | null;
  readonly rows: Record<string, number>;
  /** When some database had it, in the store's time. */
  readonly held: { fromMs: number; toMs: number }[];
}

export function includes(state: State | null, earlier: State): boolean {
  return state !== null && (state === earlier || includes(state.parent, earlier));
}

export class Truth {
  readonly states: State[] = [{ number: 0, parent: null, rows: {}, held: [] }];
  readonly #series: Folder;

  constructor(series: Folder) {
    this.#series = series;
  }

  /** The same states, with the series read through another folder. */
  of(series: Folder): Truth {
    return Object.assign(new Truth(series), { states: this.states });
  }

  next(parent: State, set: string[], deleted: string): State {
    const number = this.states.length;
    const rows = { ...parent.rows, ...Object.fromEntries(['state', ...set].map((key) => [key, number])) };
    delete rows[deleted];
    return (this.states[number] = { number, parent, rows, held: [] });
  }

  identify(entries: readonly { key: unknown; value: unknown }[]): State {
    const own = entries.filter(({ key }) => featureOf(key) === undefined);
    const rows = Object.fromEntries(own.map(({ key, value }) => [String(key), value as number]));
    const state = this.states[rows.state ?? 0];
    assert.deepEqual(rows, state.rows, 'no database ever had this state');
    return state;
  }

  async restore(at?: number | Date, run?: string): Promise<State | BackupFault> {
    try {
      return this.identify(await entriesIn((await pickMoment(this.#series, at, { run })).rows()));
    } catch (error) {
      if (error instanceof BackupFault) return error;
      throw error;
    }
  }

  /** The damage that a verification reports, or null. */
  async damage(): Promise<string | null> {
    try {
      await inspectAll(this.#series, { verify: (each) => each.verify(), onBackup() {}, onSpan() {}, onFault() {} });
      return null;
    } catch (error) {
      if (error instanceof BackupFault) return error.kind === 'absent' ? null : error.message;
      throw error;
    }
  }
}
