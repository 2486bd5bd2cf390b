/** The version, protocol version and feature level of this release. */
import type { Environment, Release } from './environment.ts';

/** The newest supported protocol version. */
export const protocolVersion = 2;

/** `version` must match package.json. */
export const presentRelease = { version: '0.8.0', protocolVersion, level: 7 } as const satisfies Release & {
  version: string;
};

/** Messages with one of these tags or a higher one need that feature level. */
export const firstTagOfLevel3 = 160;
export const firstTagOfLevel4 = 200;
export const firstTagOfLevel5 = 240;
export const firstTagOfLevel6 = 280;
export const firstTagOfLevel7 = 320;

/** Nodes report the cluster's level to clients of this level or a higher one. */
export const levelOfLevelReports = 7;

/** Assumed for a node that reports no release. */
export const firstRelease = { version: '0.1.0', protocolVersion: 1, level: 1 } as const satisfies Release & {
  version: string;
};

/** The protocol version and feature level that the version checks on the wire and on disk compare with. */
export function releaseOf({ release }: Pick<Environment, 'release'>): Release {
  return release ?? presentRelease;
}
