/**
 * The configuration file as users save it: other encodings, comments and typos. Also its paths, and how it is located.
 */
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { afterAll, describe, expect, it, vi } from 'vitest';
import { ClusterFile } from '../../client/config/cluster-file.ts';
import { findCluster, findClusterFile, projectFolder } from '../../client/config/find.ts';
import { fileBytesMax } from '../../client/config/text.ts';

const root = mkdtempSync(path.join(os.tmpdir(), 'dtp-cluster-config-'));
afterAll(() => rmSync(root, { recursive: true, force: true }));

const clean = '{\n  "cluster": "shöp",\n  "nodes": [\n    { "id": "n1", "url": "ws://127.0.0.1:7101" }\n  ]\n}\n';

function read(content: string | Buffer): ClusterFile {
  const file = path.join(root, 'c.json');
  writeFileSync(file, content);
  return new ClusterFile(file);
}

/** Returns the error message without the folder. */
function fault(content: string | Buffer): string {
  try {
    read(content);
  } catch (error) {
    return (error as Error).message.replaceAll(root + path.sep, '');
  }
  throw new Error('it was accepted');
}

describe('a configuration has the same meaning', () => {
  it.each<[string, string | Buffer]>([
    ['with a byte-order mark', `\ufeff${clean}`],
    ['with Windows line ends', clean.replaceAll('\n', '\r\n')],
    ['with old Mac line ends', clean.replaceAll('\n', '\r')],
    ['with comments', `// ours\n${clean.replace('[', '[ /* "one" */')}`],
    ['with trailing commas', clean.replace(' }', ', }').replace('}\n  ]', '},\n  ],')],
    ['with an address in capitals', clean.replace('ws:', 'WS:')],
    ['with empty lines around it', `\n\n${clean}\n\n`],
  ])('%s', (_how, content) => {
    const file = read(content);
    expect({ cluster: file.cluster, nodes: file.nodes }).toEqual({
      cluster: 'shöp',
      nodes: [{ id: 'n1', url: 'ws://127.0.0.1:7101' }],
    });
  });
});

describe('an unreadable configuration gives a one-line error with the location:', () => {
  it.each<[string, string | Buffer, string | RegExp]>([
    ['Windows-1252', Buffer.from(clean, 'latin1'), 'c.json:2:17: is not valid UTF-8; save the file as UTF-8'],
    ['UTF-16', Buffer.from(`\ufeff${clean}`, 'utf16le'), 'c.json:1:1: is not valid UTF-8; save the file as UTF-8'],
    ['UTF-16 without a mark', Buffer.from(clean, 'utf16le'), 'c.json:1:2: is not valid UTF-8; save the file as UTF-8'],
    [
      'a name written twice',
      clean.replace('"nodes"', '"cluster": "other",\n  "nodes"'),
      'c.json:3:3: cluster: is written twice, first in line 2, column 3; keep one of them',
    ],
    [
      'a name written twice in a node',
      clean.replace('"url"', '"\\u0069d": "n2", "url"'),
      'c.json:4:19: nodes[0].id: is written twice, first in line 4, column 7; keep one of them',
    ],
    ['too many brackets', '['.repeat(200_000), 'c.json:1:1: is nested too deeply'],
    [
      'what no person wrote',
      ' '.repeat(fileBytesMax + 1),
      'c.json: is larger than 1 MiB, too large for a configuration',
    ],
  ])('%s', (_what, content, expected) => expect(fault(content)).toBe(expected));

  it.each([
    ['nothing', '', '1:1'],
    ['a missing comma', clean.replace('",\n', '"\n'), '3:3'],
    ['curly quotes', clean.replace('"shöp"', '“shöp”'), '2:14'],
    ['a bare name', clean.replace('"cluster"', 'cluster'), '2:3'],
    ['a space from a web page', clean.replace('  "cluster"', '\u00a0 "cluster"'), '2:1'],
  ])('%s is a syntax error with a position', (_what, content, place) =>
    expect(fault(content)).toMatch(new RegExp(`^c.json:${place}: is not JSON: Unexpected`)),
  );

  it('a missing file, and a folder', () => {
    expect(() => new ClusterFile(path.join(root, 'none.json'))).toThrow(
      'none.json: there is no such file. dtp init writes one',
    );
    expect(() => new ClusterFile(root)).toThrow(`${root}: can’t be read: it is a folder`);
  });
});

describe('the data directory', () => {
  const directoryOf = (text: string): string => read(`{\n "dataDirectory": ${JSON.stringify(text)} }`).dataDirectory;

  it('is relative to the file, and may start with ~ or a variable', () => {
    vi.stubEnv('DTP_TEST_DATA', path.join(root, 'disk'));
    expect(directoryOf('data')).toBe(path.join(root, 'data'));
    expect(directoryOf('~/shop')).toBe(path.join(os.homedir(), 'shop'));
    expect(directoryOf('${DTP_TEST_DATA}/a')).toBe(path.join(root, 'disk', 'a'));
    expect(directoryOf('$DTP_TEST_DATA/a')).toBe(path.join(root, 'disk', 'a'));
    expect(directoryOf('%DTP_TEST_DATA%/a')).toBe(path.join(root, 'disk', 'a'));
    vi.unstubAllEnvs();
    expect(() => directoryOf('$DTP_TEST_DATA/a')).toThrow(
      'c.json:2:19: dataDirectory: the environment variable DTP_TEST_DATA is not set, or empty',
    );
  });

  it('is taken literally if a folder of that name exists, because it may hold data', () => {
    mkdirSync(path.join(root, '~', 'old'), { recursive: true });
    expect(directoryOf('~/old')).toBe(path.join(root, '~', 'old'));
  });
});

describe('the cluster of a folder', () => {
  const file = (folder: string, name: string, text = clean): string => {
    const full = path.join(root, folder, name);
    mkdirSync(path.dirname(full), { recursive: true });
    writeFileSync(full, text);
    return full;
  };

  it('comes from the nearest configuration in it or a parent, or else is the one that dtp up created', () => {
    const made = file('shop', '.dtp/cluster.config.json');
    const inner = path.join(root, 'shop/src/deep');
    mkdirSync(inner, { recursive: true });
    expect(findClusterFile(inner)).toEqual({ file: made, isLocal: true });
    const given = file('shop', 'cluster.config.json');
    expect(findClusterFile(inner)).toEqual({ file: given, isLocal: false });
    expect(findClusterFile(path.join(root, 'shop'))).toEqual({ file: 'cluster.config.json', isLocal: false });
    file('shop/src', '.dtp/cluster.config.json');
    expect(findClusterFile(inner)?.isLocal).toBe(true);
  });

  it('is not searched for beyond the repository, or in packages', () => {
    file('outer', 'cluster.config.json');
    mkdirSync(path.join(root, 'outer/repository/.git'), { recursive: true });
    expect(findClusterFile(path.join(root, 'outer/repository'))).toBeUndefined();
    file('app', 'package.json', '{}');
    file('app/node_modules/some', 'cluster.config.json');
    const inside = path.join(root, 'app/node_modules/some/dist');
    mkdirSync(inside);
    expect(findClusterFile(inside)).toBeUndefined();
    expect(projectFolder(inside)).toBe(path.join(root, 'app'));
  });

  it('comes from the environment first', () => {
    vi.stubEnv('DTP_NODES', 'ws://a:1, ws://b:2');
    expect(findCluster()).toEqual({ nodes: ['ws://a:1', 'ws://b:2'], cluster: undefined, isLocal: false });
    vi.unstubAllEnvs();
  });
});
