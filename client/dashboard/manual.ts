/** Sections of the installed manual. The page shows them itself, because it loads nothing from other hosts. */
import { readFile } from 'node:fs/promises';
import type { ManualSection } from './model.ts';

const anchorOf = (heading: string): string =>
  heading
    .toLowerCase()
    .replace(/[^\p{L}\p{N} _-]/gu, '')
    .replaceAll(' ', '-');

/** `link` has the form `page.md#anchor`. Null if there is no such section. */
export async function readManual(link: string): Promise<ManualSection | null> {
  const [, page, anchor] = /^([a-z-]+\.md)#([\w-]+)$/.exec(link) ?? [];
  if (page === undefined) return null;
  const text = await readFile(new URL(`../../../docs/${page}`, import.meta.url), 'utf8').catch(() => '');
  // Code blocks are matched so that a comment in one is not taken for a heading.
  const headings = [...text.matchAll(/^```[^]*?^```|^(#+) (.*)$/gm)].filter(([, marks]) => marks !== undefined);
  const start = headings.find(([, , title = '']) => anchorOf(title) === anchor);
  if (start === undefined) return null;
  const [line, marks = '', title = ''] = start;
  const end = headings.find(({ index, 1: others = '' }) => index > start.index && others.length <= marks.length);
  return { title, markdown: text.slice(start.index + line.length, end?.index).trim() };
}
