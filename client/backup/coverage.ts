/** Finds out whether the continuous backup of another handle or process has a write, or is going to store it. */
import type { Router } from '../connection/routing.ts';
import { DtpError } from '../wire/errors.ts';
import { flushStateOf, type FlushState } from '../wire/messages/backup/backup-records.ts';
import { addNames } from '../wire/messages/fields.ts';
import { Tag } from '../wire/messages/messages.ts';
import type { BackupRecord, BackupStatus } from '../wire/messages/survey.ts';
import { RawCluster } from './cluster.ts';

/** A version that the continuous backup lacks is `pending` while a process writes that backup, and else `unstored`. */
export type Coverage = Exclude<FlushState, 'waiting'> | 'pending' | 'unstored';

interface Answer {
  readonly flush?: FlushState;
  readonly backup?: BackupStatus;
}

/** Their user may not read the status, and waits for a flush instead. Each refusal would add an entry to the audit log. */
const lacksStatus = new WeakSet<Router>();
/** For each request, which `close` waits for. */
const checkMs = 5_000;

/** Only while no handle with the option `backup` has the directory open. */
export async function coverageOf(router: Router, version: number): Promise<Coverage> {
  const answer = await askStatus(router, version);
  const coverage = coverageIn(answer, version);
  if (coverage !== 'unstored' || answer.backup?.records?.some(isOfOtherWriter) !== true) return coverage;
  // Such a backup may be reconnecting, or passing to a standby. If so, it serves a flush.
  await ask(router, { flush: version });
  return coverageIn(await askStatus(router, version), version);
}

function coverageIn({ flush, backup }: Answer, version: number): Coverage {
  const state = flush ?? flushStateOf(backup, version);
  if (state !== 'waiting') return state;
  return backup?.records?.filter(isOfOtherWriter).some(isRunning) === true ? 'pending' : 'unstored';
}

/** The free lock proves that the report of a handle with the option `backup` has outlived that handle. */
const isOfOtherWriter = ({ report }: BackupRecord): boolean => Boolean(report) && report?.isOpen !== true;

const isRunning = ({ report }: BackupRecord): boolean =>
  report?.isWriting === true || (report?.awaitsKey === true && report.isSilent !== true);

async function askStatus(router: Router, version: number): Promise<Answer> {
  try {
    if (!lacksStatus.has(router)) return await ask(router, { backup: true });
  } catch (error) {
    if (!(error instanceof DtpError) || error.code !== 'not-allowed') throw error;
    lacksStatus.add(router);
  }
  return ask(router, { flush: version });
}

async function ask(router: Router, names: { backup: true } | { flush: number }): Promise<Answer> {
  const { calls } = new RawCluster(router, { timeoutMs: checkMs });
  const [, , answer] = await calls.askAny(0, (request) => addNames([Tag.status, request], names), Tag.statusIs);
  return answer as Answer;
}
