/** The JSON that the dashboard's server sends to its page. Both sides compile this file. */
import type { AttentionItem, Availability, Level } from '../diagnosis/attention.ts';

export type { AttentionItem, Availability, Level };

export interface NodeRow {
  readonly id: string;
  readonly url: string;
  readonly zone: string | null;
  readonly region: string | null;
  readonly machine: string | null;
  readonly version: string | null;
  readonly state: string;
  readonly level: Level;
  readonly uptimeMs: number | null;
  /** The state of its data, in words. */
  readonly data: string;
  /** The partitions of which it is the first replica. */
  readonly primary: number;
  readonly cpuPercent: number | null;
  readonly memoryBytes: number | null;
  readonly dataBytes: number | null;
  readonly freeBytes: number | null;
}

/** One second of the whole cluster. Counts are per second. */
export interface Point {
  /** Seconds since 1970. */
  readonly at: number;
  readonly commits: number;
  readonly reads: number;
  readonly aborts: number;
  readonly errors: number;
  readonly commitP50: number | null;
  readonly commitP99: number | null;
  readonly flushP50: number | null;
  readonly flushP99: number | null;
  readonly cpuPercent: Readonly<Record<string, number>>;
}

export interface Operation {
  readonly what: string;
  readonly done: number;
  readonly total: number | null;
  readonly unit: string;
  readonly leftMs: number | null;
}

export interface Transactions {
  readonly inFlight: number;
  readonly locks: number;
  readonly inDoubt: number;
  readonly blocked: number;
  readonly waiting: readonly { readonly transaction: string; readonly waitedMs: number; readonly waitsFor: string }[];
  readonly contended: readonly {
    readonly key: string;
    readonly waits: number;
    readonly conflicts: number;
    readonly transaction: string;
  }[];
  readonly conflicts: {
    readonly reruns: number;
    readonly keys: readonly { readonly key: string; readonly reruns: number }[];
    readonly spaces: readonly { readonly space: string; readonly reruns: number }[];
    readonly tenants?: readonly { readonly tenant: string; readonly reruns: number }[];
  };
  readonly slowest: readonly { readonly transaction: string; readonly tookMs: number; readonly answer: string }[];
}

export interface Overview {
  readonly availability: Availability;
  /** In words: the failures that the cluster survives, and its healing actions. */
  readonly tolerance: string;
  /** Whether the cluster survives the loss of a zone, and of a region. */
  readonly survival: readonly string[];
  readonly healing: readonly string[];
  readonly nodes: readonly NodeRow[];
  readonly events: readonly { readonly atMs: number; readonly what: string }[];
  readonly operations: readonly Operation[];
  readonly transactions: Transactions;
  readonly tuning: readonly {
    readonly title: string;
    readonly meaning: string;
    readonly learnedFrom: string;
    readonly nodes: readonly { node: string; value: string; bounds: string; observed: string }[];
  }[];
}

/** Why something cannot be shown. */
export interface Problem {
  readonly error: string;
  /** How to log in, if the request needs a login. */
  readonly login?: 'token' | 'link';
}

export interface QueueRow {
  readonly name: string;
  readonly depth: number;
  readonly running: number;
  readonly delayed: number;
  readonly deadLetters: number;
  readonly oldestAgeMs: number | null;
  readonly workers: number;
  readonly paused: boolean;
  /** The counts that are lower bounds. */
  readonly capped: readonly string[];
  readonly limit: string | null;
  readonly lacksWorker: boolean;
  readonly notes: readonly string[];
}

export interface SagaRow {
  readonly name: string;
  readonly running: number;
  readonly compensating: number;
  readonly stuck: number;
  readonly workers: number;
  readonly isCapped: boolean;
}

export interface BranchRow {
  readonly participant: string;
  readonly branch: string;
  readonly ageMs: number;
  readonly state: string;
  readonly reason: string;
}

/** The state of the features that are built on keys. It is read less often than the nodes' status. */
export interface Features {
  readonly atMs: number;
  readonly queues: readonly QueueRow[] | Problem;
  readonly sagas: readonly SagaRow[] | Problem;
  readonly branches: readonly BranchRow[] | Problem;
}

/** One line of the live stream. */
export interface Update {
  readonly cluster: string;
  readonly atMs: number;
  readonly attention: readonly AttentionItem[];
  readonly overview: Overview | Problem;
  /** New and corrected points. The first update has all. */
  readonly points: readonly Point[];
  /** Present in the first update, and when it has been read again. */
  readonly features?: Features | undefined;
  /** Empty for a user without the operate right. */
  readonly compensated: Readonly<
    Record<RunKind, readonly { readonly name: string | null; readonly lastHour: number }[]>
  >;
}

export interface SpaceInfo {
  readonly name: string;
  /** The name of the tenants, such as `org` for `org/ticket`. */
  readonly tenants: string | null;
  readonly version: number | null;
  readonly isMigrating: boolean;
  readonly indexes: readonly {
    readonly name: string;
    readonly isUnique: boolean;
    readonly isGlobal: boolean;
    /** Null unless the database stores a declaration, which a lookup needs. */
    readonly fields: readonly string[] | null;
  }[];
}

export interface Catalog {
  readonly spaces: readonly SpaceInfo[];
  readonly isComplete: boolean;
}

export interface TenantPage {
  readonly tenants: readonly { readonly id: string; readonly isErased: boolean }[];
  readonly next: string | null;
}

/** Without `space`, it selects among all keys. Values are sent only if `values` is present. */
export type RowQuery = Partial<
  Record<'space' | 'tenant' | 'key' | 'index' | 'equals' | 'start' | 'end' | 'cursor' | 'values', string | undefined>
>;

export interface Cell {
  readonly type: string;
  readonly text: string;
}

export interface RowTable {
  /** Null stands for the whole of a value that has no fields. */
  readonly columns: readonly (string | null)[];
  readonly omittedColumns: number;
  readonly rows: readonly {
    readonly key: string;
    readonly label: string;
    readonly writtenAtMs: number;
    /** Null if the row lacks the field. */
    readonly cells: readonly (Cell | null)[];
  }[];
  readonly next: string | null;
  readonly previous: string | null;
  /** The user's prefixes, unless they cover the whole space. The rows are then those of the first that has any. */
  readonly readableParts: readonly string[];
}

export interface RowDetails {
  /** Null if the key is absent. */
  readonly row: {
    readonly fields: readonly (Cell & { readonly name: string | null })[];
    readonly version: number;
    readonly writtenAtMs: number;
    readonly expiresAtMs: number | null;
    readonly schemaVersion: number;
  } | null;
}

export interface KeyHistory {
  /** Null if the key is absent. */
  readonly value: string | null;
  readonly expiresAtMs: number | null;
  /** Newest first, starting with the current version. The value of a deletion is null. */
  readonly versions: readonly { readonly version: number; readonly atMs: number; readonly value: string | null }[];
  /** Why the list ends. */
  readonly end: string;
}

export interface JobRow {
  readonly id: string;
  /** The id with its control characters escaped. */
  readonly label: string;
  readonly state: 'waiting' | 'running' | 'delayed' | 'dead';
  readonly attempts: number;
  /** When it is due, or when a dead letter failed. */
  readonly atMs: number;
  readonly remark: string;
  readonly lastError: string;
}

export interface JobDetails extends JobRow {
  readonly enqueuedAtMs: number;
  readonly priority: number;
  readonly orderBy: string | null;
  readonly message: string;
  /** Newest first. */
  readonly errors: readonly { readonly atMs: number; readonly message: string; readonly stack: string }[];
  readonly command: string;
}

export interface QueueDetails {
  readonly queue: QueueRow;
  readonly counts: Readonly<Record<JobRow['state'], number>>;
  readonly state: JobRow['state'];
  readonly jobs: readonly JobRow[];
  readonly schedules: readonly { readonly name: string; readonly rule: string; readonly nextAtMs: number }[];
  /** A command, if there are more jobs. */
  readonly listAll: string | null;
}

export interface SagaDetails {
  readonly saga: SagaRow;
  readonly unfinished: readonly {
    readonly id: string;
    readonly status: string;
    readonly step: string;
    readonly startedAtMs: number;
    readonly cause: string | null;
    readonly lastError: string;
    readonly command: string | null;
  }[];
  readonly listAll: string | null;
}

export interface TraceView {
  readonly summary: string;
  /** How long the client waited; null if it has no response yet. */
  readonly tookMs: number | null;
  readonly notes: readonly string[];
  readonly steps: readonly {
    readonly atMs: number;
    readonly section: string;
    readonly node: string;
    readonly peers: string;
    readonly what: string;
  }[];
}

export interface ManualSection {
  readonly title: string;
  readonly markdown: string;
}

export interface RunName {
  readonly workflow: string;
  readonly id: string;
}

export interface RunRow extends RunName {
  readonly status: string;
  /** Null for a saga that does not store it. */
  readonly startMs: number | null;
  readonly endMs: number | null;
  /** The error, or else what the run waits for. */
  readonly note: string;
}

export interface RunList {
  readonly runs: readonly RunRow[];
  readonly hasMore: boolean;
}

export type RunKind = 'workflow' | 'saga';

export interface RunSource {
  readonly kind: RunKind;
  /** Null stands for all of the kind. */
  readonly name: string | null;
  readonly statuses: readonly string[];
}

export interface RunPage {
  readonly runs: readonly RunRow[];
  readonly next: string | null;
  /** `next` only continues the search for runs that an earlier release wrote. */
  readonly isScanning: boolean;
}

/** A workflow's run or step that has not ended has the present as its `endMs`. */
export interface RunTimeline extends RunRow {
  readonly version: number | null;
  readonly parent: RunName | null;
  readonly input: string;
  readonly result: string;
  readonly command: string;
  readonly omittedSteps: number;
  readonly steps: readonly RunStepView[];
}

export interface RunStepView {
  readonly name: string;
  readonly kind: string;
  readonly status: string;
  readonly startMs: number | null;
  readonly endMs: number | null;
  readonly dueAtMs: number | null;
  readonly attempts: number;
  /** The error, or else the result. */
  readonly note: string;
  readonly stack: string;
  readonly child: RunName | null;
}
