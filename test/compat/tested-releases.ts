/** Each release costs a build and its own nodes. CI therefore runs the latest one, and the long tests run all. */
import { effort } from '../effort.ts';

/** `commits` are in order, oldest first. */
export const testedReleases = (...commits: string[]): string[] => commits.slice(-effort('releases'));
