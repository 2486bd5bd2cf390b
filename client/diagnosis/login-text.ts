/** Formats the warnings about logins. */
import type { NodeStatus } from '../admin/status.ts';
import { duration } from '../text/duration.ts';

export function describeLogins(nodes: readonly NodeStatus[]): string[] {
  const answering = nodes.filter(({ reachable }) => reachable);
  const at = (isMeant: (node: NodeStatus) => boolean, say: (ids: string) => string): string[] =>
    answering.some(isMeant)
      ? [
          say(
            answering
              .filter(isMeant)
              .map(({ id }) => id)
              .join(', '),
          ),
        ]
      : [];
  if (answering.every(({ access }) => access === undefined)) return [];
  const newest = Math.max(...answering.map(({ access }) => access?.version ?? 0));
  return [
    ...at(
      ({ access }) => access?.login !== 'required',
      (ids) => `No login is required at ${ids}: anyone who can connect may read and write all keys`,
    ),
    ...at(
      ({ access }) => (access?.version ?? 0) < newest,
      (ids) => `The newest users and roles are not in force at ${ids}`,
    ),
    ...answering.flatMap(({ id, access }) =>
      (access?.unsecured ?? []).map(
        ({ address, lacks, sessions, agoMs }) =>
          `${id} accepted ${address} without ${lacks}: ${sessions > 0 ? `${sessions} connected` : `last ${duration(agoMs)} ago`}`,
      ),
    ),
  ];
}
