/** Queues with their dead letters, and the branches that are in doubt in other databases. */
import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import type { Features, QueueDetails, QueueRow } from '../model.ts';
import { count, dateTime, duration, timeOfDay, unknown } from './format.ts';
import { Command, Dialog, LinkButton, Loaded, NumberCell, Table, TextForm } from './parts.tsx';
import { getJson, isProblem, useJson, withQuery } from './requests.ts';

function Head({ id, title, features }: { id: string; title: string; features: Features | null }): VNode {
  return (
    <header>
      <h2 id={id}>
        {title} {features !== null && <small>at {timeOfDay(features.atMs)}</small>}
      </h2>
      <button type="button" aria-label={`Refresh ${title}`} onClick={() => void getJson('refresh')}>
        Refresh
      </button>
    </header>
  );
}

function QueueTable({ queues, onOpen }: { queues: readonly QueueRow[]; onOpen?: (name: string) => void }): VNode {
  return (
    <Table name="cards" head={['Queue', 'Depth#', 'Oldest#', 'Running#', 'Delayed#', 'Workers#', 'Dead#']}>
      {queues.map(({ name, paused, depth, oldestAgeMs, running, delayed, workers, deadLetters }) => (
        <tr key={name} class={deadLetters > 0 ? 'warning' : undefined}>
          <th scope="row" class="wide">
            {onOpen === undefined ? name : <LinkButton onClick={() => onOpen(name)}>{name}</LinkButton>}
            {paused && <small>paused</small>}
          </th>
          <NumberCell label="Depth">{count(depth)}</NumberCell>
          <NumberCell label="Oldest">{duration(oldestAgeMs) || unknown}</NumberCell>
          <NumberCell label="Running">{count(running)}</NumberCell>
          <NumberCell label="Delayed">{count(delayed)}</NumberCell>
          <NumberCell label="Workers">{count(workers)}</NumberCell>
          <NumberCell label="Dead">{count(deadLetters)}</NumberCell>
        </tr>
      ))}
    </Table>
  );
}

export function Queues({ features }: { features: Features | null }): VNode {
  const [shown, setShown] = useState<string | null>(null);
  return (
    <section class="queues" aria-labelledby="queues">
      <Head id="queues" title="Queues" features={features} />
      <Loaded result={features?.queues ?? null}>
        {(queues) =>
          queues.length === 0 ? (
            <p class="none">There are no queues.</p>
          ) : (
            <QueueTable queues={queues} onOpen={setShown} />
          )
        }
      </Loaded>
      {/* A user who may read one queue may not list all. */}
      {features !== null && isProblem(features.queues) && (
        <TextForm label="Queue name" action="Show" hint="mails" onSubmit={(name) => setShown(name || null)} />
      )}
      {shown !== null && <QueueDialog name={shown} onClose={() => setShown(null)} />}
    </section>
  );
}

function QueueDialog({ name, onClose }: { name: string; onClose: () => void }): VNode {
  const details = useJson<QueueDetails>(withQuery('queue', { name }));
  return (
    <Dialog title={`Queue ${name}`} onClose={onClose}>
      <Loaded result={details}>
        {({ queue, deadLetters }) => (
          <>
            <QueueTable queues={[queue]} />
            <h3>
              Dead letters {queue.deadLetters > deadLetters.length && <small>the first {deadLetters.length}</small>}
            </h3>
            {deadLetters.length === 0 && <p class="none">None.</p>}
            {deadLetters.map(({ id, attempts, failedAtMs, error, message, retry }) => (
              <article class="letter">
                <p>
                  <b>{id}</b>{' '}
                  <small>
                    attempts: {attempts}
                    {failedAtMs !== null && `, the last at ${dateTime(failedAtMs)}`}
                  </small>
                </p>
                <p class="problem">{error}</p>
                <pre>{message}</pre>
                <Command command={retry} />
              </article>
            ))}
          </>
        )}
      </Loaded>
    </Dialog>
  );
}

export function Participants({ features }: { features: Features | null }): VNode {
  return (
    <section class="participants" aria-labelledby="participants">
      <Head id="participants" title="In-doubt participants" features={features} />
      <Loaded result={features?.branches ?? null}>
        {(branches) =>
          branches.length === 0 ? (
            <p class="none">The cluster’s records show no branch in doubt.</p>
          ) : (
            <Table name="branches" head={['Participant', 'State', 'Age#']}>
              {branches.map(({ participant, branch, ageMs, state, reason }) => (
                <tr key={branch}>
                  <th scope="row">
                    {participant}
                    <small>
                      <code>{branch}</code>
                    </small>
                  </th>
                  <td>
                    <b>{state}</b>
                    <small>{reason}</small>
                  </td>
                  <NumberCell>{duration(ageMs)}</NumberCell>
                </tr>
              ))}
            </Table>
          )
        }
      </Loaded>
    </section>
  );
}
