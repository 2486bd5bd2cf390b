/** Formats what `dtp status` says about encryption at rest. */
import type { NodeStatus } from '../admin/status.ts';

/** Empty if no node encrypts its data. */
export function describeEncryption(nodes: readonly NodeStatus[]): string[] {
  const byKey = new Map<string, string[]>();
  for (const { id, encryption } of nodes) {
    if (encryption === undefined) continue;
    const name = encryption.plainText.length === 0 ? id : `${id} (only in part)`;
    byKey.set(encryption.keyId, [...(byKey.get(encryption.keyId) ?? []), name]);
  }
  const groups = [...byKey].map(([keyId, ids]) => `${ids.join(', ')} with key ${keyId}`);
  return groups.length === 0 ? [] : [`Encrypted at rest: ${groups.join('; ')}`, ...nodes.flatMap(describeProgress)];
}

function describeProgress({ id, encryption }: NodeStatus): string[] {
  if (encryption?.reencryption === undefined || encryption.reencryption.problem !== undefined) return [];
  const { path, done, total } = encryption.reencryption;
  return [`${id} is re-encrypting ${path}${total ? `: ${Math.floor((100 * done) / total)}%` : ''}`];
}

export function remarkOnEncryption(nodes: readonly NodeStatus[]): string[] {
  const plain = nodes.filter(({ reachable, encryption }) => reachable && encryption === undefined).map(({ id }) => id);
  const isMixed = plain.length > 0 && nodes.some(({ encryption }) => encryption !== undefined);
  return [
    ...(isMixed ? [`${plain.join(', ')}: not encrypted, although other nodes are`] : []),
    ...nodes.flatMap(({ id, encryption: { plainText = [], otherKey = [], reencryption } = {} }) => [
      ...(reencryption?.problem === undefined
        ? []
        : [
            `${id}: ${reencryption.path} could not be re-encrypted: ${reencryption.problem}; run dtp rekey --reencrypt again`,
          ]),
      ...plainText.map((path) =>
        path === 'journal'
          ? `${id}: its old journal is in plain text until the next checkpoint`
          : `${id}: ${path} in its directory is in plain text; remove it`,
      ),
      ...otherKey.map((path) => `${id}: ${path} in its directory needs another key; see dtp rekey --help`),
    ]),
  ];
}
