/** Encryption at rest in a plan. It is drawn from a stream of its own, so the rest of a seed's plan stays as it is. */
import { drawEncryption } from '../../../node/testing/encryption.ts';
import { machineIds, type ClusterShape } from '../../../node/testing/plan/shape.ts';
import { Random } from '../../../node/testing/world/random.ts';

/** Of the runs in which all nodes are of the present release. */
const encryptionChance = 0.35;

export function withEncryption<P extends { seed: string; shape: ClusterShape }>(plan: P, wanted?: boolean): P {
  const { seed, shape } = plan;
  const random = new Random(seed).fork('encryption');
  const { nodes = [], exchanged = [] } = shape.releases ?? {};
  const isPresent = [...nodes, ...exchanged].every((release) => release === 'present');
  if (!(wanted ?? (isPresent && random.fork('at all').chance(encryptionChance)))) return plan;
  return { ...plan, shape: { ...shape, encryption: drawEncryption(random, machineIds(shape)) } };
}
