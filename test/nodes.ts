/** The size of a simulated cluster in a test of API behaviour. A test that injects faults names its own size. */
import { effort } from './effort.ts';

export const apiNodes: number = effort('nodes for tests of the API');
