/** `open`: one call for a database in a directory, in memory, or in a cluster. */
import { checkSafeguards } from '../admin/safeguards.ts';
import type { OpenBackupOptions } from '../backup/api-types.ts';
import { backupApi, openWithBackup } from '../backup/calls.ts';
import { encryptionOption } from '../config/key-source.ts';
import { environmentOf, withNodes } from '../connection/connect-defaults.ts';
import { Router } from '../connection/routing.ts';
import { Database } from '../database.ts';
import { placeHere } from '../failure.ts';
import { connectOptionNames, flagOf, invalid, refuseUnknown, settingsOf, type ConnectOptions } from '../options.ts';
import {
  embeddedUrl,
  isEmbeddedUrl,
  type AttachOptions,
  type Attachment,
  type Engine,
  type LogEvent,
} from '../wire/embedded.ts';
import type { EncryptionOptions } from '../formats/encryption/options.ts';
import type { Environment } from '../wire/environment.ts';
import { DtpError } from '../wire/errors.ts';
import { skippingClock } from '../wire/real-clock.ts';
import { auditSettingsOf, type AuditOption } from './audit-option.ts';
import { loadEngine } from './engine.ts';
import { awaitsRestore, memoryLocation, parseLocation } from './location.ts';
import { addressSpaceOf, historyOf, type HistoryOption } from './size-options.ts';

export interface OpenOptions extends Omit<ConnectOptions, 'nodes'> {
  /** Whether to create the database if the directory has none; by default true. */
  create?: boolean | undefined;
  /** Whether a mostly free table file is compacted while this process runs the node; by default true. */
  autoCompact?: boolean | undefined;
  /** Turns the audit log on or off. A directory keeps the setting. With addresses, `open` rejects if the nodes record less. */
  audit?: AuditOption | boolean | undefined;
  /** Encrypts the directory, also an existing one. Every process needs the key. With addresses, `open` rejects unless the nodes encrypt. */
  encryption?: EncryptionOptions | undefined;
  /** How long and how many old versions are kept. A directory keeps the setting. */
  history?: HistoryOption | undefined;
  /** The address space that the table maps at first while this process runs the node; by default up to 64 GiB. */
  addressSpaceBytes?: number | undefined;
  /** Refuses all writes with `not-allowed`. A directory stays unchanged, and may be on a read-only or full disk. */
  readOnly?: boolean | undefined;
  /** Restores this series if the database is empty, and then stores every change in it. */
  backup?: OpenBackupOptions | undefined;
  /** Receives the log of the node while it runs in this process. By default nothing is logged. */
  onLog?: ((event: LogEvent) => void) | undefined;
}

const optionNames = {
  ...Object.fromEntries(Object.entries(connectOptionNames).filter(([name]) => name !== 'nodes')),
  create: true,
  autoCompact: true,
  encryption: true,
  audit: true,
  history: true,
  addressSpaceBytes: true,
  readOnly: true,
  backup: true,
  onLog: true,
};

/**
 * Opens a database. The location is one of:
 *
 * - a directory, which is created if necessary. The first process to open it runs the node, and other processes use that node;
 * - `':memory:'`, a new, empty database that is discarded by `close`;
 * - addresses of nodes, as `'ws://a:7101,ws://b:7101'` or an array. This is the same as `connect`.
 *
 * @throws (rejects with) DtpError: `invalid-argument` for an unusable location, option or key; `disk-full`; `disk-failed` for a
 * read-only, failing or damaged disk; `unreachable` if the process that holds the directory does not respond; and as `connect` does.
 *
 * @example
 * const db = await open(process.env.DATABASE ?? './data');
 */
export async function open(location: string | URL | readonly string[], options: OpenOptions = {}): Promise<Database> {
  try {
    const parsed = parseLocation(location);
    refuseUnknown(options, optionNames, 'the options of open');
    const { create, autoCompact, audit, encryption, history, addressSpaceBytes, readOnly, backup, onLog, ...others } =
      options;
    if (onLog !== undefined && typeof onLog !== 'function') throw invalid('onLog', 'a function', onLog);
    const checked = {
      create: flagOf('create', create ?? readOnly !== true),
      autoCompact: flagOf('autoCompact', autoCompact ?? true),
      audit: auditSettingsOf(audit),
      encryption: encryptionOption(encryption),
      history: historyOf(history),
      addressSpaceBytes: addressSpaceOf(addressSpaceBytes),
      readOnly: flagOf('readOnly', readOnly ?? false),
      onLog,
    };
    if (checked.readOnly && checked.create) throw invalid('create', 'false with readOnly', create);
    if (backup !== undefined) {
      if (checked.readOnly) throw invalid('readOnly', 'false with backup', readOnly);
      (await backupApi()).checkStartUp(backup);
    }
    if (typeof parsed === 'string') return await openEmbedded({ ...checked, location: parsed }, others, { backup });
    const complete = await withNodes({ ...others, nodes: parsed });
    const settings = { ...settingsOf(complete), readOnly: checked.readOnly, encryption: checked.encryption };
    const safeguards = { encrypts: checked.encryption !== undefined, audit: checked.audit };
    return await databaseOf(backup, async (isFirst) => {
      const router = await Router.open(settings, environmentOf(complete));
      return isFirst ? closedOnFailure(router, checkSafeguards(router, safeguards)) : router;
    });
  } catch (error) {
    placeHere(error, open);
    throw error;
  }
}

async function openEmbedded(
  where: Omit<AttachOptions, 'timeoutMs'>,
  options: ConnectOptions,
  { copy, backup }: { copy?: Engine | undefined; backup?: OpenBackupOptions | undefined },
): Promise<Database> {
  const isMemory = where.location === memoryLocation;
  const given = { ...options, nodes: [embeddedUrl] };
  // Credentials in the environment are meant for a cluster, which a directory may become.
  const complete = isMemory ? given : await withNodes(given);
  const settings = { ...settingsOf(complete), readOnly: where.readOnly === true };
  const environment = environmentOf(complete);
  const engine = copy ?? loadEngine<Engine>(isMemory ? 'memory' : 'directory');
  if (!isMemory && backup !== undefined && where.create)
    await (await backupApi()).prepareNewDirectory(where.location, backup, where.encryption);
  const embedded = await engine.attach({
    ...where,
    isProtected: backup !== undefined,
    timeoutMs: settings.connectTimeoutMs,
  });
  const clone = isMemory ? (): Promise<Database> => openEmbedded(where, options, { copy: embedded.copies }) : undefined;
  const dataDirectory = isMemory || settings.readOnly ? undefined : where.location;
  try {
    return await databaseOf(backup, (isFirst) =>
      Router.open(
        {
          ...settings,
          embedded: isFirst ? embedded : borrowed(embedded),
          clone,
          dataDirectory,
          encryption: where.encryption,
        },
        dialingThrough(embedded, environment),
      ).then(obeyingAwaitedRestore),
    );
  } catch (error) {
    await embedded.detach();
    const hasLogin = (complete.token ?? complete.user) !== undefined;
    if (!(error instanceof DtpError) || error.code !== 'login-failed' || !hasLogin) throw error;
    const advice = 'If the login is meant for a cluster, open this database without it: unset DTP_TOKEN and DTP_USER.';
    throw new DtpError(error.code, error.message, { ...error.details, advice }, { cause: error });
  }
}

async function obeyingAwaitedRestore(router: Router): Promise<Router> {
  const { dataDirectory } = router.settings;
  if (dataDirectory === undefined || !awaitsRestore(dataDirectory)) return router;
  return closedOnFailure(
    router,
    backupApi().then((api) => api.obeyAwaitedRestore(router, dataDirectory)),
  );
}

async function closedOnFailure(router: Router, step: Promise<void>): Promise<Router> {
  try {
    await step;
    return router;
  } catch (error) {
    await router.close();
    throw error;
  }
}

async function databaseOf(
  backup: OpenBackupOptions | undefined,
  openRouter: (isFirst: boolean) => Promise<Router>,
): Promise<Database> {
  return new Database(await (backup === undefined ? openRouter(true) : openWithBackup(backup, openRouter)));
}

/** For a second router, whose end leaves the node running. */
const borrowed = (embedded: Attachment): Attachment => ({
  dial: () => embedded.dial(),
  get failure() {
    return embedded.failure;
  },
  leave: () => false,
  detach: () => Promise.resolve(),
});

/** Other addresses are dialed as usual, because the directory may become one node of a cluster. */
function dialingThrough(embedded: Attachment, environment: Environment): Environment {
  const { background } = environment;
  return {
    ...environment,
    ...(embedded.time && { clock: skippingClock(environment.clock, embedded.time) }),
    dial: (url) => (isEmbeddedUrl(url) ? embedded.dial() : environment.dial(url)),
    ...(background && { background: dialingThrough(embedded, background) }),
  };
}
