/** The process that teller.ts starts. */
import { once } from 'node:events';
import { writeSync } from 'node:fs';
import { createRequire } from 'node:module';
import { setImmediate as nextTurn, setTimeout as sleep } from 'node:timers/promises';
import type * as Client from '../../client/index.ts';
import type { Participant } from '../../client/index.ts';
import { Bank } from './bank.ts';
import type { Step, TellerOptions } from './teller.ts';

// The CommonJS bundle loads in a fraction of the time, and tests start dozens of tellers.
const { connect, DtpError } = createRequire(import.meta.url)('dtp-cluster') as typeof Client;

const options = JSON.parse(process.argv[2] as string) as TellerOptions;
process.on('disconnect', () => process.exit(1));
const bank = new Bank(await connect({ nodes: options.nodes, connectTimeoutMs: 60_000 }), options.ports);
const finishing = once(process, 'message');
let isArmed = false;
let isFinishing = false;
let transfers = 0;

/** Synchronous, so that the line survives a SIGKILL in the next statement. */
const report = (line: string): void => void writeSync(1, `${line}\n`);

async function reach(step: Step): Promise<void> {
  if (!isArmed || step !== options.step) return;
  isArmed = false;
  report('reached');
  if (options.dies) process.kill(process.pid, 'SIGKILL');
  await finishing;
}

/** The steps of one transfer. The second participant waits for the first, so that the states between them occur. */
function observed<H>(
  participant: Participant<H>,
  first: { done?: Promise<unknown> },
  isFirst: boolean,
): Participant<H> {
  const inTurn = async <T>(before: Step, work: () => Promise<T>, after: Step): Promise<T> => {
    if (isFirst) return (first.done = reach(before).then(work)) as Promise<T>;
    await nextTurn();
    await first.done?.catch(() => {});
    await reach(before);
    const result = await work();
    await reach(after);
    return result;
  };
  return {
    name: participant.name,
    commit: (branch) => participant.commit(branch),
    rollback: (branch) => participant.rollback(branch),
    pending: (prefix) => participant.pending(prefix),
    identity: () => participant.identity?.() as Promise<string>,
    async forget(branches) {
      await reach('before forget');
      await participant.forget?.(branches);
      await reach('forgotten');
    },
    async begin(name, context) {
      const branch = await participant.begin(name, context);
      if (!isFirst) await reach('begun');
      return {
        handle: branch.handle,
        endWork: () => branch.endWork?.(),
        release: () => branch.release(),
        async prepare() {
          await inTurn(isFirst ? 'before prepare' : 'one prepared', () => branch.prepare(), 'all prepared');
          // The client sends the commit at the end of this turn of the event loop.
          if (!isFirst) void sleep(1).then(() => reach('decision sent'));
        },
        finish(decision) {
          const finish = async (): ReturnType<Participant['commit']> => branch.finish?.(decision);
          if (decision === 'rollback') return finish();
          return inTurn(isFirst ? 'decided' : 'one committed', finish, 'all committed');
        },
      };
    },
  };
}

async function transfer(from: Bank, account: number): Promise<boolean> {
  const id = `${options.name}-${++transfers}`;
  try {
    await from.transfer(id, account, options.timeoutMs);
    report(`acknowledged ${id}`);
    return true;
  } catch (error) {
    if (!(error instanceof DtpError) || error.definite) report(`rejected ${id}`);
    await sleep(100);
    return false;
  }
}

async function keepTransferring(account: number): Promise<void> {
  for (; !isFinishing; await sleep(40)) await transfer(bank, account);
}

const watched = Object.create(bank) as Bank;
const first = {};
watched.billing = observed(bank.billing, first, true);
watched.stock = observed(bank.stock, first, false);

await transfer(watched, 0);
const others = Array.from({ length: options.others }, (_, index) => keepTransferring(1 + index));
isArmed = true;
for (; isArmed; await sleep(20)) await transfer(watched, 0);
await finishing;
isFinishing = true;
await Promise.all(others);
while (!(await transfer(bank, 0)));
await bank.close();
// The process must now end by itself: nothing of the client may keep it alive.
process.channel?.unref();
