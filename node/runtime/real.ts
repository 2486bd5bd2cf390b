/** The real runtime of a node: the system's clock and timers, WebSockets, a data directory, and a log. */
import type { Cipher } from '../../client/formats/encryption/cipher.ts';
import type { Environment } from '../../client/wire/environment.ts';
import { RescueNote } from '../../client/config/rescue-note.ts';
import { realEnvironment } from '../../client/wire/real-environment.ts';
import { busyShareMeter } from './busy-share.ts';
import { endProcess } from './ending.ts';
import { nodeExitCodes, type NodeEnding } from './exit-codes.ts';
import type { NodeDashboard } from './port/dashboard.ts';
import type { Guard } from './port/guarded-port.ts';
import { listen } from './port/listener.ts';
import type { ListenAddress } from './port/listen-address.ts';
import type { NodeLog } from './log.ts';
import { connectionsMax } from './machine.ts';
import { processUsage } from './process-usage.ts';
import { sharedLookup } from './port/shared-lookup.ts';
import { RealDisk } from './real-disk.ts';
import { restartCheck } from './restart-check.ts';
import type { Listener, NodeEncryption, Runtime } from './runtime.ts';

export interface RealRuntimeOptions {
  /** The node's data directory, made if need be. Whoever calls holds its lock. */
  directory: string;
  log: NodeLog;
  /** Where to listen if not at the address that others dial, as in a container or behind a forwarded port. */
  listenAt?: ListenAddress | undefined;
  guard?: Guard | undefined;
  dashboard?: NodeDashboard | undefined;
  encryption?: (NodeEncryption & { readonly tableCipher: Cipher }) | undefined;
  refill?: Runtime['refill'];
  /** May replace the kind and the message of a fatal exit. */
  onFatal?: (details: object, exit: readonly [NodeEnding, string]) => readonly [NodeEnding, string];
}

/** In which a node dials with its certificate, if it has one. */
export function environmentOf(guard: Guard | undefined): Environment {
  const { credentials, allowPlain = false } = guard ?? {};
  return realEnvironment(credentials ? { context: () => credentials.context, allowPlain } : undefined, sharedLookup);
}

/** Throws what the file system throws if the directory can't be had. */
export function realRuntime({ directory, log, listenAt, guard, dashboard, encryption, refill, onFatal }: RealRuntimeOptions): Runtime {
  const listeners = new Set<Listener>();
  const restartProblem = listenAt && restartCheck(listenAt.port, directory);
  return {
    ...environmentOf(guard),
    disk: new RealDisk(directory, undefined, encryption?.tableCipher),
    encryption,
    refill,
    log,
    connectionsMax: connectionsMax(),
    rescue: new RescueNote(directory),
    busyShare: busyShareMeter(),
    processUsage,
    listen(url, onConnection, done, port) {
      const listener = listen(listenAt ?? url, log, onConnection, done, port, guard, dashboard);
      listeners.add(listener);
      return listener;
    },
    portStatus: () => [...listeners].at(-1)?.status?.(),
    checkRestart: restartProblem && ((done) => void restartProblem().then(done)),
    fatal(reason, details = {}) {
      const isDamage = String(details['code']).startsWith('corrupt-') || details['code'] === 'displaced';
      const exit = [isDamage ? 'disk' : details['code'] === 'restart' ? 'restart' : 'fatal', reason] as const;
      const [ending, message] = onFatal?.(details, exit) ?? exit;
      log.fatal({ ...details, ...(isDamage && { directory }) }, message);
      // No system can end a process of which a thread waits for a disk: then nobody shall at least be kept waiting by its address.
      for (const listener of listeners) listener.close();
      endProcess(nodeExitCodes[ending]);
    },
  };
}
