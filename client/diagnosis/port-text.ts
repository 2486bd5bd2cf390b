/** Formats the TLS warnings of `dtp status`. */
import type { NodeStatus } from '../admin/status.ts';
import type { PortStatus } from '../wire/messages/port-status.ts';

function remarksOn({ isExposed, tls }: PortStatus): string[] {
  if (tls === null) return isExposed ? ['other machines may reach the port, and there is no TLS (dtp certs)'] : [];
  return [tls.warning, tls.fault && `the former certificates stay in use: ${tls.fault}`].filter(
    (remark) => remark !== null,
  );
}

/** Lists each warning once, with the nodes that it applies to. */
export function describePorts(nodes: readonly NodeStatus[]): string[] {
  const ids = new Map<string, string[]>();
  for (const { id, port } of nodes)
    for (const remark of port ? remarksOn(port) : []) ids.set(remark, [...(ids.get(remark) ?? []), id]);
  return [...ids].map(([remark, of]) => `${of.join(', ')}: ${remark}`);
}
