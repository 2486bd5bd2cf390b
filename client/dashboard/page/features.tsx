/** The head of a feature's panel, and the branches that are in doubt in other databases. */
import type { VNode } from 'preact';
import type { Features } from '../model.ts';
import { duration, timeOfDay } from './format.ts';
import { Loaded, NumberCell, Table } from './parts.tsx';
import { getJson } from './requests.ts';

export function Head({ id, title, features }: { id: string; title: string; features: Features | null }): VNode {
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
