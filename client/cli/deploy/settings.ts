/** The flags of `dtp init --for compose` and `kubernetes` that later runs remember. */
import { existsSync, readFileSync } from 'node:fs';
import path from 'node:path';
import { z } from 'zod';
import { memoryFault } from '../../../node/runtime/memory-limit.ts';
import { messageOf } from '../../wire/message-of.ts';
import { InputError } from '../exit-codes.ts';

export const settingsFile = 'deployment.json';

const text = (pattern: RegExp, expected: string): z.ZodString =>
  z.string(`must be ${expected}`).regex(pattern, `must be ${expected}`);
// Kubernetes would read Docker's 512m as half a byte.
const size = text(/^(?=.*[1-9])\d+(\.\d+)?[MGT]i?$/, 'a size such as 512Mi or 20Gi');

const schema = z
  .strictObject({
    image: z.string(),
    port: z.int().positive(),
    processes: z.int().positive(),
    storage: size,
    storageClass: text(/^[a-z0-9]([a-z0-9.-]*[a-z0-9])?$/, 'the name of a storage class'),
    memory: size,
    memoryRequest: size,
    cpus: text(/^(?=.*[1-9])(\d+m|\d+(\.\d{1,3})?)$/, 'a number of cores such as 2 or 0.5'),
    backup: z.union([z.boolean(), text(/^s3:\/\/[^/\s]+(\/.*)?$/, 's3://bucket/prefix, or no value for a volume')]),
    backupStorage: size,
    keepFor: text(/^[1-9]\d*[mhd]$/, 'a duration such as 36h or 7d'),
    /** The nodes that `--scale` has added, until the configuration lists them. */
    joining: z.array(z.strictObject({ id: z.string(), url: z.string() })),
    /** A cluster never accepts the ID of a former member. */
    usedIds: z.array(z.string()),
  })
  .partial();

export type Settings = z.output<typeof schema>;

export const flagOf = (option: string): string => `--${option.replaceAll(/[A-Z]/g, '-$&').toLowerCase()}`;

export function bytesOf(quantity: string): number {
  const power = 'MGT'.indexOf(quantity.replaceAll(/[\d.i]/g, '')) + 2;
  return Math.ceil(Number.parseFloat(quantity) * (quantity.endsWith('i') ? 1_024 : 1_000) ** power);
}

export const coresOf = (cpus: string): number => Number.parseFloat(cpus) / (cpus.endsWith('m') ? 1_000 : 1);

export function settingsIn(options: object): Settings {
  const { data, error } = schema.strip().safeParse(options);
  if (error !== undefined)
    throw new InputError(
      error.issues.map((each) => `${flagOf(String(each.path[0]))} ${each.message}.`).join('\n'),
      'usage',
    );
  const fault = data.memory === undefined ? null : memoryFault(bytesOf(data.memory));
  if (fault !== null) throw new InputError(`--memory: ${fault}`, 'usage');
  return data;
}

/** Null if the file does not exist. */
export function readJson<Content>(file: string, shape: z.ZodType<Content>): Content | null {
  if (!existsSync(file)) return null;
  try {
    return shape.parse(JSON.parse(readFileSync(file, 'utf8').trim()));
  } catch (error) {
    throw new InputError(`${file}: ${error instanceof z.ZodError ? z.prettifyError(error) : messageOf(error)}`);
  }
}

export const readSettings = (folder: string): Settings | null => readJson(path.join(folder, settingsFile), schema);
