import { expect, it, onTestFinished, vi } from 'vitest';
import { memoryLimitBytes } from '../../../node/runtime/memory-limit.ts';

const MiB = 2 ** 20;

it.each([
  ['a container of cgroup v1', '7:memory:/docker/1\n', '/sys/fs/cgroup/memory', 512],
  ['a service of cgroup v1', '8:cpu:/\n7:memory:/dtp.service\n', '/sys/fs/cgroup/memory/dtp.service', 512],
  ['cgroup v2', '0::/\n', '/sys/fs/cgroup', 128],
])('the limit in %s is the one that ends the process', (_, groups, folder, mebibytes) => {
  const reported = vi.spyOn(process, 'constrainedMemory').mockReturnValue(128 * MiB);
  onTestFinished(() => reported.mockRestore());
  const files = {
    '/proc/self/cgroup': groups,
    [`${folder}/memory.soft_limit_in_bytes`]: `${128 * MiB}\n`,
    [`${folder}/memory.limit_in_bytes`]: `${512 * MiB}\n`,
  };
  expect(memoryLimitBytes((file) => files[file])).toBe(mebibytes * MiB);
});
