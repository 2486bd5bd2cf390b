/** The question before a command removes jobs or changes the course of a saga. */
import type { ConnectionOptions } from '../connection.ts';
import { InputError } from '../exit-codes.ts';
import { escapeControls } from '../../text/escape-controls.ts';
import { promptUser } from '../output/question.ts';
import { machineReadable, type Terminal } from '../output/terminal.ts';

export interface ConfirmOptions extends ConnectionOptions {
  readonly yes?: boolean;
}

export const yesOption = ['--yes', 'do not ask for confirmation'] as const;

/** Shows the plan, and throws unless the user agrees. */
export async function confirm(terminal: Terminal, options: ConfirmOptions, plan: readonly string[]): Promise<void> {
  for (const line of plan)
    terminal.note(options.json === true ? machineReadable({ warning: line }) : escapeControls(line));
  if (options.yes === true) return;
  const answer = await promptUser('Continue? (y/n) ', 'pass --yes');
  if (!/^y(es)?$/i.test(answer)) throw new InputError('Nothing was changed.', 'usage');
}
