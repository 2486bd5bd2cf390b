/**
 * A statement that builds are the same may be wrong for a later row, or cover an edit that cannot be read. So a handle that relies on
 * one keeps comparing rows with their entries, one page at a time and only while it is in use.
 */
import type { Router } from '../../connection/routing.ts';
import { inAllProcesses } from '../../keys/identity/build.ts';
import type { DefinedIndex } from '../../keys/index-states.ts';
import { encodeKey, type EncodedKey } from '../../keys/keys.ts';
import { firstMissedOf, mismatchError } from '../../ranges/index-coverage.ts';
import { rowsOfSpace, scan } from '../../ranges/scan.ts';
import { DtpError } from '../../wire/errors.ts';
import { recordFor } from '../records.ts';

const checkEveryMs = 10_000;
/** Forgetting only makes the checks start over. */
const rememberedMax = 10_000;

class SpotCheck {
  dueAtMs: number;
  /** Calls wait for a check of these rows. */
  awaited: DefinedIndex | undefined;
  #running: Promise<void> | undefined;
  /** By tenant. */
  readonly #positions = new Map<string, EncodedKey | undefined>();

  constructor(nowMs: number, awaited: DefinedIndex | undefined) {
    this.dueAtMs = nowMs + checkEveryMs;
    this.awaited = awaited;
  }

  run(router: Router, defined: DefinedIndex): Promise<void> {
    this.dueAtMs = router.nowMs() + checkEveryMs;
    return (this.#running ??= this.#checkPage(router, defined)
      .catch((error: unknown) => {
        if (!(error instanceof DtpError) || error.code !== 'not-allowed') throw error;
        [this.dueAtMs, this.awaited] = [Infinity, undefined];
      })
      .finally(() => (this.#running = undefined)));
  }

  async #checkPage(router: Router, defined: DefinedIndex): Promise<void> {
    const { space, family } = defined;
    const scope = family === undefined ? '' : encodeKey([family]);
    const pages = scan(router, rowsOfSpace(space, family), {}, { after: this.#positions.get(scope) });
    const page = (await pages.next()).value ?? undefined;
    await pages.return();
    const missed = page && (await firstMissedOf(router, defined, page, {}));
    // A migration to a higher version may be changing the entries.
    if (missed !== undefined && (await recordFor(router, space)).version === space.versioning?.version) {
      this.awaited = defined;
      throw mismatchError(defined, missed);
    }
    if (this.#positions.size === rememberedMax) this.#positions.clear();
    this.#positions.set(scope, page?.rows.at(-1)?.key);
    this.awaited = undefined;
  }
}

const checks = new WeakMap<Router, Map<string, SpotCheck>>();

/** Whether the complete index is shared by these builds, or by all processes of one. */
export const isStated = (builds: readonly string[] = []): boolean =>
  builds.length > 1 || builds[0]?.includes('*') === true;

/**
 * Call it for each use of a complete index. Undefined if the caller need not wait.
 * @throws (rejects with) DtpError `index-not-built` once a row differs, and for as long as it does.
 */
export function spotCheck(
  router: Router,
  defined: DefinedIndex,
  builds?: readonly string[],
): Promise<void> | undefined {
  if (!isStated(builds)) return undefined;
  const { space, index } = defined;
  const [known, name] = [
    checks.get(router) ?? new Map<string, SpotCheck>(),
    `${index.build} ${index.name} ${space.name}`,
  ];
  let check = known.get(name);
  if (check === undefined) {
    // The statement has compared the builds that it names with all rows, but not each of their later processes.
    check = new SpotCheck(router.nowMs(), builds?.includes(inAllProcesses(index.build)) === true ? defined : undefined);
    if (known.size === rememberedMax) known.clear();
    checks.set(router, known.set(name, check));
  }
  if (check.awaited === undefined && router.nowMs() < check.dueAtMs) return undefined;
  const running = check.run(router, check.awaited ?? defined);
  running.catch(() => {});
  return check.awaited && running;
}
