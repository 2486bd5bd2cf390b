/** The configuration of an embedded node, which has no configuration file. */
import { randomBytes } from 'node:crypto';
import { embeddedNodeId } from '../../client/wire/embedded.ts';
import { defaultSettings, type ClusterConfig } from '../config.ts';

/** What is fixed when a database is created. */
export interface Identity {
  readonly cluster: string;
  readonly partitions: number;
}

/** The name is random, so that nodes and clients never mistake one database for another. */
export const newIdentity = (partitions: number): Identity => ({
  cluster: `local-${randomBytes(6).toString('hex')}`,
  partitions,
});

let defaults: ReturnType<typeof defaultSettings> | undefined;

/** A cluster of one node at this address. */
export function configFor(
  { cluster, partitions }: Identity,
  url: string,
  store: Partial<ClusterConfig['store']> = {},
): ClusterConfig {
  defaults ??= defaultSettings();
  const members = [{ id: embeddedNodeId, url, weight: 1, zone: null }];
  return {
    ...defaults,
    store: { ...defaults.store, ...store },
    view: { epoch: 1, cluster, partitions, replicationFactor: 1, members },
    writtenView: null,
  };
}
