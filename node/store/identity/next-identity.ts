/**
 * Which incarnation of the node begins when a store is opened.
 *
 * A disk that lost data which the node had acknowledged begins anew, under another name. Its data rows stay: each is a version that was
 * committed, if perhaps not the newest. Its records of transactions go, for some are missing. What it knows of the other nodes'
 * incarnations stays, for what was true of them is true. All of that is one write, so a crash leaves either disk, whole.
 */
import { invariant } from '../../invariant.ts';
import type { Disk, Put, Table } from '../../runtime/runtime.ts';
import { firstFormat } from './directory-format.ts';
import {
  labelPut, incarnationPut, journalPut, newStoreId, rebornPut, removalOf, rewrittenPut, unfoundedPut, type Facts, type StoreLabel,
} from '../meta.ts';
import { ownerBounds, suffixOfOwnerKey } from '../rows.ts';
import { replaceNode, StoreError } from '../store-error.ts';
import { segmentBehind, surveyJournal, type Survey } from '../journal/survey.ts';

/**
 * What the owner of the journal persists of transactions, and its memory horizon ('fences'): from where on it remembers those of others.
 */
const forgotten = ['life/', 'chunk/', 'expired/', 'fences'];

export function isForgotten(suffix: string): boolean {
  return forgotten.some((prefix) => suffix.startsWith(prefix));
}

export interface OpenedIdentity {
  /** 32 hex digits, made with the store. */
  readonly storeId: string;
  /** Counts the store's starts, from a number drawn with the store; durable before the store is ready. */
  readonly incarnation: number;
  /** The incarnation in which the disk began after data was lost; 0 if it has all of it. */
  readonly rebornAt: number;
  /** Drawn for this incarnation; never 0. */
  readonly nonce: number;
  /** How far the journal had come, as a number that grows with it. */
  readonly openedAt: number;
  /** Why the disk lacks data, in the incarnation that begins after the loss. */
  readonly dataLost?: string;
}

export function nextIdentity(facts: Facts | null, randomUint32: () => number, openedAt: number): OpenedIdentity {
  // A transaction is named by its coordinator's incarnation. An empty disk may be in the place of one that was lost, so it must not count
  // from where that one began.
  if (facts === null) {
    return { storeId: newStoreId(randomUint32), incarnation: 1 + randomUint32(), rebornAt: 0, nonce: randomUint32() || 1, openedAt };
  }
  if (facts.lost === null) {
    const { storeId, rebornAt } = facts;
    return { storeId, incarnation: facts.incarnation + 1, rebornAt, nonce: randomUint32() || 1, openedAt };
  }
  // Above all that is known of, and so far that the same image of a disk, put back twice, does not begin the same incarnation twice.
  const known = Math.max(facts.incarnation, facts.lost.above);
  const incarnation = known + 1 + randomUint32();
  invariant(incarnation > known, 'the new incarnation is not above all that are known');
  const dataLost = facts.lost.why;
  return { storeId: newStoreId(randomUint32), incarnation, rebornAt: incarnation, nonce: randomUint32() || 1, openedAt, dataLost };
}

/** What is left of the journal, and counts: nothing where data was lost, whatever there is. */
export function surveyFor(disk: Disk, facts: Facts | null): Survey {
  const hasLostData = facts !== null && facts.lost !== null;
  const first = hasLostData ? segmentBehind(disk) : (facts?.journal.first ?? 1);
  const survey = surveyJournal(disk, first, hasLostData ? { sequence: first, offset: 0 } : (facts?.journal ?? { sequence: 1, offset: 0 }));
  if (facts === null && survey.segments.length > 0) {
    throw new StoreError('corrupt-table', `the data directory has a journal, but its table is missing or empty. ${replaceNode}`);
  }
  // In 0.3.0 only checkpoints record the position of the journal. But every store writes to its journal before its bootstrap ends.
  if (facts?.journal.first === 1 && !hasLostData && !facts.isBootstrapping && facts.rebornAt === 0 && survey.segments.length === 0) {
    throw new StoreError('corrupt-journal', `the files of the journal are missing or empty. ${replaceNode}`);
  }
  return survey;
}

/** What must be on the disk before the new incarnation begins. */
export function openingPuts(table: Table, label: StoreLabel, identity: OpenedIdentity, facts: Facts | null, survey: Survey): Put[] {
  const { segments, next, end } = survey;
  if (facts !== null && facts.lost !== null) return putsAfterLoss(table, label, identity, facts, next);
  const puts = [incarnationPut(identity.incarnation), journalPut({ first: segments[0]?.sequence ?? next, ...end })];
  return facts === null ? [labelPut(label, identity.storeId, firstFormat), unfoundedPut(), ...puts] : puts;
}

function putsAfterLoss(
  table: Table, label: StoreLabel, { storeId, incarnation }: OpenedIdentity, { format, lost }: Facts, firstSegment: number,
): Put[] {
  const puts: Put[] = [];
  for (const { key } of table.range(...ownerBounds)) if (isForgotten(suffixOfOwnerKey(key))) puts.push([key, null]);
  return [
    ...puts, labelPut(label, storeId, format), incarnationPut(incarnation), rebornPut(incarnation),
    journalPut({ first: firstSegment, sequence: firstSegment, offset: 0 }), removalOf('lost'), removalOf('unfounded'),
    ...(lost?.isFinal === true ? [rewrittenPut()] : []),
  ];
}
