import assert from 'node:assert/strict';

const lost = () => Promise.reject(new Error('lost'));

/**
 * Leaves the key `id` held, as a client does that dies after its deciding branch has ended. Resolves to the branch's name.
 * The handle must have no working participant of this name, which would recover it.
 */
export async function leaveUndecided(db, participant, id, ending, write = () => {}) {
  const stopping = new AbortController();
  let name;
  const doomed = {
    ...{ name: participant.name, decides: true, commit: lost, rollback: lost, pending: lost },
    keepDecisionsMs: participant.keepDecisionsMs,
    identity: () => participant.identity(),
    outcome: () => (stopping.abort(), lost()),
    async begin(given, context) {
      const branch = await participant.begin((name = given), context);
      const finish = branch.finish.bind(branch);
      return Object.assign(branch, { finish: () => finish(ending).then(lost) });
    },
  };
  const work = async (tx) => (tx.set(id, true), write(await tx.join(doomed)));
  await assert.rejects(db.transaction(work, { signal: stopping.signal, timeoutMs: 60_000 }), {
    code: 'outcome-unknown',
  });
  return name;
}

export const statesOf = ({ open }) => open.map(({ state }) => state);
