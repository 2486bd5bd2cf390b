/** Workers of several versions on one queue: older definitions of the workflow, and earlier releases of this package. */
import { decodeValue } from '../../wire/values/values.ts';
import { timeOf, type Envelope } from '../queue/rows/rows.ts';
import { begunSteps, fencedVersion, versionOf, type Message, type Run } from './rows.ts';
import type { Workflow } from './workflow.ts';

/** A run is reported as stuck once it has been due this long without a worker of its version. */
const unattendedMsMax = 30_000;
/** Less than the shortest lease. */
const sameCallMs = 50;

/** Earlier releases read its last number. */
const fenceTag = `-v${fencedVersion}`;
export const leaseTagOf = ({ version }: Workflow): string => `-v${version}${fenceTag}`;
const versionOfLease = (lease: string): number => Number(/-v(\d+)/.exec(lease)?.[1] ?? 0);

/** Undefined if the message does not tell. */
export const versionOfMessage = ({ version, ownVersion }: Message): number | undefined =>
  version === fencedVersion ? ownVersion : version;

/** Undefined if the definition can execute the run. */
export function versionError({ version: known }: Workflow, run: Run): Error | undefined {
  const version = versionOf(run) ?? known;
  if (version <= known) return undefined;
  return new Error(`The run has version ${version}, and this definition has ${known}. Start a newer worker.`);
}

/** A worker takes the job of a newer run only to report that nobody else does. */
export function accepts(definition: Workflow, envelope: Envelope, leases: Iterable<string>, nowMs: number): boolean {
  const message = decodeValue(envelope.body) as Message;
  const version = versionOfMessage(message) ?? 1;
  if (version <= definition.version) return true;
  const dueAt = Math.max(timeOf(envelope.serial), envelope.dueAt ?? envelope.runAt ?? 0);
  if (message.isParked === true || nowMs - dueAt < unattendedMsMax) return false;
  const isFenced = message.version === fencedVersion;
  return [...leases].every((lease) => versionOfLease(lease) < version || (isFenced && !lease.endsWith(fenceTag)));
}

/** A worker of 0.4.0 begins a step without a commit. Only the job's message shows that such a worker was interrupted. */
export const mayHaveHiddenSteps = ({ wasInterrupted, lostLeases = 0, lostTaggedLeases = 0 }: Envelope): boolean =>
  wasInterrupted === true || lostLeases > lostTaggedLeases;

/** The steps that may have begun before this attempt at the run's job, or undefined if any may have. */
export function begunBefore(run: Run, envelope: Envelope): readonly string[] | undefined {
  if (run.waiting === undefined && run.version !== undefined && mayHaveHiddenSteps(envelope)) return undefined;
  // A start by 0.4.0 records no handover. It creates the run and its first job in one call.
  const isUnchanged = run.holder === undefined && run.round === 0 && run.length === 0 && run.parked === undefined;
  const isFirstJob = isUnchanged && Math.abs(timeOf(envelope.serial) - run.startMs) < sameCallMs;
  return begunSteps(run) ?? (isFirstJob || run.version === undefined ? [] : undefined);
}
