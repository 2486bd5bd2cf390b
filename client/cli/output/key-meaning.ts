/** Names the internal rows of queues, sagas, workflows, indexes and participants by what they are for. */
import { tenantMark } from '../../formats/tenant-keys.ts';
import type { Key } from '../../index.ts';
import { featureMark } from '../../wire/placement/feature-range.ts';
import { formatKey } from '../data/keys.ts';
import { escapeControls } from '../../text/escape-controls.ts';

/** By the kind of row. The rest of the key follows the words. */
const meanings = new Map([
  ['m l', 'job at'],
  ['m chained', 'job behind ordering key'],
  ['chain', 'ordering key'],
  ['head', 'claims of priority and lane'],
  ['id', 'job id'],
  ['dead', 'dead letter'],
  ['held', 'hold of a dead letter on ordering key'],
  ['hold', 'wait for branch'],
  ['state', 'state of'],
  ['result', 'result of'],
  ['control lease', 'lease of worker'],
  ['control usage', 'use of the limit'],
  ['control relay', 'active relay'],
  ['control cancelled', 'cancellation of the job at'],
]);

/** An application's key is shown as it is. */
export function describeKey(key: Key): string {
  const [family, ...rest] = typeof key === 'string' ? [key] : key;
  if (Array.isArray(family) && rest[0] instanceof Uint8Array && Buffer.compare(rest[0], tenantMark) === 0) {
    const [space, index, ...value] = rest.filter((part) => !(part instanceof Uint8Array)).map(String);
    const meaning = space === undefined ? 'erasure mark' : `entry of ${space} by ${index} for ${value.join(' ')}`;
    return `tenant ${formatKey(family)}: ${escapeControls(meaning)}`;
  }
  if (!Array.isArray(family) || family[0] !== featureMark) return formatKey(key);
  const [, feature, name, kind = '', ...more] = family.map(String);
  const parts = rest.map(String);
  const say = (...words: string[]): string => escapeControls(`${feature} ${name}: ${words.join(' ')}`);
  if (feature === 'index')
    return kind === '' ? say('state of', ...parts) : say(`entry of ${kind} for`, ...more, ...parts);
  if (feature === 'participant') return say(kind === '' ? 'branch' : `${kind} branch`, ...parts);
  if (kind === 'control') return say(meanings.get(`control ${parts[0]}`) ?? parts[0] ?? kind, ...parts.slice(1));
  const meaning = meanings.get(kind === 'm' ? `m ${more[0]}` : kind);
  return meaning === undefined ? say(kind, ...more, ...parts) : say(meaning, ...parts);
}
