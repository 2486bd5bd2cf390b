/** The unfinished runs of workflows, and one run as a timeline of its steps. */
import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import type { Level, RunList, RunName, RunTimeline } from '../model.ts';
import { count, dateTime, duration } from './format.ts';
import { Command, Dialog, LinkButton, Loaded, Sign, Table } from './parts.tsx';
import { isProblem, useJson, withQuery } from './requests.ts';

const levels: Record<string, Level | undefined> = {
  completed: 'ok',
  stuck: 'critical',
  failed: 'critical',
  retrying: 'warning',
  cancelled: 'warning',
  'timed-out': 'warning',
  compensating: 'warning',
  compensated: 'warning',
  terminated: 'critical',
};

function Status({ status }: { status: string }): VNode {
  const level = levels[status];
  return (
    <span class="run-status">
      {level && <Sign level={level} />} {status}
    </span>
  );
}

/** A change of `revision` loads the list again. */
export function Workflows({ revision }: { revision: number }): VNode {
  const [{ workflow, searches }, setSearch] = useState({ workflow: '', searches: 0 });
  const [shown, setShown] = useState<RunName | null>(null);
  const list = useJson<RunList>(withQuery('runs', { workflow }), revision + searches);
  const find = (event: Event): void => {
    event.preventDefault();
    const form = new FormData(event.currentTarget as HTMLFormElement);
    const run = { workflow: form.get('workflow') as string, id: form.get('run') as string };
    setSearch({ workflow: run.workflow, searches: searches + 1 });
    if (run.id !== '') setShown(run);
  };
  return (
    <section class="workflows" aria-labelledby="workflows">
      <h2 id="workflows">Workflows</h2>
      {list !== null && isProblem(list) ? (
        <p class="none">{list.error}</p>
      ) : (
        <Loaded result={list}>
          {({ runs, hasMore }) =>
            runs.length === 0 ? (
              <p class="none">No unfinished runs.</p>
            ) : (
              <>
                <Table name="runs" head={['Run', 'Status', 'Waits for']}>
                  {runs.map((run) => (
                    <tr key={`${run.workflow}\0${run.id}`}>
                      <td class="clipped">
                        <LinkButton onClick={() => setShown(run)}>
                          {run.workflow} {run.id}
                        </LinkButton>
                      </td>
                      <td>
                        <Status status={run.status} />
                      </td>
                      <td class="clipped">{run.note}</td>
                    </tr>
                  ))}
                </Table>
                {hasMore && <p class="none">There are more runs. Stuck ones come first.</p>}
              </>
            )
          }
        </Loaded>
      )}
      <form onSubmit={find}>
        <label>
          Workflow
          <input name="workflow" placeholder="checkout" spellcheck={false} autocapitalize="none" />
        </label>
        <label>
          Run, even if finished
          <input name="run" placeholder="order-17" spellcheck={false} autocapitalize="none" />
        </label>
        <button type="submit">Find</button>
      </form>
      {shown !== null && <RunDialog name={shown} revision={revision} onShow={setShown} />}
    </section>
  );
}

type OnShow = (run: RunName | null) => void;

function RunDialog({
  name: { workflow, id },
  revision,
  onShow,
}: {
  name: RunName;
  revision: number;
  onShow: OnShow;
}): VNode {
  const result = useJson<RunTimeline>(withQuery('run', { workflow, id }), revision);
  return (
    <Dialog title={`${workflow} ${id}`} onClose={() => onShow(null)}>
      <Loaded result={result}>
        {(run) => (
          <>
            <p>
              <Status status={run.status} />
              {run.note && `: ${run.note}`}
            </p>
            <p class="none">
              Started {dateTime(run.startMs)}
              {run.version !== null && ` with version ${run.version}`}.{' '}
              {run.omittedSteps > 0 && `The first ${count(run.omittedSteps)} steps are not shown. `}
              {run.parent && <LinkButton onClick={() => onShow(run.parent)}>Show its parent</LinkButton>}
            </p>
            {run.input && (
              <p>
                Input: <code>{run.input}</code>
              </p>
            )}
            {run.result && (
              <p>
                Result: <code>{run.result}</code>
              </p>
            )}
            {run.steps.length > 0 && <Timeline run={run} onShow={onShow} />}
            <Command command={run.command} />
          </>
        )}
      </Loaded>
    </Dialog>
  );
}

function Timeline({ run: { steps }, onShow }: { run: RunTimeline; onShow: OnShow }): VNode {
  const firstMs = Math.min(...steps.map(({ startMs }) => startMs));
  const spanMs = Math.max(1, ...steps.map(({ endMs }) => endMs - firstMs));
  const share = (ms: number): string => `${(98 * Math.max(0, ms)) / spanMs}%`;
  return (
    <Table name="run-steps" head={['Step', 'Status', `Timeline (${duration(spanMs)})`]}>
      {steps.map(({ name, kind, status, startMs, endMs, dueAtMs, attempts, note, child }) => (
        <tr>
          <td>
            {child === null ? name : <LinkButton onClick={() => onShow(child)}>{name}</LinkButton>}
            <small>{kind}</small>
          </td>
          <td>
            {name && (
              <>
                <Status status={status} />
                <small>
                  {duration(Math.max(0, endMs - startMs))}
                  {attempts > 1 && `, ${attempts} attempts`}
                </small>
              </>
            )}
          </td>
          <td>
            <div
              class={`run-bar ${levels[status] ?? ''}`}
              title={dateTime(startMs)}
              style={{ marginLeft: share(startMs - firstMs), width: share(endMs - startMs) }}
            />
            <small>
              {note} {dueAtMs !== null && `(due ${dateTime(dueAtMs)})`}
            </small>
          </td>
        </tr>
      ))}
    </Table>
  );
}
