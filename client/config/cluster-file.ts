/**
 * Reads `cluster.config.json` and exposes the few settings that clients and commands need. The nodes validate the whole
 * file (node/config.ts).
 */
import { closeSync, existsSync, openSync, readSync } from 'node:fs';
import { homedir } from 'node:os';
import path from 'node:path';
import { isTlsUrl } from '../wire/transport/scheme.ts';
import { cleanAddress } from './address.ts';
import { readDocument } from './document.ts';
import type { Document, Path } from './document.ts';
import { ClusterFileError, dotted, faultLine } from './fault.ts';
import { isEncryptionOptions, sourceExamples, type EncryptionSettings } from './key-source.ts';
import { expandPath } from './paths.ts';
import { fileBytesMax, placeAt } from './text.ts';

export const clusterFileName = 'cluster.config.json';
/** Relative to the file, or to the current directory if there is no file. */
export const dataDirectoryDefault = 'data';

const nodeExample = '{ "id": "n1", "url": "ws://127.0.0.1:7101" }';

export interface ConfiguredTls {
  readonly authority: string;
  readonly minVersion: 'TLSv1.2' | 'TLSv1.3';
  /** True while the cluster is migrating to TLS. */
  readonly allowPlain: boolean;
}

/** Applies to a configuration that has `tls`. */
export const isTlsRequired = (login: unknown, hasTlsUrls: boolean): boolean =>
  login === 'required' || (login !== 'optional' && hasTlsUrls);

export class ClusterFile {
  readonly file: string;
  readonly document: Document;

  /** @throws ClusterFileError if the file can't be read, or is not JSON with comments. */
  constructor(file: string) {
    this.file = file;
    const text = new TextDecoder().decode(readBytes(file));
    const invalid = text.search(/[\0\ufffd]/);
    if (invalid >= 0)
      throw new ClusterFileError(
        faultLine(file, placeAt(text, invalid), '', 'is not valid UTF-8; save the file as UTF-8'),
      );
    const read = readDocument(text);
    if ('faults' in read) {
      const lines = read.faults.map(({ path: at, message, place }) => faultLine(file, place, dotted(at), message));
      throw new ClusterFileError(lines.join('\n'));
    }
    this.document = read.document;
  }

  get cluster(): string | undefined {
    const { cluster } = this.#content;
    return typeof cluster === 'string' ? cluster : undefined;
  }

  /** @throws ClusterFileError if there are no nodes, or one is invalid. */
  get nodes(): readonly { readonly id: string; readonly url: string }[] {
    const { nodes } = this.#content;
    if (!Array.isArray(nodes) || nodes.length === 0)
      throw this.#fault(['nodes'], `must be a list of nodes, as [${nodeExample}]`);
    return nodes.map((node: unknown, index) => {
      const { id, url } = (node ?? {}) as { id?: unknown; url?: unknown };
      if (typeof id !== 'string' || typeof url !== 'string')
        throw this.#fault(['nodes', index], `must be a node, as ${nodeExample}`);
      // Clients may connect through a TLS proxy.
      if (/^wss:\/\/[^/]/i.test(url) && this.#content['tls'] === undefined) return { id, url };
      const address = cleanAddress(url);
      if ('url' in address) return { id, url: address.url };
      throw this.#fault(['nodes', index, 'url'], address.message);
    });
  }

  /** The absolute path, resolved against the file. @throws ClusterFileError if a variable in it is not set. */
  get dataDirectory(): string {
    const { dataDirectory = dataDirectoryDefault } = this.#content;
    const from = path.dirname(this.file);
    const literal = path.resolve(from, String(dataDirectory));
    // A directory with this literal name may already hold data, so it takes precedence over expansion.
    if (existsSync(literal)) return literal;
    const expanded = expandPath(String(dataDirectory), { home: homedir(), variables: process.env });
    if ('message' in expanded) throw this.#fault(['dataDirectory'], expanded.message);
    return path.resolve(from, expanded.path);
  }

  /** Whether any node address is written with wss://. */
  get hasTlsUrls(): boolean {
    const { nodes } = this.#content;
    return Array.isArray(nodes) && nodes.some((node: { url?: unknown } | null) => isTlsUrl(String(node?.url)));
  }

  /** The TLS settings that clients need; undefined without TLS. @throws ClusterFileError */
  get tls(): ConfiguredTls | undefined {
    const { tls, login } = this.#content;
    if (tls === undefined) return undefined;
    const minVersion = (tls as { minVersion?: unknown } | null)?.minVersion === 'TLSv1.2' ? 'TLSv1.2' : 'TLSv1.3';
    return { authority: this.#tlsPath('authority'), minVersion, allowPlain: !isTlsRequired(login, this.hasTlsUrls) };
  }

  /** Like `tls`, plus the certificate and key files of one node. */
  tlsOf(id: string): (ConfiguredTls & { readonly certificate: string; readonly key: string }) | undefined {
    const { tls } = this;
    const own = (name: string): string => this.#tlsPath(name).replaceAll('{id}', id);
    return tls && { ...tls, certificate: own('certificate'), key: own('key') };
  }

  /** Undefined without encryption. @throws ClusterFileError */
  get encryption(): EncryptionSettings | undefined {
    const { encryption } = this.#content;
    if (encryption === undefined) return undefined;
    if (isEncryptionOptions(encryption)) return { ...encryption, directory: path.resolve(path.dirname(this.file)) };
    throw this.#fault(['encryption'], `must have "key", and may have "former". Each is ${sourceExamples}`);
  }

  #tlsPath(name: string): string {
    const written = (this.#content['tls'] as Record<string, unknown> | null)?.[name];
    if (typeof written !== 'string') throw this.#fault(['tls', name], 'must be the path of a PEM file');
    const expanded = expandPath(written, { home: homedir(), variables: process.env });
    if ('message' in expanded) throw this.#fault(['tls', name], expanded.message);
    return path.resolve(path.dirname(this.file), expanded.path);
  }

  get #content(): Record<string, unknown> {
    return (this.document.content ?? {}) as Record<string, unknown>;
  }

  #fault(at: Path, message: string): ClusterFileError {
    return new ClusterFileError(faultLine(this.file, this.document.placeOf(at), dotted(at), message));
  }
}

function readBytes(file: string): Uint8Array {
  try {
    const handle = openSync(file, 'r');
    try {
      const bytes = new Uint8Array(fileBytesMax + 1);
      let length = 0;
      // A pipe, as in `--config <(...)`, may return short reads.
      for (let read = -1; read !== 0 && length < bytes.length; length += read) {
        read = readSync(handle, bytes, length, bytes.length - length, null);
      }
      if (length <= fileBytesMax) return bytes.subarray(0, length);
    } finally {
      closeSync(handle);
    }
  } catch (error) {
    const { code, message } = error as NodeJS.ErrnoException;
    if (code === 'ENOENT') {
      throw new ClusterFileError(
        `${file}: there is no such file. dtp init writes one; dtp up needs none to start a cluster here.`,
      );
    }
    throw new ClusterFileError(`${file}: can’t be read: ${code === 'EISDIR' ? 'it is a folder' : message}`);
  }
  throw new ClusterFileError(
    `${file}: is larger than ${fileBytesMax / 1_024 / 1_024} MiB, too large for a configuration`,
  );
}
