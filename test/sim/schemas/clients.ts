/** Which release's client each process of an application's life runs. */
import { space, tenant, type Database } from '../../../client/index.ts';
import type { ClientOptions, TestCluster } from '../../../node/testing/index.ts';
import type { Random } from '../../../node/testing/world/random.ts';

export interface Client {
  readonly name: string;
  readonly space: typeof space;
  readonly tenant: typeof tenant;
  connect(cluster: TestCluster, options?: ClientOptions): Promise<Database>;
}

export const presentClient: Client = {
  name: 'present',
  space,
  tenant,
  connect: (cluster, options) => cluster.connect(options),
};

/**
 * - `ordered`: every version runs on both clients. The former one puts versions into force, and either resumes.
 * - `rolling`: one version runs on both clients, the lower ones on the former, and the higher ones on the present.
 * - `any`: either client does anything.
 */
export const mixtures = ['ordered', 'rolling', 'any'] as const;

export interface Beside {
  readonly former: Client;
  readonly mixture: (typeof mixtures)[number];
  /** The cluster's feature level. At 7, a space that the present client has written may refuse the former one. */
  readonly level: 6 | 7;
}

export interface Clients {
  /** For a process that runs this version, or resumes its migration. */
  running(version: number): Client;
  /** For a process that may put this version into force. */
  enforcing(version: number): Client;
}

export const onlyPresent: Clients = { running: () => presentClient, enforcing: () => presentClient };

export function drawClients(random: Random, versions: number, { former, mixture }: Beside): Clients {
  const either = (): Client => random.pick([former, presentClient]);
  if (mixture === 'any') return { running: either, enforcing: either };
  if (mixture === 'ordered') return { running: either, enforcing: () => former };
  const shared = 1 + random.below(versions - 1);
  const enforcing = (version: number): Client => (version <= shared ? former : presentClient);
  return { running: (version) => (version === shared ? either() : enforcing(version)), enforcing };
}
