/** A one-off command leaves the turn to the application, if that could not take it back quickly. */
import type { Router } from '../../connection/routing.ts';
import type { SpaceDefinition } from '../../keys/space.ts';
import { rowsOfSpace, scan } from '../../ranges/scan.ts';
import { routersOfCommands } from '../../router-of.ts';

/** An application that was idle for longer than the history reaches has to compare all rows. */
const rowsMax = 10_000;

export async function leavesTurn(router: Router, space: SpaceDefinition): Promise<boolean> {
  if (!routersOfCommands.has(router)) return false;
  // The role of a tenant cannot take a turn.
  return space.tenant !== undefined || isLarge(router, space);
}

export async function isLarge(router: Router, space: SpaceDefinition): Promise<boolean> {
  let count = 0;
  for await (const { rows } of scan(router, rowsOfSpace(space), {}, { keysOnly: true }))
    if ((count += rows.length) > rowsMax) return true;
  return false;
}
