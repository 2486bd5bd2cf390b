/** The key browser, and a key's value with its history. */
import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import type { KeyHistory, KeyPage } from '../model.ts';
import { dateTime } from './format.ts';
import { Dialog, LinkButton, Loaded, Table, TextForm } from './parts.tsx';
import { useJson, withQuery } from './requests.ts';

export function Keys(): VNode {
  /** `cursors` has the start of every page after the first, up to the current one. */
  const [{ prefix, cursors, revision }, setListing] = useState({ prefix: '', cursors: [] as string[], revision: 0 });
  const [shown, setShown] = useState<string | null>(null);
  const [hasValues, setHasValues] = useState(false);
  const cursor = cursors.at(-1);
  const query = { prefix, ...(cursor !== undefined && { cursor }), ...(!hasValues && { keysOnly: '' }) };
  const page = useJson<KeyPage>(withQuery('keys', query), revision);
  const next = page !== null && 'cursor' in page ? page.cursor : null;
  const turn = (to: string[]): void => setListing({ prefix, cursors: to, revision });
  return (
    <section class="keys" aria-labelledby="keys">
      <header>
        <h2 id="keys">Keys</h2>
        <button type="button" aria-pressed={hasValues} onClick={() => setHasValues(!hasValues)}>
          Show values
        </button>
      </header>
      <TextForm
        label="Keys that start with"
        action="List"
        hint='account, or ["account","alice"]'
        onSubmit={(text) => setListing({ prefix: text, cursors: [], revision: revision + 1 })}
      />
      <Loaded result={page}>
        {({ rows }) =>
          rows.length === 0 ? (
            <p class="none">
              No keys.{' '}
              {prefix !== '' && cursor === undefined && (
                <LinkButton onClick={() => setShown(prefix)}>Show the history of this key</LinkButton>
              )}
            </p>
          ) : (
            <Table name="rows" head={hasValues ? ['Key', 'Value'] : ['Key']}>
              {rows.map(({ key, value }) => (
                <tr key={key}>
                  <td class="clipped">
                    <LinkButton onClick={() => setShown(key)}>
                      <code>{key}</code>
                    </LinkButton>
                  </td>
                  {value !== null && (
                    <td class="clipped">
                      <code>{value}</code>
                    </td>
                  )}
                </tr>
              ))}
            </Table>
          )
        }
      </Loaded>
      {/* A disabled button would lose the keyboard focus. */}
      {(next !== null || cursor !== undefined) && (
        <nav aria-label="Pages of keys">
          <button type="button" aria-disabled={cursor === undefined} onClick={() => turn(cursors.slice(0, -1))}>
            Previous
          </button>
          <button type="button" aria-disabled={next === null} onClick={() => next === null || turn([...cursors, next])}>
            Next
          </button>
        </nav>
      )}
      {shown !== null && <KeyDialog name={shown} onClose={() => setShown(null)} />}
    </section>
  );
}

function KeyDialog({ name, onClose }: { name: string; onClose: () => void }): VNode {
  const history = useJson<KeyHistory>(withQuery('key', { key: name }));
  return (
    <Dialog title={name} onClose={onClose}>
      <Loaded result={history}>
        {({ value, expiresAtMs, versions, end }) => (
          <>
            {value === null ? <p>The key is absent.</p> : <pre tabIndex={0}>{value}</pre>}
            {expiresAtMs !== null && <p>It expires at {dateTime(expiresAtMs)}.</p>}
            <h3>History</h3>
            {versions.length > 0 && (
              <Table name="versions" head={['Written', 'Value']}>
                {versions.map((each) => (
                  <tr>
                    <td>
                      <time>{dateTime(each.atMs)}</time>
                      <small>version {each.version}</small>
                    </td>
                    <td>{each.value === null ? <i>deleted</i> : <code>{each.value}</code>}</td>
                  </tr>
                ))}
              </Table>
            )}
            <p class="none">{end}</p>
          </>
        )}
      </Loaded>
    </Dialog>
  );
}
