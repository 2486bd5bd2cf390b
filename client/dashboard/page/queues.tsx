/** Queues with their jobs, and unfinished sagas. */
import type { VNode } from 'preact';
import { useRef, useState } from 'preact/hooks';
import type { Features, JobDetails, QueueDetails, QueueRow, SagaDetails } from '../model.ts';
import { Head } from './features.tsx';
import { count, dateTime, duration, unknown } from './format.ts';
import { Command, Dialog, LinkButton, Loaded, NumberCell, Table, TextForm } from './parts.tsx';
import { isProblem, useJson, withQuery } from './requests.ts';

const tabs = [
  ['waiting', 'Waiting', 'depth'],
  ['running', 'Running', ''],
  ['delayed', 'Delayed', 'delayed'],
  ['dead', 'Dead', 'deadLetters'],
] as const;

const atLeast = (value: number, isCapped: boolean): string => `${count(value)}${isCapped ? '+' : ''}`;
const toSecond = (atMs: number): string => dateTime(atMs).slice(0, -4);
const NoWorker = (): VNode => <small class="problem">has work, but no worker</small>;

function QueueTable({ queues, onOpen }: { queues: readonly QueueRow[]; onOpen?: (name: string) => void }): VNode {
  return (
    <Table name="cards" head={['Queue', 'Depth#', 'Oldest#', 'Running#', 'Delayed#', 'Workers#', 'Dead#']}>
      {queues.map(({ name, capped, notes, ...queue }) => (
        <tr key={name} class={queue.deadLetters > 0 || queue.lacksWorker || notes.length > 0 ? 'warning' : undefined}>
          <th scope="row" class="wide">
            {onOpen === undefined ? name : <LinkButton onClick={() => onOpen(name)}>{name}</LinkButton>}
            {queue.paused && <small>paused</small>}
            {queue.limit !== null && <small>limit: {queue.limit}</small>}
            {queue.lacksWorker && <NoWorker />}
            {notes.map((note) => (
              <small class="problem">{note}</small>
            ))}
          </th>
          <NumberCell label="Depth">{atLeast(queue.depth, capped.includes('depth'))}</NumberCell>
          <NumberCell label="Oldest">{duration(queue.oldestAgeMs) || unknown}</NumberCell>
          <NumberCell label="Running">{count(queue.running)}</NumberCell>
          <NumberCell label="Delayed">{atLeast(queue.delayed, capped.includes('delayed'))}</NumberCell>
          <NumberCell label="Workers">{count(queue.workers)}</NumberCell>
          <NumberCell label="Dead">{atLeast(queue.deadLetters, capped.includes('deadLetters'))}</NumberCell>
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

function More({ shown, command }: { shown: number; command: string | null }): VNode | null {
  if (command === null) return null;
  return (
    <>
      <p class="none">These are the first {shown}. This command lists more:</p>
      <Command command={command} />
    </>
  );
}

function JobTable({ details, onOpen }: { details: QueueDetails; onOpen: (id: string) => void }): VNode {
  const { state, jobs } = details;
  const time = state === 'dead' ? 'Failed' : 'Due';
  if (jobs.length === 0) return <p class="none">There are no {state} jobs.</p>;
  return (
    <Table name="cards jobs" head={['Job', `${time}#`, 'Attempts#']}>
      {jobs.map(({ id, label, remark, lastError, atMs, attempts }) => (
        <tr key={id}>
          <th scope="row" class="wide">
            <LinkButton onClick={() => onOpen(id)}>{label}</LinkButton>
            {remark !== '' && <small>{remark}</small>}
            {lastError !== '' && <small class="problem">{lastError}</small>}
          </th>
          <NumberCell label={time}>{toSecond(atMs)}</NumberCell>
          <NumberCell label="Attempts">{count(attempts)}</NumberCell>
        </tr>
      ))}
    </Table>
  );
}

function QueueDialog({ name, onClose }: { name: string; onClose: () => void }): VNode {
  const [{ state, revision }, setTab] = useState({ state: '', revision: 0 });
  const [job, setJob] = useState<string | null>(null);
  const loaded = useJson<QueueDetails>(withQuery('jobs', { name, ...(state !== '' && { state }) }), revision);
  // The previous tab stays while the next one loads, so that the buttons keep the keyboard focus.
  const last = useRef(loaded);
  last.current = loaded ?? last.current;
  return (
    <>
      <Dialog title={`Queue ${name}`} onClose={onClose}>
        <Loaded result={last.current}>
          {(details) => (
            <>
              <QueueTable queues={[details.queue]} />
              {details.schedules.map((each) => (
                <p>
                  Schedule <b>{each.name}</b>{' '}
                  <small>
                    {each.rule}; next at {toSecond(each.nextAtMs)}
                  </small>
                </p>
              ))}
              <TextForm label="Job id" action="Find" hint="order-17" onSubmit={(id) => setJob(id || null)} />
              <nav aria-label="States of jobs">
                {tabs.map(([each, title, field]) => (
                  <button
                    type="button"
                    aria-pressed={each === details.state}
                    onClick={() => setTab({ state: each, revision: revision + 1 })}
                  >
                    {title}{' '}
                    {atLeast(details.counts[each], details.counts[each] > 0 && details.queue.capped.includes(field))}
                  </button>
                ))}
              </nav>
              <JobTable details={details} onOpen={setJob} />
              <More shown={details.jobs.length} command={details.listAll} />
            </>
          )}
        </Loaded>
      </Dialog>
      {job !== null && <JobDialog name={name} id={job} onClose={() => setJob(null)} />}
    </>
  );
}

function JobDialog({ name, id, onClose }: { name: string; id: string; onClose: () => void }): VNode {
  const details = useJson<JobDetails>(withQuery('job', { name, id }));
  return (
    <Dialog title={`Job ${details === null || isProblem(details) ? '' : details.label}`} onClose={onClose}>
      <Loaded result={details}>
        {({ state, remark, attempts, atMs, enqueuedAtMs, priority, orderBy, message, errors, command }) => (
          <>
            <p>
              <b>{state}</b>
              {remark !== '' && `, ${remark}`}
            </p>
            <p class="none">
              Enqueued at {toSecond(enqueuedAtMs)}, {state === 'dead' ? 'failed' : 'due'} at {toSecond(atMs)}, attempts:{' '}
              {attempts}, priority: {priority}
              {orderBy !== null && `, ordering key: ${orderBy}`}
            </p>
            <pre tabIndex={0}>{message}</pre>
            <Command command={command} />
            {errors.length > 0 && <h3>Errors</h3>}
            {errors.map((error) => (
              <details>
                <summary>
                  <time>{toSecond(error.atMs)}</time> <span class="problem">{error.message}</span>
                </summary>
                <pre tabIndex={0}>{error.stack || 'The error has no stack.'}</pre>
              </details>
            ))}
          </>
        )}
      </Loaded>
    </Dialog>
  );
}

export function Sagas({ features }: { features: Features | null }): VNode {
  const [shown, setShown] = useState<string | null>(null);
  return (
    <section class="sagas" aria-labelledby="sagas">
      <Head id="sagas" title="Sagas" features={features} />
      <Loaded result={features?.sagas ?? null}>
        {(sagas) =>
          sagas.length === 0 ? (
            <p class="none">There are no sagas.</p>
          ) : (
            <Table name="cards" head={['Saga', 'Running#', 'Compensating#', 'Workers#', 'Stuck#']}>
              {sagas.map(({ name, running, compensating, stuck, workers, isCapped }) => {
                const lacksWorker = workers === 0 && running + compensating + stuck > 0;
                return (
                  <tr key={name} class={stuck > 0 || lacksWorker ? 'warning' : undefined}>
                    <th scope="row" class="wide">
                      <LinkButton onClick={() => setShown(name)}>{name}</LinkButton>
                      {lacksWorker && <NoWorker />}
                    </th>
                    <NumberCell label="Running">{atLeast(running, isCapped)}</NumberCell>
                    <NumberCell label="Compensating">{atLeast(compensating, isCapped)}</NumberCell>
                    <NumberCell label="Workers">{count(workers)}</NumberCell>
                    <NumberCell label="Stuck">{atLeast(stuck, isCapped)}</NumberCell>
                  </tr>
                );
              })}
            </Table>
          )
        }
      </Loaded>
      {features !== null && isProblem(features.sagas) && (
        <TextForm label="Saga name" action="Show" hint="checkout" onSubmit={(name) => setShown(name || null)} />
      )}
      {shown !== null && <SagaDialog name={shown} onClose={() => setShown(null)} />}
    </section>
  );
}

function SagaDialog({ name, onClose }: { name: string; onClose: () => void }): VNode {
  const details = useJson<SagaDetails>(withQuery('saga', { name }));
  return (
    <Dialog title={`Saga ${name}`} onClose={onClose}>
      <Loaded result={details}>
        {({ unfinished, listAll }) => (
          <>
            {unfinished.length === 0 && <p class="none">None is unfinished.</p>}
            {unfinished.map(({ id, status, step, startedAtMs, cause, lastError, command }) => (
              <article class="saga">
                <p>
                  <b>{id}</b> is {status} at step <b>{step}</b> <small>started at {toSecond(startedAtMs)}</small>
                </p>
                {cause !== null && <small>It compensates because of {cause}</small>}
                {lastError !== '' && <p class="problem">{lastError}</p>}
                {command !== null && <small>If you have done this step by hand:</small>}
                {command !== null && <Command command={command} />}
              </article>
            ))}
            <More shown={unfinished.length} command={listAll} />
          </>
        )}
      </Loaded>
    </Dialog>
  );
}
