/** A runtime for opening a store without running a node. */
import type { Environment } from '../../client/wire/environment.ts';
import { TableDamaged, type Disk } from '../runtime/runtime.ts';
import type { OfflineRuntime } from './offline-store.ts';

const ignore = (): void => {};

export function offlineRuntime(environment: Environment, disk: Disk): OfflineRuntime {
  const fatal = (reason: string): never => {
    throw new TableDamaged(reason);
  };
  const log = { debug: ignore, info: ignore, warn: ignore, error: ignore };
  const listen = (): never => fatal('an offline store does not listen');
  // A store on a failing disk retries for ever. Its timers must not keep the command from ending.
  const { after } = environment.background ?? environment;
  return { ...environment, after, foreground: environment, disk, log, fatal, listen };
}
