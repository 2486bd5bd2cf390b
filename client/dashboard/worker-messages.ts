/** The messages between a node and the thread that runs its dashboard. */
import type { Problem } from './model.ts';
import type { Answer } from './site.ts';

/** The options of `connect`, without a login. */
export interface WorkerSettings {
  readonly nodes: readonly string[];
  readonly cluster: string;
  readonly tls?:
    | { readonly authority: string; readonly minVersion: 'TLSv1.2' | 'TLSv1.3'; readonly allowPlain: boolean }
    | undefined;
}

export type ToWorker = { readonly id: number } & (
  | { readonly kind: 'request'; readonly token: string; readonly route: string; readonly query: string }
  | { readonly kind: 'subscribe'; readonly token: string }
  | { readonly kind: 'unsubscribe' }
);

export type FromWorker =
  | { readonly kind: 'answer'; readonly id: number; readonly answer: Answer }
  | { readonly kind: 'line'; readonly ids: readonly number[]; readonly line: string }
  | { readonly kind: 'end'; readonly id: number; readonly problem: Problem };
