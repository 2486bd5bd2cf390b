/** Loads a module of the application for a command. */
import path from 'node:path';
import { pathToFileURL } from 'node:url';
import { messageOf } from '../wire/message-of.ts';
import { InputError } from './exit-codes.ts';

/** A CommonJS module, or a default export, may hold its values in an object or an array. */
export async function exportsOf(file: string): Promise<unknown[]> {
  const module = (await import(pathToFileURL(path.resolve(file)).href).catch((error: unknown) => {
    throw new InputError(`${file} cannot be loaded: ${messageOf(error)}`);
  })) as Record<string, unknown>;
  return [...new Set([...Object.values(module), ...Object.values(module['default'] ?? {})].flat())];
}
