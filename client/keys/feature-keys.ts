/** Keys for the rows of queues, indexes and participants. See wire/placement/feature-range.ts for the encoding. */
import { invalid } from '../options.ts';
import { featureMark } from '../wire/placement/feature-range.ts';
import type { PlainPart } from './key-parts.ts';
import type { Prefix } from './prefix.ts';

const features = ['index', 'participant', 'queue', 'saga', 'table', 'workflow'] as const;

export type Feature = (typeof features)[number];

/**
 * A family of a feature, to be used as the first part of a key: `[featureFamily('queue', 'mails', lane), due, id]`.
 * The first of `parts` is the name by which rights are granted.
 */
export function featureFamily(feature: Feature, ...parts: PlainPart[]): readonly PlainPart[] {
  return [featureMark, feature, ...parts];
}

/** Undefined unless the key is in a family of `featureFamily`. */
export function featureOf(key: unknown): { feature: Feature; name: string } | undefined {
  const family: unknown = Array.isArray(key) ? key[0] : undefined;
  if (!Array.isArray(family) || family[0] !== featureMark) return undefined;
  return { feature: family[1] as Feature, name: String(family[2]) };
}

/** Their rows hold results, which may have typed keys. */
export function isOfRunOrSaga(key: unknown): boolean {
  const family: unknown = Array.isArray(key) ? key[0] : undefined;
  return Array.isArray(family) && family[0] === featureMark && (family[1] === 'workflow' || family[1] === 'saga');
}

/** Whether this is the row by which a handler's transaction proves its commit. It does not count towards the limits. */
export function isProofKey(key: unknown): boolean {
  const isOfJobs = ['queue', 'saga', 'workflow'].includes(featureOf(key)?.feature ?? '');
  return isOfJobs && (key as unknown[][])[0]?.[3] === 'proof';
}

/**
 * The prefix of all rows of a feature, or of those under one name, such as one queue or the indexes of one space.
 *
 * @example
 * const mails = featurePrefix('queue', 'mails');
 * await db.access.setRole('mailer', { read: [mails], write: [mails] });
 */
export function featurePrefix(feature: Feature, name?: string): Prefix {
  if (!features.includes(feature)) throw invalid('feature', `one of ${features.join(', ')}`, feature);
  if (name === undefined) return [featureFamily(feature)];
  if (typeof name !== 'string') throw invalid('name', 'a string', name);
  return [featureFamily(feature, name)];
}
