/** What is explored when nothing else is asked for, and where planted mistakes show. */
import { commitProtocols } from '../../../client/wire/messages/protocols.ts';
import type { MistakeName } from './mistakes.ts';
import { run, type Run } from './run.ts';

const ofDtp: readonly Run[] = [
  run('one/update', { crashes: 2, recoveries: 1, marks: 1 }),
  run('two/alone', { crashes: 1, breaks: 1, recoveries: 1 }),
  run('two/update', { recoveries: 1 }),
  run('two/update', { crashes: 1 }),
  run('three/alone', { crashes: 1, breaks: 1 }),
  run('three/alone', { recoveries: 1 }),
  run('chain/alone', { asks: 1 }),
  run('three/alone', { marks: 2 }),
  run('three/update'),
  run('three/blind'),
  run('three/skew'),
  run('chain/alone', { crashes: 1, recoveries: 1, promptDisk: true }),
  run('chain/update'),
  run('overlap/alone', { crashes: 1 }),
  run('overlap/update', { promptDisk: true }),
  run('three/update', { crashes: 1, recoveries: 1, delays: 2, promptDisk: true }),
  run('three/near', { recoveries: 1, delays: 2, promptDisk: true }),
  run('three/blind', { breaks: 1, recoveries: 1, delays: 1, promptDisk: true }),
  run('guest/update', { crashes: 1, recoveries: 1, delays: 1, promptDisk: true }),
  run('overlap/update', { crashes: 1, recoveries: 1, delays: 1, promptDisk: true }),
];

const ofBatches: readonly Run[] = [
  run('two/batch', { crashes: 1, breaks: 1, recoveries: 1 }),
  run('two/batch', { crashes: 1, asks: 1, marks: 1 }),
  run('three/batch', { asks: 1 }),
  run('chain/batch', { asks: 1, marks: 1 }),
  run('one/astride', { crashes: 1, asks: 1, marks: 1 }),
  run('two/company', { recoveries: 1 }),
  run('two/company', { crashes: 1 }),
  run('chain/convoy'),
  run('two/ordered', { crashes: 1, asks: 1 }),
  run('two/ordered', { asks: 1, marks: 1 }),
  run('two/rival', { crashes: 1 }),
  run('three/batch', { crashes: 1, recoveries: 1, asks: 1, delays: 1, promptDisk: true }),
  run('guest/batch', { crashes: 1, asks: 1, delays: 1, promptDisk: true }),
  run('three/company', { crashes: 1, asks: 1, delays: 1, promptDisk: true }),
  run('overlap/convoy', { crashes: 1, recoveries: 1, delays: 1, promptDisk: true }),
];

export const ofBatchesAcrossGroups: readonly Run[] = [
  run('apart/trio', { crashes: 1, asks: 1 }),
  run('apart/trio', { asks: 1, marks: 1 }),
  run('apart/pairRival'),
  run('chain/pair', { asks: 1, delays: 2, promptDisk: true }),
  run('chain/trio', { asks: 1, marks: 1, delays: 0, promptDisk: true }),
  run('chain/pairRival', { recoveries: 1, delays: 1, promptDisk: true }),
  run('overlap/trio', { crashes: 1, asks: 1, delays: 0, promptDisk: true }),
  ...['pair', 'pairSwapped'].flatMap((conflict) => [
    run(`vacate/${conflict}`, { asks: 1, marks: 1, delays: 0, promptDisk: true }),
    run(`receive/${conflict}`, { asks: 1, delays: 0, promptDisk: true }),
    run(`wiped/${conflict}`, { crashes: 1, asks: 1, delays: 0, promptDisk: true }),
  ]),
  run('evacuate/trio', { asks: 1, delays: 0, promptDisk: true }),
  run('receive/pairLate', { asks: 1, delays: 0, promptDisk: true }),
  run('receive/pairStalled', { crashes: 1, delays: 1, promptDisk: true }),
  run('evacuate/pairStalled', { asks: 1, delays: 0, promptDisk: true }),
];

const ofRounds: readonly Run[] = [
  run('two/round', { crashes: 1, marks: 1 }),
  run('two/round', { breaks: 1, asks: 1 }),
  run('two/clash', { crashes: 1, recoveries: 1, promptDisk: true }),
  run('three/round', { crashes: 1 }),
  run('chain/wide', { crashes: 1 }),
  run('chain/round', { marks: 1 }),
  run('chain/clash', { recoveries: 1, delays: 2 }),
  run('overlap/wide', { crashes: 1, recoveries: 1, delays: 0, promptDisk: true }),
  run('guest/clash', { crashes: 1, asks: 1, delays: 0, promptDisk: true }),
  ...(['2pc', 'o2pc', '3pc'] as const).flatMap((sibling) => [
    run('chain/wide', { protocols: [sibling], crashes: 1 }),
    run('two/round', { protocols: [sibling, 'dtp'], crashes: 1 }),
  ]),
];

const ofSiblings: readonly Run[] = (['2pc', 'o2pc', '3pc'] as const).flatMap((sibling) => [
  run('three/update', { protocols: [sibling] }),
  run('three/alone', { protocols: [sibling], crashes: 1, breaks: 1 }),
  run('chain/alone', { protocols: [sibling], asks: 1 }),
  run('two/batch', { protocols: [sibling], crashes: 1, asks: 1 }),
  run('chain/batch', { protocols: [sibling], asks: 1 }),
  run('chain/update', { protocols: [sibling], crashes: 1, promptDisk: true }),
  run('three/update', { protocols: [sibling], crashes: 1, recoveries: 1, delays: 1, promptDisk: true }),
  run('overlap/update', { protocols: [sibling], crashes: 1, delays: 1, promptDisk: true }),
]);

const changes = ['replace', 'add', 'remove'];

export const ofEvacuations: readonly Run[] = [
  ...commitProtocols.map((protocol) => run('receive/across', { protocols: [protocol], promptDisk: true })),
  run('receive/across', { crashes: 1, delays: 1, promptDisk: true }),
  run('receive/across', { recoveries: 1, delays: 1, promptDisk: true }),
  run('receive/across', { asks: 1, breaks: 1, delays: 0, promptDisk: true }),
  run('receive/stalled', { crashes: 1 }),
  run('receive/stalled', { recoveries: 1, delays: 2, promptDisk: true }),
  run('evacuate/stalled', { crashes: 1, recoveries: 1, delays: 0, promptDisk: true }),
  ...commitProtocols.map((protocol) => run('evacuate/stalled', { protocols: [protocol], breaks: 1, delays: 1, promptDisk: true })),
  ...['early', 'late', 'misnamed'].map((conflict) => run(`vacate/${conflict}`, { asks: 1, breaks: 1, promptDisk: true })),
];

const ofMoves: readonly Run[] = [
  ...ofEvacuations,
  ...changes.flatMap((layout) => [
    run(`${layout}/early`),
    run(`${layout}/late`),
    run(`${layout}/early`, { crashes: 1, delays: 0, promptDisk: true }),
    run(`${layout}/early`, { recoveries: 1, delays: 0, promptDisk: true }),
  ]),
  run('pass/early', { crashes: 1, recoveries: 1 }),
  run('pass/batch', { asks: 1 }),
  run('pass/round', { crashes: 1 }),
  run('double/late', { crashes: 1 }),
  run('double/early', { breaks: 1, marks: 1 }),
  run('halve/early', { crashes: 1 }),
  run('double/early', { crashes: 1, asks: 1, marks: 1 }),
  run('double/race', { crashes: 1 }),
  run('shrink/late', { crashes: 1, asks: 1 }),
  run('add/alone'),
  run('leave/early', { asks: 1, delays: 0, promptDisk: true }),
  ...(['2pc', 'o2pc', '3pc'] as const).flatMap((sibling) => [
    ...changes.map((layout) => run(`${layout}/early`, { protocols: [sibling] })),
    run('pass/early', { protocols: [sibling], crashes: 1 }),
    run('leave/early', { protocols: [sibling], crashes: 1, delays: 0, promptDisk: true }),
  ]),
];

const ofLists: readonly Run[] = [
  ...commitProtocols.map((protocol) => run('two/list', { protocols: [protocol] })),
  run('two/past'),
  run('two/phantom', { crashes: 1 }),
  ...['held', 'heldRead', 'heldSkew', 'holds'].flatMap((conflict) => [
    run(`two/${conflict}`), run(`three/${conflict}`, { delays: 3 }), run(`remote/${conflict}`, { crashes: 1 }),
    run(`three/${conflict}/first`, { delays: 3 }),
  ]),
  run('two/glance', { crashes: 1 }),
  run('three/glance'),
  ...['three/list', 'three/past', 'three/phantoms', 'chain/past'].map((scope) => run(scope, { delays: 3 })),
  run('three/list', { crashes: 1, delays: 1, promptDisk: true }),
  run('three/past', { breaks: 1, recoveries: 1, delays: 0, promptDisk: true }),
];

export const ofEndorsements: readonly Run[] = [
  run('three/alone/first', { crashes: 1 }),
  run('three/alone/first', { breaks: 1, marks: 1 }),
  run('three/alone/first', { recoveries: 1, promptDisk: true }),
  run('three/batch/first', { crashes: 1, asks: 1, delays: 1, promptDisk: true }),
  run('three/ordered/first', { asks: 1, marks: 1, delays: 1, promptDisk: true }),
  run('three/round/first', { crashes: 1, delays: 1 }),
  run('lost/early/first', { crashes: 1, promptDisk: true }),
  run('lost/batch/first', { crashes: 1, asks: 1, delays: 0, promptDisk: true }),
  ...['first', 'last'].flatMap((partner) => [
    run(`three/race/${partner}`, { crashes: 1, recoveries: 1, delays: 1, promptDisk: true }),
    run(`three/company/${partner}`, { crashes: 1, delays: 1, promptDisk: true }),
    // A read watermark or a list raises the timestamps of some votes.
    run(`three/near/${partner}`, { crashes: 1, delays: 2, promptDisk: true }),
    run(`three/glance/${partner}`, { recoveries: 1, delays: 1, promptDisk: true }),
    run(`lost/race/${partner}`, { crashes: 1, delays: 2, promptDisk: true }),
    run(`lost/early/${partner}`, { crashes: 1, recoveries: 1, delays: 1, promptDisk: true }),
    run(`remove/early/${partner}`, { delays: 3 }),
    ...['replace/early', 'leave/early', 'add/late'].flatMap((scope) => [
      run(`${scope}/${partner}`, { crashes: 1, delays: 0, promptDisk: true }),
      run(`${scope}/${partner}`, { recoveries: 1, delays: 0, promptDisk: true }),
    ]),
  ]),
];

const pairs = commitProtocols.flatMap((first, i) => commitProtocols.slice(i + 1).map((second) => [first, second] as const));

const ofPairs: readonly Run[] = [
  ...pairs.flatMap((protocols) => [run('two/update', { protocols, crashes: 1 }), run('chain/update', { protocols })]),
  ...([['dtp', '2pc'], ['3pc', 'dtp'], ['o2pc', '3pc']] as const).map((protocols) => run('three/update', { protocols, crashes: 1, recoveries: 1, delays: 1, promptDisk: true })),
];

/** Bounds as wide as a minute or so allows for each. */
export const program: readonly Run[] = [...ofDtp, ...ofEndorsements, ...ofBatches, ...ofBatchesAcrossGroups, ...ofRounds, ...ofSiblings, ...ofPairs, ...ofMoves, ...ofLists];

/** For each mistake a search that soon comes to it. */
export const shows: Readonly<Record<MistakeName, Run>> = {
  'majority-is-fast': run('three/update', { crashes: 1, delays: 0 }),
  'unequal-is-fast': run('three/near', { crashes: 1, delays: 2, promptDisk: true }),
  'one-no-aborts': run('overlap/update', { crashes: 1, delays: 0 }),
  'change-of-mind': run('two/alone', { crashes: 1 }),
  'recovery-aborts': run('two/alone', { crashes: 1 }),
  'recovery-takes-least': run('chain/cross', { crashes: 1, delays: 2 }),
  'recovery-ignores-accepted': run('two/alone', { crashes: 1 }),
  'home-is-all': run('chain/alone', { crashes: 1, delays: 0 }),
  'recovery-asks-home': run('chain/alone', { crashes: 1, delays: 0 }),
  'recovery-asks-coordinator': run('chain/alone', { crashes: 1, delays: 0 }),
  'recovery-waits': run('two/alone', { crashes: 1 }),
  'hasty-disk': run('two/alone', { crashes: 1 }),
  'votes-forgotten': run('two/alone', { crashes: 1 }),
  'promises-forgotten': run('two/alone', { crashes: 1 }),
  'acceptances-forgotten': run('one/update', { crashes: 1 }),
  'outcomes-forgotten': run('two/alone', { crashes: 1, marks: 1 }),
  'marks-too-much': run('two/alone', { crashes: 1, marks: 1 }),
  'answer-on-plain-votes': run('three/alone/first', { recoveries: 1, delays: 2 }),
  'recovery-commits-on-any-ok': run('three/race/first', { crashes: 1, delays: 0 }),
  'endorsed-during-flush': run('three/alone/first', { crashes: 1, delays: 2 }),
  'no-third-flush': run('three/alone/first', { recoveries: 1, delays: 3 }),
  'two-partners': run('three/glance/first', { recoveries: 1, delays: 2, promptDisk: true }),
  'partner-accepts-anything': run('three/alone/first', { crashes: 1 }),
  'lost-acceptance-denied': run('lost/early/first', { crashes: 1, recoveries: 1, delays: 1, promptDisk: true }),
  'parts-not-named': run('two/batch', { asks: 1 }),
  'part-not-answered': run('two/batch', { crashes: 1, asks: 1 }),
  'part-recovered-alone': run('two/batch', { asks: 1 }),
  'votes-past-promised-part': run('three/batch', { asks: 1, delays: 2, promptDisk: true }),
  'part-not-retained': run('two/batch', { asks: 1, marks: 1 }),
  'member-asks-its-home': run('apart/trio', { recoveries: 1, marks: 1 }),
  'members-share-a-version': run('two/ordered'),
  'offset-not-told': run('two/ordered', { asks: 1 }),
  'offset-not-retained': run('two/ordered', { asks: 1, marks: 1 }),
  'checked-before-locked': run('two/clash'),
  'refusals-are-no-exceptions': run('two/clash'),
  'one-timestamp-in-the-record': run('two/round'),
  'one-decision-for-all': run('chain/round'),
  'one-acknowledgement-for-all': run('chain/round'),
  'recovered-by-another-part': run('two/clash', { crashes: 1 }),
  'forgotten-with-its-first-part': run('chain/round', { marks: 1 }),
  'witness-does-not-wait': run('add/early'),
  'one-witness-is-enough': run('replace/early', { delays: 1, promptDisk: true }),
  'watermark-stays-behind': run('pass/early'),
  'vote-in-changed-group': run('add/early'),
  'recovery-in-present-group': run('pass/early', { crashes: 1 }),
  'locks-by-present-groups': run('pass/early', { crashes: 1 }),
  'leaver-is-silent': run('pass/early'),
  'partial-vote-sent-as-whole': run('receive/stalled', { crashes: 1 }),
  'partial-vote-recovered-as-whole': run('receive/stalled', { crashes: 1 }),
  'partial-vote-journalled-as-whole': run('receive/stalled', { crashes: 1 }),
  'named-former-group-skipped': run('vacate/early', { asks: 1, breaks: 1, promptDisk: true }),
  'answer-recorded-as-decision': run('vacate/misnamed', { asks: 1, breaks: 1, promptDisk: true }),
  'list-without-bar': run('two/glance'),
  'list-does-not-wait': run('two/glance'),
  'ceiling-forgotten': run('one/glance', { crashes: 1 }),
  'ceiling-not-awaited': run('one/glance', { crashes: 1 }),
  'newest-is-the-askers': run('two/list', { delays: 1 }),
  'replaced-is-gone': run('one/past'),
  'range-not-locked': run('three/phantom', { delays: 3 }),
  'hold-only-when-committed': run('two/holds', { delays: 2 }),
  'hold-only-while-undecided': run('remote/held'),
  'write-below-release': run('remote/heldSkew'),
  'range-not-checked': run('two/phantom'),
  'log-is-skipped': run('two/alone', { protocols: ['2pc'], crashes: 1 }),
  'replicas-decide': run('three/alone', { protocols: ['2pc'], crashes: 1, recoveries: 1, delays: 1 }),
  'vote-is-never-forced': run('two/alone', { protocols: ['o2pc'], crashes: 1 }),
  'precommit-of-one': run('three/alone', { protocols: ['3pc'], crashes: 1, recoveries: 1, delays: 0 }),
  'precommit-wins': run('three/alone', { protocols: ['3pc'], crashes: 1, recoveries: 1, delays: 2 }),
};
