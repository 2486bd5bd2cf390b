/** Positions in a configuration's text. */

/** Far more than any configuration needs. It guards against reading a device or a database by mistake. */
export const fileBytesMax = 1_024 * 1_024;

export interface Place {
  /** Line and column start at 1; the column counts characters. */
  readonly line: number;
  readonly column: number;
}

export function placeAt(text: string, offset: number): Place {
  const lines = text.slice(0, offset).split(/\r\n|\r|\n/);
  return { line: lines.length, column: [...(lines.at(-1) ?? '')].length + 1 };
}
