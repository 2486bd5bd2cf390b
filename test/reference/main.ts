/** `npm run reference`: updates the generated references. npm runs it in the repository root. */
import { writeFileSync } from 'node:fs';
import { referencePages } from './pages.ts';

for (const [page, text] of Object.entries(await referencePages(process.cwd()))) writeFileSync(page, text);
