import * as fc from 'fast-check';
import { afterEach, describe, expect, it } from 'vitest';
import { formatDate, parseDate, ZoneMissing } from '../../../client/text/dates.ts';
import { inputsFor } from '../../effort.ts';

const zone = process.env['TZ'];
afterEach(() => {
  if (zone === undefined) delete process.env['TZ'];
  else process.env['TZ'] = zone;
});

function inZone<T>(name: string, work: () => T): T {
  process.env['TZ'] = name;
  return work();
}

/** Returns the parsed meaning of a text, as a comparable string. */
function meaningOf(text: string): string {
  try {
    return parseDate(text)?.toISOString() ?? 'no date';
  } catch (error) {
    if (error instanceof ZoneMissing) return 'no zone';
    throw error;
  }
}

describe('a time on the command line', () => {
  it.each([
    ['2025-01-31T12:00:00Z', '2025-01-31T12:00:00.000Z'],
    ['2025-01-31t12:00z', '2025-01-31T12:00:00.000Z'],
    ['2025-01-31 12:00 UTC', '2025-01-31T12:00:00.000Z'],
    ['2025-01-31T12:00:00.5+01:00', '2025-01-31T11:00:00.500Z'],
    ['2025-01-31T12:00:00-0500', '2025-01-31T17:00:00.000Z'],
    ['2025-01-31', '2025-01-31T00:00:00.000Z'],
    [' 2025-01-31 ', '2025-01-31T00:00:00.000Z'],
    ['2025-01', '2025-01-01T00:00:00.000Z'],
    ['Fri, 31 Jan 2025 12:00:00 GMT', '2025-01-31T12:00:00.000Z'],
    ['Fri Jan 31 2025 12:00:00 GMT+0100 (Central European Standard Time)', '2025-01-31T11:00:00.000Z'],
    ['2025-01-31T12:00:00', 'no zone'],
    ['2025-01-31 12:00', 'no zone'],
    ['Jan 31 2025 12:00', 'no zone'],
    ['2025-02-30', 'no date'],
    ['2025-02-29T12:00Z', 'no date'],
    ['2025-13-01', 'no date'],
    ['Feb 30 2025 12:00 GMT', 'no date'],
    ['Jan 31 12:00 GMT', 'no date'],
    ['Jan 31 25 12:00 GMT', 'no date'],
    ['Fri, 01/02/2025 10:00 GMT', 'no date'],
    ['build 7 12:00 GMT', 'no date'],
    ['January 31, 2025 12:00 EST', '2025-01-31T17:00:00.000Z'],
    ['Fri, 31-Jan-2025 12:00:00 GMT', '2025-01-31T12:00:00.000Z'],
    ['0099-01-31 12:00 UTC', '0099-01-31T12:00:00.000Z'],
    ['31.01.2025', 'no date'],
    ['01/02/2025', 'no date'],
    ['01/02/2025 10:00 Z', 'no date'],
    ['2025-1-31', 'no date'],
    ['yesterday', 'no date'],
    ['1738324800', 'no date'],
    ['', 'no date'],
  ])('%j: %s', (text, meaning) => {
    for (const name of ['UTC', 'America/New_York', 'Asia/Tokyo'])
      expect(inZone(name, () => meaningOf(text))).toBe(meaning);
  });

  it('is refused without a time zone, with the two ways to write one', () => {
    for (const text of ['2025-07-31T12:00', '2025-07-31 12:00:00', 'Jul 31 2025 12:00:00']) {
      const ways = 'write "2025-07-31T12:00:00Z" for UTC, or "2025-07-31T12:00:00+01:00"';
      expect(() => inZone('America/New_York', () => parseDate(text))).toThrow(ways);
    }
  });

  it('denotes the same moment everywhere, in every spelling', async () => {
    const pieces = '2025|-01|-31|-1|/|01|T| |12:00|:30|.5|Z|+01:00|-0500|GMT|EST|Jan|Fri|,|31|PM|(x)'.split('|');
    await fc.assert(
      fc.property(
        fc.array(fc.constantFrom(...pieces), { minLength: 1, maxLength: 9 }).map((some) => some.join('')),
        (text) => {
          expect(inZone('America/New_York', () => meaningOf(text))).toBe(inZone('Asia/Tokyo', () => meaningOf(text)));
        },
      ),
      inputsFor('values'),
    );
  });

  it('is shown with its zone', () => {
    const date = new Date('2025-01-31T12:00:00.250Z');
    expect(inZone('Asia/Tokyo', () => formatDate(date))).toBe('2025-01-31 12:00:00.250 UTC');
    expect(inZone('Asia/Tokyo', () => formatDate(date, { milliseconds: false }))).toBe('2025-01-31 12:00:00 UTC');
  });
});
