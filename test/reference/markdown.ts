/** Markdown helpers of the generated references. */

export const generatedNotice = '<!-- Written by `npm run reference`. Do not edit this page. -->';

/** The anchor that GitHub generates from a heading. */
export const anchorOf = (heading: string): string =>
  heading
    .toLowerCase()
    .replace(/[^\p{L}\p{N} _-]/gu, '')
    .replaceAll(' ', '-');

export const code = (text: string): string => (text.includes('`') ? `\`\` ${text} \`\`` : `\`${text}\``);

/** Escapes what would be taken for HTML or emphasis outside code spans. */
export const escaped = (text: string): string =>
  text.replace(/`[^`]*`|\*\w+\*|[<*]/g, (found) => (found.length === 1 ? `\\${found}` : found));

/** Omits empty columns, and gives no text without rows. */
export function table(titles: readonly string[], rows: readonly (readonly string[])[]): string {
  if (rows.length === 0) return '';
  const columns = [...titles.keys()].filter((column) => rows.some((row) => row[column] !== ''));
  return [titles, titles.map(() => '---'), ...rows]
    .map(
      (row) =>
        `| ${columns.map((column) => row[column].replaceAll('\n', '<br>').replaceAll('|', '\\|')).join(' | ')} |`,
    )
    .join('\n');
}

export const paragraphs = (...texts: string[]): string => texts.filter((text) => text !== '').join('\n\n');

/** The word `signature` tells the documentation tests that the block is no example. */
export const signatureBlock = (lines: readonly string[]): string =>
  lines.length === 0 ? '' : ['```ts signature', ...lines, '```'].join('\n');
