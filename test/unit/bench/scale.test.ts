import { expect, it } from 'vitest';
import { measureModel } from '../../../bench/scale/model.ts';
import { modelPicture, modelTable } from '../../../bench/scale/report.ts';

it('transfers on seven simulated nodes share their journal records, and spread over all nodes', async () => {
  const figures = await measureModel('transfer', 7, { seed: 'scale', calls: 2 });
  expect(figures.records).toBeGreaterThan(0);
  expect(figures.records).toBeLessThan(2);
  expect(figures.busiestShare).toBeLessThan(0.18);
  expect(modelTable([figures])).toMatch(/^transfer +7 +448 /m);
  expect(modelPicture([figures])).toContain('not a measurement');
});
