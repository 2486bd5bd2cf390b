/** All classes of faults. */
import { absentMachine } from './absences.ts';
import { access } from './access.ts';
import { answering } from './answers.ts';
import { connections } from './connections.ts';
import { crashes } from './crashes.ts';
import type { Fault } from './fault.ts';
import { histories } from './histories.ts';
import { load } from './load.ts';
import { losses } from './losses.ts';
import { machines } from './machines.ts';
import { membership } from './membership.ts';
import { momentous } from './moments.ts';
import { exchanges } from './releases.ts';
import { rot } from './rot.ts';
import { crashAtScan } from './scans.ts';
import { grayFailures } from './sickness.ts';
import { stalking } from './stalking.ts';

export const faults: ReadonlyMap<string, Fault> = new Map([
  ...crashes, ...momentous, ...answering, ...stalking, ...connections, ...machines, ...rot, ...losses, ...exchanges, ...histories,
  ...load,
  membership, crashAtScan, access, absentMachine, ...grayFailures,
].map((fault) => [fault.name, fault]));
