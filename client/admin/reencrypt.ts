/** Has nodes rewrite their data with new data keys, and waits until none of them needs an earlier one. */
import type { Router } from '../connection/routing.ts';
import type { EncryptionStatus, ReencryptionStatus } from '../formats/encryption/options.ts';
import { checkOptions, invalid, type OperationOptions } from '../options.ts';
import { DtpError } from '../wire/errors.ts';
import { Tag, type Message, type StatusIs } from '../wire/messages/messages.ts';
import { NodeCall } from './node-call.ts';
import { rekeyMsMin, remainsOf } from './rekey.ts';
import { absentEvacuated, statusOfMembers, type NodeStatus } from './status.ts';
import { pollNode } from './poll-node.ts';

export interface ReencryptOptions {
  /** Only this node. Default: all nodes, one after the other. */
  readonly node?: string | undefined;
  /** Called with the progress of the current node. */
  readonly onProgress?: ((progress: ReencryptionStatus & { readonly node: string }) => void) | undefined;
  /** Ends the wait. A node that was already asked goes on. */
  readonly signal?: AbortSignal | undefined;
  /** How long a node may fail to answer, for example during a restart. Default: one minute. */
  readonly timeoutMs?: number | undefined;
}

const optionNames: Record<keyof ReencryptOptions, true> = {
  node: true,
  onProgress: true,
  signal: true,
  timeoutMs: true,
};

export async function reencrypt(router: Router, options: ReencryptOptions = {}): Promise<void> {
  checkOptions(options, optionNames, 'the options of reencrypt');
  const { node, onProgress, signal, timeoutMs } = options;
  if (onProgress !== undefined && typeof onProgress !== 'function')
    throw invalid('onProgress', 'a function', onProgress);
  const all = await statusOfMembers(router, { signal, timeoutMs });
  const absent = node === undefined ? absentEvacuated(all) : [];
  const nodes = all.filter(({ id }) => id === (node ?? id) && !absent.includes(id));
  if (nodes.length === 0) throw invalid('node', `one of ${all.map(({ id }) => id).join(', ')}`, node);
  for (const status of nodes) checkAble(status);
  const remains = absent.map((id) => `${id} is absent and evacuated, and its disk still has the earlier keys`);
  for (const status of nodes) {
    const left = remainsOf(await reencryptNode(router, status, options), { isReencrypted: true });
    if (left !== undefined) remains.push(`on ${status.id}, ${left}`);
  }
  if (remains.length > 0) throw new DtpError('change-refused', `Re-encryption is incomplete: ${remains.join('; ')}.`);
}

function checkAble({ id: node, reachable, encryption }: NodeStatus): void {
  if (!reachable) throw new DtpError('unreachable', `Node ${node} does not answer.`, { node });
  if (encryption === undefined)
    throw new DtpError('change-refused', `Node ${node} does not encrypt its data.`, { node });
  if (encryption.earlierDataKeys === undefined)
    throw new DtpError('wrong-version', `Node ${node} runs a release that cannot re-encrypt. Upgrade it.`, { node });
}

/** Resolves when the node has finished or given up. */
export async function reencryptNode(
  router: Router,
  status: NodeStatus,
  { onProgress, signal, timeoutMs = 60_000 }: ReencryptOptions,
): Promise<EncryptionStatus> {
  checkAble(status);
  const node = status.id;
  const compose = (request: number): Message => [Tag.reencrypt, request];
  const asking: OperationOptions = { signal, timeoutMs: Math.max(timeoutMs, rekeyMsMin) };
  await new NodeCall<StatusIs>(router, asking, node, compose, Tag.statusIs, 're-encrypt its data').begin();
  for await (const { encryption } of pollNode(router, node, { signal, silenceMsMax: timeoutMs })) {
    if (encryption === undefined) break;
    const progress = encryption.reencryption;
    if (progress === undefined || progress.problem !== undefined) return encryption;
    onProgress?.({ node, ...progress });
  }
  throw new DtpError('unreachable', `Node ${node} does not answer. It goes on re-encrypting at its next start.`, {
    node,
  });
}
