/** `dtp replace --machine`: moves all members of a machine to consecutive ports of another. It can be repeated. */
import { checkAddress } from '../../admin/membership/change-request.ts';
import { allNamed } from '../../admin/membership/maintenance.ts';
import type { Database, NodeStatus } from '../../index.ts';
import { shapeOf } from '../../wire/placement/full-view.ts';
import { exitCodes } from '../exit-codes.ts';
import { processId, withPortRaised } from '../local/process-names.ts';
import { withSchemeOf } from '../../wire/transport/scheme.ts';
import type { Terminal } from '../output/terminal.ts';
import { ChangeRun, type ChangeOptions } from './change-run.ts';

export async function replaceMachine(
  db: Database,
  nodes: readonly NodeStatus[],
  options: ChangeOptions & { readonly machine: string; readonly with: string },
  terminal: Terminal,
): Promise<number> {
  const { view } = await db.members();
  const ids = allNamed('machine', [options.machine], shapeOf(view).members)
    .map(({ id }) => id)
    .sort(new Intl.Collator('en', { numeric: true }).compare);
  const requests = ids.map((id, at) => ({ replace: id, url: withPortRaised(options.with, at) }));
  for (const { replace: id, url } of requests) checkAddress(view, id, url);
  const say = (text: string): void => void (options.json === true || terminal.out(withSchemeOf(nodes, text)));
  say(`Machine ${options.machine} moves: ${requests.map(({ replace: id, url }) => `${id} to ${url}`).join(', ')}.`);
  for (const [at, request] of requests.entries()) {
    const code = await new ChangeRun(
      db,
      request,
      { ...options, wait: false, ...(at > 0 && { yes: true }) },
      terminal,
    ).run(nodes);
    if (code !== exitCodes.done) return code;
  }
  if (options.dryRun === true) return exitCodes.done;
  const [first = ''] = ids;
  const seed = nodes.find(({ id, reachable }) => reachable && !ids.includes(id));
  if (seed !== undefined && ids.every((id, at) => id === processId(first, at)))
    say(`To start them all: dtp node --join ${seed.url} --id ${first} --url ${options.with} --processes ${ids.length}`);
  for (const request of requests) {
    const hasMoved = view.members.some(({ url }) => url === request.url);
    const code = await new ChangeRun(db, request, options, terminal).follow(view, nodes, hasMoved ? [] : nodes);
    if (code !== exitCodes.done) return code;
  }
  return exitCodes.done;
}
