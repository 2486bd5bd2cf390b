/** The first worker that executes a run fixes its rules. A run that 0.7.0 or earlier began stores none, and keeps the old ones. */
import { fencedVersion, type Run } from './rows.ts';
import type { Workflow } from './workflow.ts';

export interface Rules {
  /** A step with an undo gets an outcome, a completed child needs an undo, and no branch leaves a receive behind. */
  readonly isStrict: boolean;
  readonly cancellationLasts: boolean;
  readonly stopsBranches: boolean;
}

const hasBegun = ({ holder, round, length, open }: Run): boolean =>
  holder !== undefined || round + length + Object.keys(open).length > 0;

/** An option that is set later can make a run safer, but not less safe. */
export function rulesOf({ cancellation, stopBranches }: Workflow, run: Run): Rules {
  if (!hasBegun(run))
    return { isStrict: true, cancellationLasts: cancellation !== 'once', stopsBranches: stopBranches !== false };
  return {
    isStrict: run.rules !== undefined,
    cancellationLasts: cancellation === 'lasting' || run.rules?.cancellationLasts === true,
    stopsBranches: stopBranches === true || run.rules?.stopsBranches === true,
  };
}

export function storedRules(
  { isStrict, cancellationLasts, stopsBranches }: Rules,
  version: number,
): Pick<Run, 'version' | 'rules'> {
  return isStrict ? { version: fencedVersion, rules: { version, cancellationLasts, stopsBranches } } : { version };
}
