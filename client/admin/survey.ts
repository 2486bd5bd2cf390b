/** Asks one node for its survey of queues, sagas, participants and the ledger. */
import type { Router } from '../connection/routing.ts';
import { DtpError } from '../wire/errors.ts';
import { addNames, fieldsOf } from '../wire/messages/fields.ts';
import { Tag, type Message, type StatusIs } from '../wire/messages/messages.ts';
import { emptySurvey, type Survey } from '../wire/messages/survey.ts';
import { NodeCall } from './node-call.ts';
import type { NodeStatus } from './status.ts';

const timeoutMs = 5_000;
const levelOfSurveys = 4;

/** Null if no node that answers can make one. The first one is asked, because it continues its long counts. */
export async function surveyOf(router: Router, nodes: readonly NodeStatus[]): Promise<Survey | null> {
  const node = nodes.find(({ level }) => (level?.program ?? 0) >= levelOfSurveys);
  if (node === undefined) return null;
  const compose = (request: number): Message => addNames<Message>([Tag.progressWanted, request], { survey: true });
  try {
    const answer = await new NodeCall<StatusIs>(router, { timeoutMs }, node.id, compose, Tag.statusIs, null).begin();
    return (fieldsOf(answer).status as { survey?: Survey | null }).survey ?? null;
  } catch (error) {
    if (!(error instanceof DtpError)) throw error;
    return { ...emptySurvey, error: error.message };
  }
}
