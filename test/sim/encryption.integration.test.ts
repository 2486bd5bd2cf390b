import { expect, it } from 'vitest';
import { drawPlan } from './plan/plan.ts';
import { tryEncryption } from './planted/encryption.ts';

it('a converted node keeps no plain text, and refuses a forged journal', async () => {
  expect(await tryEncryption(3)).toEqual([]);
});

it('encryption changes nothing else in the plan of a seed', () => {
  const [plain, encrypted] = [false, true].map((each) => drawPlan({ seed: 5, releases: 'present', encrypted: each }));
  expect(encrypted.shape.encryption).toBeDefined();
  expect({ ...encrypted, shape: { ...encrypted.shape, encryption: undefined } }).toEqual(plain);
});
