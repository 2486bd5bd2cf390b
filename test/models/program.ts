/** The scopes to search: those that must have no violation, and for each mistake one that exposes it. */
import { Company, type CompanyMistake, type CompanyScope } from './company.ts';
import { Decree, type DecreeMistake, type DecreeScope } from './decree.ts';
import { Groups, type GroupsMistake, type GroupsScope } from './groups.ts';
import { Query, type QueryMistake } from './query.ts';
import { Receiver, type ReceiverMistake } from './receiver.ts';
import { search, type Finding } from './search.ts';
import { Succession, type SuccessionMistake } from './succession.ts';

export interface Run<Mistake = never> {
  readonly name: string;
  /** Too large for `npm test`. */
  readonly isLarge: boolean;
  readonly search: (mistake?: Mistake) => Finding;
}

function groups(views: string, workload: GroupsScope['workload'], mishap?: GroupsScope['mishap']): Run<GroupsMistake> {
  const scope = { groups: views, workload, ...(mishap !== undefined && { mishap }) };
  return {
    name: `groups ${Object.values(scope).join(', ')}`,
    isLarge: false,
    search: (mistake) => search(new Groups(scope, mistake)),
  };
}

function decree(scope: DecreeScope): Run<DecreeMistake> {
  const name = `decree ${scope.groups}, ${scope.recoveries + 1} ballots`;
  return { name, isLarge: false, search: (mistake) => search(new Decree(scope, mistake)) };
}

function company(
  travel: CompanyScope['travel'],
  stays: string,
  moves: string,
  clientView: 0 | 1 = 0,
): Run<CompanyMistake> {
  const name = `company of ${stays} and ${moves} in a ${travel}, sent in view ${clientView}`;
  return {
    name,
    isLarge: false,
    search: (mistake) => search(new Company({ travel, stays, moves, clientView }, mistake)),
  };
}

function receiver(views: string): Run<ReceiverMistake> {
  return { name: `receiver ${views}`, isLarge: false, search: (mistake) => search(new Receiver(views, mistake)) };
}

function query(views: string): Run<QueryMistake> {
  return { name: `query ${views}`, isLarge: false, search: (mistake) => search(new Query(views, mistake)) };
}

function succession(...ballots: number[]): Run<SuccessionMistake> {
  const name = `succession with ballots ${ballots.join(', ')}`;
  return { name, isLarge: false, search: (mistake) => search(new Succession(ballots, mistake)) };
}

const large = <Mistake>(run: Run<Mistake>): Run<Mistake> => ({ ...run, isLarge: true });

type Shows<Mistake extends string> = Readonly<Record<Mistake, readonly [run: Run<Mistake>, fault: string]>>;

const missed = 'missed what';
const still = 'stands still';
const twice = 'decided twice';
const get = 'an update and a get';
const slowClock = 'a read and a write by a slow clock';
function withAbsences(views: string, mishap?: GroupsScope['mishap']): Run<GroupsMistake> {
  const scope = { groups: views, workload: get, hasAbsences: true, ...(mishap !== undefined && { mishap }) } as const;
  const { name, isLarge } = groups(views, get, mishap);
  return { name: `${name}, with absent members`, isLarge, search: (mistake) => search(new Groups(scope, mistake)) };
}

const replaced = groups('abc abd', 'two updates');
const shrunk = large(groups('abc ab', get, 'lost disk'));
const wiped = large(groups('abc abd', get, 'lost disk'));

const ofGroups: Shows<GroupsMistake> = {
  'a newcomer is in sync at once': [replaced, missed],
  'a vote while out of sync': [replaced, missed],
  'a vote in a group that has changed': [replaced, missed],
  'an answer while out of sync': [groups('abc abd', get), missed],
  'an answer in a group that has changed': [groups('abc abd', get), missed],
  'one witness is enough': [replaced, missed],
  'a witness has not adopted the view': [groups('a b', 'two updates'), missed],
  'a witness does not wait for what it voted on': [replaced, missed],
  'a witness keeps its read watermark to itself': [groups('a b', slowClock), missed],
  'who has left is a witness though it has lost data': [wiped, missed],
  'who has left must be in sync': [large(groups('abc abd abe', 'one update', 'death')), still],
  'who returns does not count itself': [groups('abc abd abc', 'one update', 'death'), still],
  'who has left applies no outcomes': [replaced, missed],
  'who has left is not asked': [groups('abc abd', 'one update', 'death'), still],
  'who stays does not count itself': [groups('abc ab', 'one update', 'death'), still],
  'who has lost data counts itself': [groups('abc', get, 'lost disk'), missed],
  'a newcomer needs the present group too': [groups('a b', 'two updates'), still],
  'only witnesses answer': [groups('ab abc', get, 'lost disk'), still],
  'half of a group need not answer a newcomer': [groups('ab abc', get, 'lost disk'), missed],
  'after a loss half of a group need not answer': [large(groups('abcd abc', get, 'lost disk')), missed],
  'after a loss the present group is enough': [shrunk, missed],
  'after a loss the earlier group is enough': [groups('ab abc', get, 'lost disk'), missed],
  'damage is no loss': [groups('ab abc', get, 'damage'), missed],
  'no vote gate': [groups('abc', get, 'lost disk'), missed],
  'a witness does not tell of lost disks': [wiped, missed],
  'evidence outlives the disk of its witness': [wiped, missed],
  'evidence from before a move is settled counts after that': [shrunk, missed],
  'a move before the last one is settled': [groups('abc ab a', get), missed],
  'a move is settled before the checkpoint': [large(groups('abc ab a', get, 'restart')), missed],
  'a removal settles without a majority': [withAbsences('abc ab a'), missed],
  'two replicas are removed at once': [groups('abc ab a', get), missed],
  'who has left forgets the view in a restart': [groups('a b', 'two updates', 'restart'), missed],
  'a restart restores locks by the present group': [groups('a b', 'two updates', 'restart'), missed],
  'a checkpoint leaves out the read watermark': [groups('a b', slowClock, 'restart'), missed],
};

const recovered = decree({ groups: 'abc abd', recoveries: 1 });

const ofDecree: Shows<DecreeMistake> = {
  'a recovery in the present group': [recovered, twice],
  'a proposal to the present group': [recovered, twice],
  'a fast commit by those who stay': [recovered, twice],
  'who has left forgets its vote': [recovered, twice],
};

const ofCompany: Shows<CompanyMistake> = {
  'the view of a client is checked before the queue only': [company('batch', 'a', 'a b'), twice],
  'a batch gets a vote if its home has not moved': [company('batch', 'a', 'a b'), twice],
  'a round gets votes if its first part has not moved': [company('round', 'a', 'a b'), twice],
  'a witness waits only for batches that are at home in the partition': [company('batch', 'a', 'a b'), missed],
  'a batch is recovered in the view of the client that asks': [company('batch', 'a', 'b a', 1), twice],
  'a common record is dropped with its first part': [company('round', 'a', 'a b'), twice],
  'a common record is written again with the present epoch': [company('round', 'a', 'a b'), twice],
};

const evacuated = receiver('abc abd bcd');

const ofReceiver: Shows<ReceiverMistake> = {
  'a partial vote counts everywhere': [evacuated, missed],
  'a coordinator counts a partial vote everywhere': [evacuated, missed],
  'a recovery counts a partial vote everywhere': [evacuated, missed],
  'a resync completes a partial vote': [evacuated, missed],
};

const ofQuery: Shows<QueryMistake> = {
  'an answer without a former group that the client named': [query('abc abd'), twice],
  'an answer without former groups is recorded': [query('abc abd'), twice],
  'a denial is no promise': [query('abc abd'), twice],
};

const ofSuccession: Shows<SuccessionMistake> = {
  'the view’s key is written after the handover': [succession(1, 2), twice],
  'the handover does not read the view’s key': [succession(1, 2), twice],
  'a ballot is promised twice': [large(succession(1, 1, 2)), twice],
  'an accepted view is ignored': [succession(1, 2), twice],
  'an acceptance overwrites a later promise': [succession(1, 2), twice],
  'one register chooses a view': [succession(1, 2), twice],
  'a register of the next view counts as empty': [succession(1, 2), twice],
};

function planted<Mistake extends string>(shows: Shows<Mistake>) {
  return (Object.keys(shows) as Mistake[]).map((name) => {
    const [run, fault] = shows[name];
    return { name, run: run as Run, fault, search: () => run.search(name) };
  });
}

export const mistakes = [
  ...planted(ofGroups),
  ...planted(ofDecree),
  ...planted(ofCompany),
  ...planted(ofReceiver),
  ...planted(ofQuery),
  ...planted(ofSuccession),
];

const further: readonly Run[] = [
  ...['a ab abc', 'abc abd ade'].map(query),
  receiver('ab abc bc'),
  ...['a ab abc', 'a ab b', 'abc abcd'].map((views) => groups(views, 'two updates')),
  ...[
    ...['a ab', 'ab abc', 'abc ab', 'abc abd'].flatMap((views) => [
      groups(views, 'two updates', 'lost disk'),
      groups(views, get, 'damage'),
      groups(views, slowClock, 'restart'),
    ]),
    groups('ab abc', slowClock, 'lost disk'),
    ...['abcd abc ab', 'abcd abc abd'].map((views) => withAbsences(views)),
    withAbsences('abcd abc', 'lost disk'),
    ...['ab abc bc', 'ab abc ab', 'abc abd abc'].map((views) => groups(views, 'two updates')),
    ...['abc abd ade', 'abc abd abe', 'abc abcd abd', 'abc abcd abcde', 'abcd abc ab'].map((views) =>
      groups(views, get),
    ),
    ...['abc abcd', 'a ab abc', 'ab abc bc', 'ab abc ab'].map((views) => groups(views, get, 'lost disk')),
    groups('abc abd abe', 'one update', 'lost disk'),
    ...(['lost disk', 'damage'] as const).map((mishap) => groups('abc abd abc', get, mishap)),
    ...['abc abcd', 'abcd abc', 'abc abd ade', 'abc abcd abcde'].map((views) => groups(views, 'one update', 'death')),
    ...['abc abd', 'ab abc', 'abc abcd'].map((views) => decree({ groups: views, recoveries: 2 })),
    succession(1, 2, 3),
    decree({ groups: 'abcd abc', recoveries: 1 }),
    company('batch', 'abc', 'abc abd'),
    company('batch', 'abc', 'abd abc', 1),
    company('round', 'abc', 'abc abd'),
    company('round', 'ab', 'ac ab', 1),
  ].map(large<never>),
];

/** Without duplicates. A scope that exposes a mistake must also pass without it, or it proves nothing. */
export const runs: readonly Run[] = [...mistakes.map(({ run }) => run), ...further].filter(
  (run, at, all) => all.findIndex(({ name }) => name === run.name) === at,
);
