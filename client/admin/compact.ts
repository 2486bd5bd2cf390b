/** Has nodes compact their table files, one after the other, and waits for them. */
import type { Router } from '../connection/routing.ts';
import { checkOptions, invalid } from '../options.ts';
import { DtpError } from '../wire/errors.ts';
import type { CompactedSizes, CompactionFailure, CompactionStatus } from '../wire/messages/compaction-messages.ts';
import { Tag, type Message } from '../wire/messages/messages.ts';
import { statusOfMembers, withoutAbsentEvacuated, type NodeStatus } from './status.ts';
import { pollNode } from './poll-node.ts';

export interface CompactOptions {
  /** Only this node, or these. Default: all nodes that answer. */
  readonly node?: string | readonly string[] | undefined;
  /** Called with the rows that a node has copied, and their total. */
  readonly onProgress?: ((progress: NonNullable<CompactionStatus['progress']> & { node: string }) => void) | undefined;
  /** Ends the wait. A node that was already asked goes on. */
  readonly signal?: AbortSignal | undefined;
  /** Ends the wait likewise. By default there is no limit. */
  readonly timeoutMs?: number | undefined;
}

/** The sizes are sums over `nodes`. */
export interface Compacted extends CompactedSizes {
  /** The sizes on each node that was compacted. */
  readonly nodes: readonly (CompactedSizes & { readonly node: string })[];
  /** The nodes that are down, or whose release cannot compact. */
  readonly skipped: readonly { readonly node: string; readonly reason: string }[];
}

const optionNames: Record<keyof CompactOptions, true> = { node: true, onProgress: true, signal: true, timeoutMs: true };
const answerMs = 5_000;
/** Long enough for a restart, or for another process to take over an embedded database. */
const silenceMsMax = 60_000;
/** The copy itself may be what ends the node. */
const attemptsMax = 3;

export async function compact(router: Router, options: CompactOptions = {}): Promise<Compacted> {
  checkOptions(options, optionNames, 'the options of compact');
  const { node: named, onProgress, signal, timeoutMs = Infinity } = options;
  if (onProgress !== undefined && typeof onProgress !== 'function')
    throw invalid('onProgress', 'a function', onProgress);
  const untilMs = router.nowMs() + timeoutMs;
  const all = await statusOfMembers(router, { signal, timeoutMs: Math.min(timeoutMs, answerMs) });
  const ids = all.map(({ id }) => id);
  const wanted = named === undefined ? withoutAbsentEvacuated(all).map(({ id }) => id) : [named].flat();
  if (wanted.length === 0 || !wanted.every((id) => ids.includes(id)))
    throw invalid('node', `one or more of ${ids.join(', ')}`, wanted.find((id) => !ids.includes(id)) ?? named);
  const chosen = all.filter(({ id }) => wanted.includes(id));
  const unable = chosen.filter(({ compaction }) => compaction === undefined);
  if (unable[0] !== undefined && (named !== undefined || unable.length === chosen.length)) throw refusalOf(unable[0]);

  const nodes: Compacted['nodes'][number][] = [];
  const failed: (CompactionFailure & { node: string })[] = [];
  for (const { id: node } of chosen.filter((status) => !unable.includes(status))) {
    const outcome = await compactNode(router, node, options, untilMs);
    if ('problem' in outcome) failed.push({ node, ...outcome });
    else nodes.push({ node, ...outcome });
  }
  if (failed[0] !== undefined) {
    const lines = failed.map(({ node, problem }) => `Node ${node} could not compact its table: ${problem}.`);
    if (nodes.length > 0) lines.push(`Compacted: ${nodes.map(({ node }) => node).join(', ')}.`);
    throw new DtpError(failed[0].code, lines.join(' '), { node: failed[0].node, compacted: nodes });
  }
  const sum = (field: keyof CompactedSizes): number => nodes.reduce((total, each) => total + each[field], 0);
  return {
    bytesBefore: sum('bytesBefore'),
    bytesAfter: sum('bytesAfter'),
    historyBytes: sum('historyBytes'),
    tombstones: sum('tombstones'),
    nodes,
    skipped: unable.map((status) => ({ node: status.id, reason: refusalOf(status).message })),
  };
}

function refusalOf({ id: node, reachable }: NodeStatus): DtpError {
  if (!reachable) return new DtpError('unreachable', `Node ${node} does not answer.`, { node });
  return new DtpError('wrong-version', `Node ${node} runs a release that cannot compact. Upgrade it.`, { node });
}

async function compactNode(
  router: Router,
  node: string,
  { onProgress, signal }: CompactOptions,
  untilMs: number,
): Promise<CompactedSizes | CompactionFailure> {
  /** The incarnation that has the request. A restart discards the copy, so the node is asked again. */
  let asked: unknown;
  let attempts = 0;
  const compose = (request: number): Message => [asked === undefined ? Tag.compact : Tag.status, request];
  for await (const status of pollNode(router, node, { signal, silenceMsMax, untilMs, compose })) {
    asked ??= status['incarnation'];
    const { progress, last } = (asked === status['incarnation'] && status.compaction) || {};
    if (progress !== undefined) onProgress?.({ node, ...progress });
    else if (last !== undefined) return last;
    else if (++attempts < attemptsMax) asked = undefined;
    else return { code: 'unavailable', problem: `it restarted during each of ${attemptsMax} attempts` };
  }
  if (router.nowMs() < untilMs)
    throw new DtpError('unreachable', `Node ${node} stopped answering during its compaction.`, { node });
  throw new DtpError(
    'deadline-exceeded',
    `Node ${node} has not compacted within timeoutMs. If it has begun, it goes on.`,
    { node },
  );
}
