/** `dtp certs`: creates a certificate authority (CA) and the certificates of nodes and users. It does not contact the cluster. */
import { existsSync, statSync } from 'node:fs';
import path from 'node:path';
import { Option, type Command } from 'commander';
import { ClusterFile, clusterFileName } from '../../config/cluster-file.ts';
import { findClusterFile } from '../../config/find.ts';
import { changedViewIn, stayingIn } from '../../config/known-members.ts';
import { limits } from '../../index.ts';
import { isAccessName, nameRule } from '../../wire/auth/access-record.ts';
import type { Subject } from '../../wire/transport/channel.ts';
import { dayMs, isIssuedBy, warningDays, withIssuers } from '../../wire/tls/certificate.ts';
import { keyFileBeside } from '../../wire/tls/pem.ts';
import type { CertificateFolder, Entry } from './certificate-folder.ts';
import { exitCodes, exitCodesHelp, InputError } from '../exit-codes.ts';
import { table, type Terminal } from '../output/terminal.ts';

interface Options {
  readonly config?: string;
  readonly directory?: string;
  readonly authorityKey?: string;
  readonly days: number;
  readonly json?: boolean;
  readonly host?: readonly string[];
  readonly new?: boolean;
  readonly retire?: boolean;
}

interface Job {
  readonly file: ClusterFile;
  readonly cluster: string;
  readonly folder: CertificateFolder;
  readonly options: Options;
  readonly names: readonly string[];
}

interface Result {
  readonly entries: readonly Entry[];
  readonly advice: readonly string[];
}

const description =
  'Create the missing TLS files: a certificate authority (CA), a certificate for each node, and one for the first administrator. ' +
  'Existing files are not changed.';

const daysMax = 3_653;

function daysIn(text: string): number {
  if (/^[1-9]\d*$/.test(text) && Number(text) <= daysMax) return Number(text);
  throw new InputError(`--days takes a whole number from 1 to ${daysMax}, not ${text}`, 'usage');
}

function hostsIn(text: string): string[] {
  const hosts = text.split(',').map((host) => host.trim().replace(/^\[|\]$/g, ''));
  if (hosts.every((host) => /^[\w*.-]+$/.test(host) || URL.canParse(`ws://[${host}]`))) return hosts;
  throw new InputError(`--host takes host names and IP addresses, without scheme or port, not ${text}`, 'usage');
}

export function registerCerts(program: Command, terminal: Terminal, finish: (code: number) => void): void {
  const action =
    (work: (job: Job) => Result | Promise<Result>) =>
    async (...args: unknown[]): Promise<void> => {
      const command = args.at(-1) as Command;
      const job = await jobOf(command.optsWithGlobals<Options>(), command.args);
      const allValid = show(job, await work(job), terminal);
      finish(allValid || work !== list ? exitCodes.done : exitCodes.absent);
    };
  const certs = program
    .command('certs')
    .summary('create and renew TLS certificates')
    .description(description)
    .option('--config <file>', `the cluster’s configuration (default: ${clusterFileName} here or in a folder above)`)
    .option(
      '--directory <folder>',
      'the certificate directory (default: that of tls.authority, or certs beside the configuration)',
    )
    .option('--authority-key <file>', 'the CA’s private key (default: authority.key in the certificate directory)')
    .option('--days <number>', 'validity period of node and user certificates', daysIn, 365)
    .option('--json', 'print results and errors as JSON')
    .configureHelp({ showGlobalOptions: true })
    .addHelpText('after', exitCodesHelp('certs', { isLocal: true }))
    .action(action(createMissing));
  certs
    .command('node <ids...>')
    .description('issue certificates for these nodes, including nodes that have not joined yet')
    .option('--host <names>', 'additional host names and IP addresses, for third-party clients such as curl', hostsIn)
    .action(action(forNodes));
  certs
    .command('user <names...>')
    .description('issue certificates for these users')
    .option('--host <names>', 'host names and IP addresses, for a certificate that dtp gateway serves', hostsIn)
    .action(action(forUsers));
  certs.command('renew').description('reissue all node and user certificates with new keys').action(action(renew));
  certs.command('list').description('list the certificates and their expiry dates').action(action(list));
  certs
    .command('authority')
    .description('replace the CA in two steps')
    .option('--new', 'add a new CA, which signs all future certificates')
    .addOption(new Option('--retire', 'stop trusting the previous CAs').conflicts('new'))
    .action(action(replaceAuthority));
}

async function jobOf(options: Options, names: readonly string[]): Promise<Job> {
  const found = options.config === undefined ? findClusterFile() : { file: options.config, isLocal: false };
  if (found?.isLocal !== false)
    throw new InputError(`TLS needs a ${clusterFileName}. Create one with dtp init, or specify one with --config.`);
  const file = new ClusterFile(found.file);
  const { cluster, tls } = file;
  if (cluster === undefined || !isId(cluster))
    throw new InputError(`${file.file}: "cluster" must be letters, digits and hyphens.`);
  const configured = tls === undefined ? path.resolve(path.dirname(file.file), 'certs') : path.dirname(tls.authority);
  const relative = path.relative('', configured) || '.';
  const directory = options.directory ?? (relative.startsWith('..') ? configured : relative);
  // Loaded on demand: the X.509 library takes longer to load than most commands take to run.
  const { CertificateFolder } = await import('./certificate-folder.ts');
  const isConfigured = tls !== undefined && path.resolve(directory) === configured;
  const folder = new CertificateFolder(directory, {
    authorityKeyFile: options.authorityKey,
    configuredAuthority: isConfigured ? tls.authority : undefined,
    nodeFiles: isConfigured ? membersOf({ file, cluster }).flatMap(({ id }) => file.tlsOf(id) ?? []) : [],
  });
  return { file, cluster, folder, options, names };
}

const isId = (text: string): boolean => /^[a-z0-9][a-z0-9-]*$/i.test(text) && text.length <= limits.nameLengthMax;

function membersOf({
  file,
  cluster,
}: Pick<Job, 'file' | 'cluster'>): readonly { readonly id: string; readonly url: string }[] {
  const view = changedViewIn(file.dataDirectory, cluster);
  return [...file.nodes, ...(view === null ? [] : stayingIn(view))];
}

async function issueAll(job: Job, subjects: readonly Subject[]): Promise<Entry[]> {
  const entries: Entry[] = [];
  for (const subject of subjects) {
    const urls = subject.kind === 'node' ? membersOf(job).filter(({ id }) => id === subject.name) : [];
    const hosts = [...urls.flatMap(({ url }) => hostsIn(new URL(url).hostname)), ...(job.options.host ?? [])];
    entries.push(await job.folder.issue(subject, hosts, job.options.days));
  }
  return entries;
}

async function createMissing(job: Job): Promise<Result> {
  const { file, cluster, folder } = job;
  const nodes = [...new Set(membersOf(job).map(({ id }) => id))].map((name): Subject => ({
    cluster,
    kind: 'node',
    name,
  }));
  const administrator: Subject = { cluster, kind: 'user', name: 'administrator' };
  const authorities = folder.authorities.length === 0 ? [await folder.addAuthority(cluster)] : [];
  const made = await issueAll(
    job,
    [...nodes, administrator].filter((subject) => !existsSync(folder.fileOf(subject))),
  );
  if (made.length === 0)
    return { ...list(job), advice: ['Nothing is missing. To reissue the certificates: dtp certs renew'] };
  const at = path.relative(path.dirname(file.file), folder.directory).replaceAll(path.sep, '/') || '.';
  const settings = [
    `Add to ${file.file} ("optional" first if the cluster is running, then dtp restart --rolling):`,
    `  "tls": { "certificate": "${at}/{id}.pem", "key": "${at}/{id}.key", "authority": "${at}/authority.pem" },`,
    '  "login": "required",',
  ];
  const advice = [
    ...(file.tls === undefined ? settings : []),
    'Each node needs its own .pem and .key, and authority.pem.',
    `Keep ${folder.authorityKeyFile} off the nodes: it can issue a certificate for any node or user.`,
    `To act as the administrator: export DTP_TLS_CERTIFICATE=${folder.fileOf(administrator)}`,
  ];
  return { entries: [...authorities, ...made], advice };
}

const deployAdvice =
  'Copy each .pem and its .key to the node or user. Nodes load new files within 10 seconds, clients on their next connection.';

/** A renewal keeps the mode of a key file, even an unsafe one. */
function keyModeWarnings(entries: readonly Entry[]): string[] {
  if (process.platform === 'win32') return [];
  return entries
    .flatMap(({ file, subject }) => (subject === null ? [] : [keyFileBeside(file)]))
    .filter((key) => ((statSync(key, { throwIfNoEntry: false })?.mode ?? 0) & 0o004) !== 0)
    .map((key) => `Warning: all users of this machine can read ${key}. To restrict it: chmod o-r ${key}`);
}

async function forNodes(job: Job): Promise<Result> {
  const invalid = job.names.find((name) => !isId(name));
  if (invalid !== undefined)
    throw new InputError(
      `Invalid node ID "${invalid}": use letters, digits and hyphens, and do not start with a hyphen.`,
      'usage',
    );
  return {
    entries: await issueAll(
      job,
      job.names.map((name) => ({ cluster: job.cluster, kind: 'node', name })),
    ),
    advice: [deployAdvice],
  };
}

async function forUsers(job: Job): Promise<Result> {
  const names = job.names.map((name) => name.normalize());
  const invalid = names.find((name) => !isAccessName(name));
  if (invalid !== undefined)
    throw new InputError(`Invalid user name ${JSON.stringify(invalid)}: expected ${nameRule}.`, 'usage');
  const entries = await issueAll(
    job,
    names.map((name) => ({ cluster: job.cluster, kind: 'user', name })),
  );
  return {
    entries,
    advice: ['A user needs the .pem, the .key and authority.pem, and must exist in the cluster (dtp user add).'],
  };
}

async function renew(job: Job): Promise<Result> {
  const subjects = list(job).entries.flatMap(({ file, subject }) =>
    subject && file === job.folder.fileOf(subject) ? [subject] : [],
  );
  const { directory, externalLeaves } = job.folder;
  const skipped = externalLeaves.map(({ file }) => `Not renewed: ${file}. Renew it with the tool that issued it.`);
  if (subjects.length === 0) {
    const none = `${directory} has no certificates named <node>.pem or user.<name>.pem.`;
    throw new InputError([none, ...skipped].join('\n'));
  }
  return { entries: await issueAll(job, subjects), advice: [...skipped, deployAdvice] };
}

function list({ folder }: Job): Result {
  const entries = [...folder.authorities, ...folder.leaves, ...folder.externalLeaves];
  if (entries.length === 0)
    throw new InputError(`There are no certificates in ${folder.directory}. To create them: dtp certs`);
  return { entries, advice: [] };
}

async function replaceAuthority({ cluster, folder, options }: Job): Promise<Result> {
  if (options.new === true) await folder.addAuthority(cluster);
  else if (options.retire === true) folder.retireAuthorities();
  else throw new InputError('Specify --new to add a CA, or --retire to remove the previous CAs.', 'usage');
  const next =
    options.new === true
      ? 'dtp certs renew'
      : 'dtp restart --rolling, which closes the sessions opened with old certificates';
  const advice = [`Copy ${folder.authorityFile} to all nodes and clients, and wait 10 seconds. Then: ${next}`];
  return { entries: folder.authorities, advice };
}

function stateOf({ certificate, bundle }: Entry, authorities: readonly Entry[]): string {
  const leftMs = Date.parse(certificate.validTo) - Date.now();
  const chain = withIssuers(certificate, bundle);
  if (!authorities.some((authority) => chain.some((each) => isIssuedBy(each, authority.certificate)))) return 'foreign';
  if (Date.parse(certificate.validFrom) > Date.now()) return 'not yet valid';
  return leftMs <= 0 ? 'expired' : leftMs <= warningDays * dayMs ? 'ends soon' : 'valid';
}

/** Prints the result. Returns whether all certificates are valid beyond the warning period. */
function show({ folder: { authorities }, options }: Job, { entries, advice }: Result, terminal: Terminal): boolean {
  const certificates = entries.map((entry) => {
    const { kind, name } = entry.subject ?? {
      kind: 'authority',
      name: entry.certificate.subject.replace(/^.*CN=(dtp authority )?/s, ''),
    };
    return {
      file: entry.file,
      kind,
      name,
      endsAt: new Date(entry.certificate.validTo).toISOString(),
      state: stateOf(entry, authorities),
    };
  });
  const rows = certificates.map(({ file, kind, name, endsAt, state }) => [
    file,
    `${kind} ${name}`,
    endsAt.slice(0, 10),
    state,
  ]);
  const notes = [...advice, ...keyModeWarnings(entries)];
  const lines = [
    ...table(['file', 'subject', 'expires', 'state'], rows, terminal),
    ...(notes.length > 0 ? ['', ...notes] : []),
  ];
  terminal.out(options.json === true ? JSON.stringify({ certificates }) : lines.join('\n'));
  return certificates.every(({ state }) => state === 'valid');
}
