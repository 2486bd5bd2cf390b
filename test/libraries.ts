/** Loads a package of .ci/libraries, which only the integration tests and the long tests install. */
import { createRequire } from 'node:module';

export const requireLibrary = createRequire(new URL('../.ci/libraries/package.json', import.meta.url));
