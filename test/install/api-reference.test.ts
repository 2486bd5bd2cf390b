/** The generated references match the published declarations and the commands. */
import { expect, it } from 'vitest';
import { Declarations } from '../reference/declarations.ts';
import { readText, referencePages } from '../reference/pages.ts';
import { withSignatures } from '../reference/signatures.ts';
import { root } from '../tidy/sources.ts';

const pages = await referencePages(root);

it.each(Object.keys(pages))('%s is up to date', (page) => {
  expect(readText(root, page), 'to update the page: npm run reference').toBe(pages[page]);
});

it('refuses a public method without a heading, and a heading for anything else', async () => {
  const page = pages['docs/api.md'].replace('### `wf.sleep(', '### `wf.nap(');
  await expect(withSignatures(page, new Declarations(root), () => '')).rejects.toThrow(
    'docs/api.md: wf.sleep needs a heading; wf.nap is not public',
  );
});

it('has result fields and flags, but no internal types', () => {
  expect(pages['docs/api-types.md']).toContain('| `oldestAgeMs` |');
  expect(pages['docs/cli-flags.md']).toContain('| `--keys-only` |');
  expect(Object.values(pages).join()).not.toMatch(/\b(Router|Validator|Envelope)\b/);
});
