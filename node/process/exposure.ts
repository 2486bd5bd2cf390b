/** Keeps a node from serving other machines without logins, unless the operator has chosen that. */
import { lookup } from 'node:dns/promises';
import type { ClusterConfig } from '../config.ts';
import { isLoopback, type ListenAddress } from '../runtime/port/listen-address.ts';

/** Null if the node may listen there. A name that cannot be resolved is left to the check of the address. */
export async function exposureProblem(
  { host, text }: ListenAddress,
  config: ClusterConfig | null,
  flag: 'none' | undefined,
): Promise<string | null> {
  if (config?.isLoginStated === true || flag !== undefined) return null;
  const found = host === undefined ? { address: '::' } : await lookup(host).catch(() => null);
  if (found === null || isLoopback(found.address)) return null;
  return (
    `other machines could reach it at ${text}, and it requires no login, so they would have all data. ` +
    'Set "tls" and "login": "required" in its configuration (dtp certs). ' +
    'To serve everyone on a private network, set "login": "none" there, or pass --login none.'
  );
}
