/** Counts how a coordinator's transactions were decided. */
import { EventKind } from '../../../client/wire/messages/events.ts';
import { ABORT, type Decision } from '../../../client/wire/messages/transaction.ts';
import type { TraceRecorder } from '../trace-recorder.ts';
import { isEndorsed, type Coordination } from './coordination.ts';

type DecisionCounters = Record<'fastCommits' | 'slowCommits' | 'endorsedCommits' | 'fastAborts' | 'slowAborts', number>;

/** Call it before the phase changes. */
export function noteDecision(
  coordination: Coordination,
  decision: Decision,
  counters: DecisionCounters,
  trace: TraceRecorder | undefined,
): void {
  const { id, phase, proposed } = coordination;
  const isFast = phase === 'voting';
  trace?.note(EventKind.decided, id.node, id.incarnation, id.number, 0, null, isFast ? 1 : 0, decision);
  if (decision === ABORT) counters[isFast ? 'fastAborts' : 'slowAborts']++;
  else counters[isFast ? 'fastCommits' : 'slowCommits']++;
  if (phase === 'proposing' && decision === proposed && isEndorsed(coordination)) counters.endorsedCommits++;
}
