/** Mistakes in the gateway's receipts. unit-tests.json names the tests that catch them. */
import type { PlantedBug } from '../bug.ts';

const bug = (name: string, wrong: string, file: string, find: string, replace: string): PlantedBug => ({
  name: `gateway-${name}`,
  wrong,
  patches: [{ module: `client/gateway/handler/${file}.ts`, find, replace }],
});

export const gatewayBugs: readonly PlantedBug[] = [
  bug(
    'absence-unchecked',
    'A write commits although its receipt exists.',
    'receipt',
    '$tx.deleteVersion($key, 0);',
    '',
  ),
  bug(
    'refusal-without-receipt',
    'A delayed attempt commits after a failed condition.',
    'receipts',
    'return refuse($tx, $receipts, $error);',
    'return (await find($tx, $receipts)) ?? refuse($tx, [], $error);',
  ),
  bug(
    'late-refusal-without-receipt',
    'A refusal by a hook ignores the receipts.',
    'receipts',
    '!isRefusal($error)',
    'true',
  ),
  bug('old-request-accepted', 'A request may be older than its receipt.', 'receipts', '$age > ageMsMax', 'false'),
  bug(
    'parts-share-receipt',
    'All transactions of a batch have one receipt.',
    'receipts',
    'this.$of(tables, part)',
    'this.$of(tables, 0)',
  ),
  bug('receipt-of-any-login', 'All logins share their receipts.', 'handler', 'login: login', "login: ''"),
  bug(
    'receipt-of-any-request',
    'A receipt answers another request with its token.',
    'receipt',
    '$row[0] !== this.$request',
    'false',
  ),
  bug(
    'unknown-outcome-repeated',
    'A write without a receipt gets status 500.',
    'handler',
    '$writes?.isSafeToRepeat === false',
    'false',
  ),
];
