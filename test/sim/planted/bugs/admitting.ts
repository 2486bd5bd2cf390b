/** Planted bugs in authentication and authorization. */
import type { PlantedBug } from '../bug.ts';

const [rights, needs, users, visitor] = [
  'node/access/rights.ts',
  'node/access/permissions.ts',
  'node/access/users.ts',
  'node/access/authenticated-client.ts',
];
const channel = 'client/wire/transport/channel.ts';

const inRuns = { faults: ['access'] } as const;

export const admittingBugs: readonly PlantedBug[] = [
  {
    name: 'byte-behind-prefix-ignored',
    trial: 'matrix',
    wrong: "A key matches a prefix if it starts with the prefix's bytes, even if they end inside a string.",
    patches: [{ module: rights, find: '$key.charCodeAt($prefix.length) !== 0xff', replace: 'true' }],
  },
  {
    name: 'only-first-key-checked',
    trial: 'matrix',
    wrong: 'Only the first key of a request is checked for permission.',
    patches: [
      {
        module: needs,
        find: '$keys.find($isForeign)',
        where: ['`${$right} ${$words}`'],
        replace: '$keys.slice(0, 1).find($isForeign)',
      },
    ],
  },
  {
    name: 'operations-unchecked',
    trial: 'matrix',
    wrong: 'The keys of atomic operations are not checked for permission.',
    patches: [{ module: needs, find: 'operationSubjects($operations)', replace: 'operationSubjects([])' }],
  },
  {
    name: 'end-of-range-unchecked',
    trial: 'matrix',
    wrong: 'A range is readable if its start is readable.',
    patches: [
      {
        module: rights,
        in: 'mayReadRange',
        find: '$from >= $prefix && $to <= $end',
        replace: '$from >= $prefix && $from <= $end',
      },
    ],
  },
  {
    name: 'ticket-for-any-number',
    trial: 'matrix',
    wrong: 'A ticket is also valid for transaction numbers after its own.',
    patches: [{ module: 'node/access/tickets.ts', find: '$number < $first + $count', replace: 'true' }],
  },
  {
    name: 'outcome-without-ticket',
    ...inRuns,
    wrong: 'A client without a ticket gets the outcome, as clients without a login do.',
    patches: [{ module: 'node/access/tickets.ts', in: 'isTicketFor', find: 'return false;', replace: 'return true;' }],
  },
  {
    name: 'turn-shows-values',
    ...inRuns,
    wrong: 'A reservation returns the values of write-only keys.',
    patches: [{ module: needs, in: 'withFairTurn', find: '$rights.mayRead', replace: '$rights.mayWrite' }],
  },
  {
    name: 'look-up-before-check',
    ...inRuns,
    wrong: 'Absent keys can be read without permission, so a refusal reveals that a key exists.',
    patches: [
      {
        module: 'node/access/authorizer.ts',
        find: 'if ($lack === null) return null;',
        where: ['$options: AuthorizerOptions', '$need($message, $who, this.$facts)'],
        replace: `if ($lack === null) return null;
    const plantedStore = this.$options.store as Store;
    if ($message[0] === Tag.get && $message[4].every((plantedKey) => !plantedStore.entry(plantedKey)?.value)) return null;`,
      },
    ],
  },
  {
    name: 'rights-of-login-kept',
    ...inRuns,
    wrong: 'A session keeps the permissions that its user had at login.',
    patches: [
      {
        module: visitor,
        in: 'follow',
        find: '$users.rightsOf(this.identity)',
        replace: '$users.rightsOf(this.identity) && this.rights',
      },
    ],
  },
  {
    name: 'revoked-token-stays-in',
    ...inRuns,
    wrong: 'A session stays open as long as its user has any token.',
    patches: [{ module: users, find: 'isSame($kept, $shown)', replace: '$kept !== undefined' }],
  },
  {
    name: 'older-users-replace-newer',
    trial: 'greetings',
    wrong: 'A node applies the access record that it received last, even if that record is older.',
    patches: [
      {
        module: 'node/reserved/notices.ts',
        in: 'learn',
        find: 'if ($version <= this.$versionOf($key)) return;',
        where: ['this.$followers.get($key)?.($notice);', 'Uint8Array.from($value)'],
        replace: `if ($version <= this.$versionOf($key)) {
      return this.$followers.get($key)?.({ key: $key, version: $version, value: $value });
    }`,
      },
    ],
  },
  {
    name: 'new-salt-for-strangers',
    trial: 'greetings',
    wrong: 'An unknown user gets a different salt each time, while an existing user always gets the same one.',
    patches: [
      {
        module: 'node/access/logins.ts',
        find: '$users.saltOf($name)',
        where: ['randomBytes($runtime, nonceBytes)'],
        replace: '$users.withPassword($name) === null ? randomBytes($runtime, nonceBytes) : $users.saltOf($name)',
      },
    ],
  },
  {
    name: 'user-passes-for-node',
    trial: 'greetings',
    wrong: 'The certificate of a user with the same name as a node is accepted as that node’s.',
    patches: [{ module: channel, in: 'certificateMismatch', find: "$certificate.kind === 'node'", replace: 'true' }],
  },
  {
    name: 'node-speaks-for-another',
    trial: 'greetings',
    wrong: 'Any node’s certificate is accepted for every node.',
    patches: [{ module: channel, in: 'certificateMismatch', find: '$certificate.name === $node', replace: 'true' }],
  },
];
