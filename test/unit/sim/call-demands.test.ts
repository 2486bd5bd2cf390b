import { expect, it } from 'vitest';
import { DtpError } from '../../../client/wire/errors.ts';
import { CallDemands } from '../../sim/call-demands.ts';

const late = new DtpError('deadline-exceeded', 'Nothing was written: the deadline of 60000 ms passed.');
const steadily = (from: number, to: number) => Array.from({ length: to - from }, (_, i) => from + i + 1);

it.each([
  ['a missed deadline behind a steady backlog', true, late, steadily(0, 60)],
  ['a missed deadline behind a trickle', false, late, [2, 10, 18, 26, 34, 42, 50, 58]],
  ['another error behind it', false, new DtpError('unavailable', 'no majority'), steadily(0, 60)],
  ['a call that outlasts all others', false, late, steadily(0, 55)],
  ['a backlog that stalled', false, late, [...steadily(0, 22), ...steadily(28, 60)]],
  ['a cluster that completed nothing', false, late, []],
])('where only the members change, %s is accepted: %s', (_what, isAccepted, error, completedAtSeconds) => {
  let seconds = 0;
  const demands = new CallDemands(() => seconds * 1_000, false, 300);
  for (seconds of completedAtSeconds) demands.accepts(undefined);
  seconds = 60;
  expect(demands.accepts(error)).toBe(isAccepted);
});
