import { expect, it } from 'vitest';
import { knobs, knobTable } from '../../client/wire/knobs.ts';
import { Random } from '../../node/testing/world/random.ts';
import { drawKnobs, withKnobs } from '../sim/plan/knobs.ts';

it('seeds vary every constant within a range that contains its value', () => {
  const draws = Array.from({ length: 300 }, (_, seed) => drawKnobs(new Random(String(seed))));
  const faulty = Object.entries(knobTable).flatMap(([group, rows]) =>
    Object.entries(rows).filter(([name, [value, least, most]]) => {
      const values = new Set(draws.map((draw) => draw[`${group}.${name}`] ?? value));
      return values.size === 1 || Math.min(...values) < least || Math.max(...values) > most;
    }),
  );
  expect(faulty).toEqual([]);
});

it('a run has its own values, which end with it even if it fails', async () => {
  const run = () => Promise.reject(new Error(`factor ${knobs.timeouts.factor}`));
  await expect(withKnobs({ 'timeouts.factor': 7 }, run)).rejects.toThrow('factor 7');
  expect(knobs.timeouts.factor).toBe(knobTable.timeouts.factor[0]);
  await expect(withKnobs({ 'timeouts.fator': 7 }, run)).rejects.toThrow('timeouts.fator');
});
