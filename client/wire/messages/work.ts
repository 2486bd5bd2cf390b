/** The progress of a long-running job, as reported in a node's status and shown by commands. */
export interface Work {
  /** A short description of the job. */
  readonly what: string;
  /** How many units are finished. */
  readonly done: number;
  /** Null while unknown. It may grow. */
  readonly total: number | null;
  /** The unit in the plural, such as `keys`; sizes use `bytes`. */
  readonly unit: string;
}
