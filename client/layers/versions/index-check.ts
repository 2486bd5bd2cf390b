/** Warns of writes that leave out a built index of a space without a version in force. No write waits for the check. */
import type { Router } from '../../connection/routing.ts';
import { inspect } from '../../inspect.ts';
import type { Key } from '../../keys/keys.ts';
import { spaceOf, type SpaceDefinition } from '../../keys/space.ts';
import { warnOfMissingIndex } from '../../ranges/index-warnings.ts';
import type { Timer } from '../../wire/environment.ts';
import type { Version } from '../../wire/messages/transaction.ts';
import { builtIndexes } from './built-indexes.ts';
import type { SpaceWriter } from './writer.ts';

const intervalMs = 1_000;
/** Ends before a closing handle disconnects. */
const lastCheckMs = 750;
/** A check begins beside these writes of a handle too, so that a script gets its warning even if it calls `process.exit`. */
const earlyChecks: ReadonlySet<number> = new Set([1, 2, 3, 4, 8, 16, 32]);

interface Write {
  readonly key: Key;
  readonly version: Version;
}

export class IndexCheck {
  readonly #router: Router;
  readonly #writer: SpaceWriter;
  readonly #space: string;
  /** The latest commit of each definition that no check has followed yet, by the names of the definition's indexes. */
  readonly #unchecked = new Map<string, Write>();
  /** Set while there are unchecked commits. */
  #triggers: (Timer | undefined)[] | undefined;
  #commits = 0;
  #running = 0;
  #askedAtMs = -Infinity;
  /** False from a write that no recent check precedes, until a check is answered. */
  #wasAnswered = false;

  constructor(router: Router, writer: SpaceWriter, space: string) {
    this.#router = router;
    this.#writer = writer;
    this.#space = space;
  }

  beforeWrite(key: Key): void {
    const isOutdated = this.#router.nowMs() >= this.#askedAtMs + intervalMs;
    if (isOutdated) this.#wasAnswered = false;
    if ((isOutdated || earlyChecks.has(this.#writer.writes)) && this.#running === 0)
      void this.#check([{ key, version: Infinity }]);
  }

  /** `version` is Infinity if the outcome is unknown. */
  committed(key: Key, version: Version): void {
    if (this.#router.closed) return;
    this.#commits++;
    const { indexes } = spaceOf(key) as SpaceDefinition;
    const names = indexes.length === 0 ? '' : indexes.map(({ name }) => name).join('\0');
    if (version > (this.#unchecked.get(names)?.version ?? -1)) this.#unchecked.set(names, { key, version });
    if (this.#triggers === undefined) this.#schedule();
  }

  /** The last check, when the handle closes or the process has nothing else to do. It does not wait for a cluster that is gone. */
  async flush(): Promise<void> {
    if (this.#isConnected) await this.#check([], lastCheckMs);
    if (this.#unchecked.size > 0) this.#giveUp();
  }

  get #isConnected(): boolean {
    return this.#router.liveNodes(0, '').length > 0;
  }

  #schedule(): void {
    const { environment, shutdown } = this.#router;
    shutdown.lastReads.add(this);
    this.#triggers = [
      this.#router.later(intervalMs, () => void this.#checkInBackground(), environment.background),
      environment.beforeExit?.(() => void this.flush()),
      environment.atExit?.(() => this.#giveUp()),
    ];
  }

  #unschedule(): void {
    for (const trigger of this.#triggers ?? []) trigger?.cancel();
    this.#triggers = undefined;
    this.#router.shutdown.lastReads.delete(this);
  }

  async #checkInBackground(): Promise<void> {
    if (this.#running === 0 && this.#isConnected) await this.#check([]);
    if (this.#router.closed) return;
    this.#unschedule();
    if (this.#unchecked.size > 0) this.#schedule();
  }

  /** Never rejects. After a failure, the commits stay unchecked. */
  async #check(starting: readonly Write[], timeoutMs?: number): Promise<void> {
    const [router, commits, committed] = [this.#router, this.#commits, new Map(this.#unchecked)];
    this.#askedAtMs = router.nowMs();
    this.#running++;
    const built = await builtIndexes(router, this.#space, { outlivesClose: true, timeoutMs }).catch(() => undefined);
    this.#running--;
    if (built === undefined) return;
    this.#wasAnswered = true;
    if (!this.#writer.mayReadIndexes)
      this.#warnOfUnchecked(
        `That needs rights on the space, and with nodes of 0.5.0 or earlier also dtp role set --feature index:${this.#space}.`,
      );
    // A late answer can show an index that was built after the write, so the write's version decides once it is known.
    for (const { key, version } of [...(commits === this.#commits ? starting : []), ...this.#unchecked.values()])
      for (const { name, builtAt } of built)
        // `reindex` covers the writes before it has marked the index as built.
        if (builtAt <= version && !(spaceOf(key) as SpaceDefinition).indexes.some((index) => index.name === name))
          warnOfMissingIndex(router, key, name);
    for (const [names, write] of committed) if (this.#unchecked.get(names) === write) this.#unchecked.delete(names);
    if (this.#unchecked.size === 0) this.#unschedule();
  }

  /** If the check beside the last writes was answered, a warning would be wrong unless an index was built in that second. */
  #giveUp(): void {
    if (!this.#wasAnswered)
      this.#warnOfUnchecked(
        'The check got no answer. Await db.close() before you end the process or stop the cluster.',
      );
    this.#unchecked.clear();
    this.#unschedule();
  }

  #warnOfUnchecked(reason: string): void {
    this.#writer.warnOnce(
      'unchecked indexes',
      `Writes to space ${inspect(this.#space)} are not checked for built indexes that its definition lacks. ${reason}`,
    );
  }
}

const checks = new WeakMap<SpaceWriter, IndexCheck>();

export function indexCheckOf(router: Router, writer: SpaceWriter, space: string): IndexCheck {
  let check = checks.get(writer);
  if (check === undefined) checks.set(writer, (check = new IndexCheck(router, writer, space)));
  return check;
}
