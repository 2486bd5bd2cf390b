/** Two system calls that Node.js lacks, as an addon that is compiled for each run. Neither needs a privilege. */
import { spawnSync } from 'node:child_process';

export const addonVariable = 'DTP_BENCH_COLD_ADDON';

export interface Addon {
  /** The major page faults of the calling thread so far. */
  threadFaults(): number;
  /**
   * Unmaps the pages of this process's tables, because Linux evicts no page that is mapped. Returns the number of maps.
   * It also turns off their read-ahead, which finds nothing useful in a table far larger than memory.
   */
  unmapTables(): number;
}

/** It declares the few functions of Node-API itself, so that it needs no headers of Node.js. */
const source = String.raw`
#define _GNU_SOURCE
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/resource.h>

typedef void *Callback(void *env, void *info);
int napi_create_double(void *env, double value, void **result);
int napi_create_function(void *env, const char *name, size_t length, Callback *call, void *data, void **result);
int napi_set_named_property(void *env, void *object, const char *name, void *value);

static void *number(void *env, double value) {
  void *result;
  napi_create_double(env, value, &result);
  return result;
}

static void *thread_faults(void *env, void *info) {
  struct rusage usage;
  getrusage(RUSAGE_THREAD, &usage);
  return number(env, usage.ru_majflt);
}

static void *unmap_tables(void *env, void *info) {
  FILE *maps = fopen("/proc/self/maps", "r");
  char line[8192], *from, *to;
  int count = 0;
  while (fgets(line, sizeof line, maps)) {
    if (!strstr(line, "/data.mdb\n") || sscanf(line, "%p-%p", (void **)&from, (void **)&to) != 2) continue;
    count += madvise(from, to - from, MADV_RANDOM) == 0 && madvise(from, to - from, MADV_DONTNEED) == 0;
  }
  fclose(maps);
  return number(env, count);
}

static void add(void *env, void *exports, const char *name, Callback *call) {
  void *function;
  napi_create_function(env, name, strlen(name), call, NULL, &function);
  napi_set_named_property(env, exports, name, function);
}

void *napi_register_module_v1(void *env, void *exports) {
  add(env, exports, "threadFaults", thread_faults);
  add(env, exports, "unmapTables", unmap_tables);
  return exports;
}
`;

/** Returns why that is not possible here, or null. */
export function compileAddon(file: string): string | null {
  if (process.platform !== 'linux') return 'This benchmark needs Linux.';
  const { status, error, stderr } = spawnSync('cc', ['-shared', '-fPIC', '-o', file, '-x', 'c', '-'], {
    input: source,
    encoding: 'utf8',
  });
  return status === 0 ? null : `This benchmark needs a C compiler named cc: ${error?.message ?? stderr}`;
}
