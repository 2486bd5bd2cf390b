/**
 * Seeds that failed once, for the long run. A seed replays the same run only until the node or the client changes, so a mistake in
 * the product also gets a scripted unit test.
 */
export interface Regression {
  readonly seed: number;
  /** Without: as the seed draws it. */
  readonly workload?: string;
  /** The run replaced absent members. */
  readonly heals?: true;
  /** What had happened, in a sentence. */
  readonly story: string;
}

export const regressions: readonly Regression[] = [
  { seed: 1256, workload: 'register', story: 'A replica had missed the end of a collection of tombstones, and each transaction that read an absent key there ran again until it gave up.' },
  { seed: 3695, story: 'The simulation took a recoverer that alone is the home group, and heard from nobody of which protocol a transaction is, for one that decides on nothing.' },
  { seed: 800290, story: 'A client had its turn at a key that a lost coordinator had locked, and used up a hundred attempts before anybody could take that for lost.' },
  { seed: 810028, story: 'Others asked for a damaged row again and again, and each time the mending of its partition began anew.' },
  { seed: 77009, story: 'A 2PC coordinator took the version of a member of an ordered batch for a contradicting decision, and stopped.' },
  { seed: 505025, story: 'A replica’s answer to a watch lacked a blocked write that committed below the replica’s vote.' },
  { seed: 505410, story: 'The simulation demanded that 359 calls on two keys end within a minute, on a network that completes about 215.' },
  { seed: 20026, story: 'Copies of one audit entry for each user filled the chain, which then rotated forever.' },
  { seed: 40025, story: 'A damaged node never refilled: its first survey missed a member that had a new address.' },
  { seed: 900424, story: 'A simulated crash loop never restarted a removed node, which therefore could not learn of its removal.' },
  { seed: 900810, story: 'A broken link blocked a replica’s recovery, and the only node that reached a majority had no vote to recover.' },
  { seed: 900978, story: 'A vote loaded two cold rows in turn forever, because each displaced the other from the version cache.' },
  { seed: 910143, story: 'A node indexed a copied partition while it discarded the rows, and a crash brought them back without index rows.' },
  { seed: 941146, heals: true, story: 'On a network that delays all members alike, one second of delay undid a return, again and again.' },
  { seed: 942225, heals: true, story: 'One broken link kept a member out although an evacuation needed it.' },
  { seed: 942942, heals: true, story: 'The rebalance coordinator did not hear a source that was being evacuated.' },
  { seed: 942700, story: 'Expired keys were always deleted together with keys of a replica with a slow clock, which refused.' },
  { seed: 910383, heals: true, story: 'With a short replaceAfterMs, each timely heartbeat postponed the evacuation of a pausing node.' },
  { seed: 351980200, story: 'After a restart, the bound on the versions of a leaf left out the row of the view.' },
  { seed: 351980225, story: 'Prepares that had waited for a checkpoint read their cold rows in one turn.' },
  { seed: 5, workload: 'sagas', story: 'An abort listed the leases with the default timeout instead of that of its transaction.' },
  { seed: 991889017, story: 'An evacuation waited for a joining node that was lost before its first report.' },
  { seed: 192779713, heals: true, story: 'The simulation stopped the nodes during a ballot for the next view, and compared their disks.' },
  { seed: 963368194, story: 'The simulation allowed two minutes for stand-ins that return in three slow rounds.' },
  { seed: 750349795, story: 'Two of five members were down and one was out, so the nodes took themselves for cut off and healed nothing.' },
  { seed: 262376394, story: 'A batch filled the key filter of a node without a head cache, and then read its cold rows in one turn.' },
  { seed: 735826540, story: 'After a lost disk, three replicas waited for a sync source that had been replaced before it was in sync.' },
  { seed: 704934142, story: 'The liveness check kept its limit for one replica after an operator had raised the number to five.' },
  { seed: 270214730, story: 'A node with an empty disk learned one system key before its peers’ lists, and never asked for the others.' },
  { seed: 579730604, story: 'A replica with a broken link counted on a failed disk for its recovery, and asked no other node for help.' },
  { seed: 789728493, story: 'On a jittery network, the nodes never all found an evacuated member healthy at the same moment.' },
  { seed: 929061678, workload: 'sagas', story: 'A worker kept repeating searches that outlasted the history.' },
];
