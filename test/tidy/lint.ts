/** Lints a text with the rules of eslint.config.mjs, as if it were the given file. */
import { ESLint } from 'eslint';
import { root } from './sources.ts';

const eslint = new ESLint({ cwd: root });

/** Returns the names of the violated rules, ignoring unused names, which short samples often have. */
export async function lint(file: string, text: string): Promise<string[]> {
  const [result] = await eslint.lintText(text, { filePath: file });
  return (result?.messages ?? [])
    .filter(({ severity, ruleId }) => severity === 2 && ruleId !== '@typescript-eslint/no-unused-vars')
    .map(({ ruleId, message }) => ruleId ?? message);
}
