/** Mistakes in workflows, at least one for each guarantee. unit-tests.json names the tests that catch them. */
import path from 'node:path';
import type { PlantedBug } from '../bug.ts';

const bug = (name: string, wrong: string, file: string, find: string, replace: string): PlantedBug => ({
  name: `workflow-${name}`,
  wrong,
  patches: [{ module: path.posix.join('client/layers/workflow', `${file}.ts`), find, replace }],
});

export const workflowBugs: readonly PlantedBug[] = [
  bug(
    'step-unfenced',
    'A step commits although its log row exists.',
    'log',
    'if (!this.isCurrent($stored)) return $adopted;',
    '',
  ),
  bug(
    'branch-overtaken',
    'A run continues before its joined database has committed.',
    'log',
    'this.awaitsBranch = true;',
    '',
  ),
  bug(
    'key-changes',
    'The idempotency key depends on the length of the log.',
    'steps',
    'idempotencyKey: tokenOf($run, $label)',
    'idempotencyKey: tokenOf($run, $label + $run.length)',
  ),
  bug(
    'started-twice',
    'The id of an unfinished run does not prevent a start.',
    'requests',
    '$run.endMs !== undefined && (await $result) === undefined',
    '(await $result) === undefined',
  ),
  bug(
    'signal-repeated',
    'The id of a signal is ignored.',
    'requests',
    'if ((await $tx.get($used)) !== undefined) return;',
    '',
  ),
  bug(
    'signals-reversed',
    'A new signal overtakes the unread ones.',
    'requests',
    '[...$run.unread, $signal]',
    '[$signal, ...$run.unread]',
  ),
  bug(
    'wake-up-lost',
    'A run suspends although its signal has just arrived.',
    'activation',
    '$hasSignal || $ms <= 0',
    '$ms <= 0',
  ),
  bug(
    'sleep-short',
    'A sleep ends after half its time.',
    'waits',
    'dueAfter($consumer, $ms)',
    'dueAfter($consumer, $ms / 2)',
  ),
  bug(
    'run-orphaned',
    'The job of a dead worker is dropped.',
    'runner',
    "if ($kind !== 'final' && $isEarly) return 'retry';",
    "if ($kind === 'lost') return 'drop'; if ($kind !== 'final' && $isEarly) return 'retry';",
  ),
  bug(
    'undos-forward',
    'The undos run in the order of their steps.',
    'replay',
    'this.$undos.pop()',
    'this.$undos.shift()',
  ),
  bug('bug-compensates', 'Any exception makes the run compensate.', 'workflow', '$types.some($isInstance)', 'true'),
  bug(
    'sibling-dropped',
    'A run compensates without the step that a dead worker had begun.',
    'activation',
    '$outcome === undefined || $open.length > 0',
    "$outcome === undefined || ($open.length > 0 && ($outcome.kind !== 'failed' || this.#running.size > 0))",
  ),
  bug(
    'race-reordered',
    'A replay swaps two parallel steps, so their race gets another winner.',
    'replay',
    'if ($log.length < $run.length) throw missingRows();',
    "$log = $log.toSorted((a, b) => (a.kind + b.kind === 'stepstep' && a.startMs === b.startMs ? a.name.localeCompare(b.name) : 0));",
  ),
  bug(
    'cancel-forgotten',
    'A cancellation during a step never reaches the function.',
    'replay',
    "$cancelled === 'during' && !$row.isCancelled",
    'false',
  ),
  bug(
    'handover-ignored',
    'A cancellation starts a step that no worker had begun.',
    'rows',
    '$handover?.turn === $turn',
    '$handover?.turn === String($turn).slice(1)',
  ),
  bug(
    'cancel-not-lasting',
    'A function that catches a lasting cancellation continues.',
    'replay',
    'this.isStopped = true;',
    '',
  ),
  bug(
    'seed-ignored',
    'Equal schedules give equal keys in unrelated databases.',
    '../queue/rows/origin',
    'digest($queue, $id, $seed.value)',
    'digest($queue, $id)',
  ),
  bug(
    'unsettled-hidden',
    'A result does not name a step that may have taken effect.',
    'replay',
    'this.unsettled.unshift($name)',
    'void $name',
  ),
];
