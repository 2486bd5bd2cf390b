const { charCodeAt } = String.prototype;

/**
 * `text.charCodeAt(at)` for loops over keys. Keys come in so many of V8's internal string forms that the loop would look
 * the method up for each character, which takes three times as long as the rest. Read `length` before the loop too.
 */
export function codeAt(text: string, at: number): number {
  return charCodeAt.call(text, at);
}
