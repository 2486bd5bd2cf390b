/** A handle's state for its writes to one space. */
import type { Router } from '../../connection/routing.ts';
import type { Index } from '../../keys/indexes.ts';
import type { SpaceDefinition } from '../../keys/space.ts';

/** The terms on which a versioned definition writes. */
export interface Admission {
  /** The version in force, or 0. */
  readonly claim: number;
  /** What its schema declares, or only the hash of that if the schema in force declares the same. */
  readonly fields: string | number;
  readonly indexes: readonly Index[];
  /** The definition is newer than the version in force, whose indexes are complete. */
  readonly checksEntries: boolean;
  /** See data/indexes/sample.ts. */
  readonly sampled: readonly Index[];
}

export interface AdmissionState {
  admission?: Admission | undefined;
  admitting?: Promise<Admission> | undefined;
}

export class SpaceWriter {
  /** A node has refused this version a write over a newer row. Up to it, transactions read the rows that they replace. */
  outdatedVersion = 0;
  /** The same for a row with an undeclared field. That ends by itself, because a migration may have dropped the field. */
  readsRowsUntilMs = -Infinity;
  /** When the handle last asked whether a migration has ended. */
  askedAtMs = -Infinity;
  /** When to look again for built indexes that a definition lacks. */
  checksIndexesAtMs = -Infinity;
  mayReadIndexes = true;
  readonly #router: Router;
  readonly #admissions = new WeakMap<SpaceDefinition, AdmissionState>();
  readonly #warned = new Set<string>();

  constructor(router: Router) {
    this.#router = router;
  }

  admissionOf(space: SpaceDefinition): AdmissionState {
    let state = this.#admissions.get(space);
    if (state === undefined) this.#admissions.set(space, (state = { admission: undefined, admitting: undefined }));
    return state;
  }

  hasWarned(subject: string): boolean {
    return this.#warned.has(subject);
  }

  /** For a write that erases a field. */
  warnOnce(subject: string, message: string): void {
    if (!this.#warned.has(subject)) this.#router.environment.warn?.(message, 'DTP_FIELD_ERASED');
    this.#warned.add(subject);
  }
}
