/** The page. It answers an operator's questions in order: what is wrong, on which node, since when, and why. */
import { render, type VNode } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import type { AttentionItem, Problem, Update } from '../model.ts';
import { Attention } from './attention.tsx';
import { Charts } from './charts.tsx';
import { Participants } from './features.tsx';
import { timeOfDay } from './format.ts';
import { Keys } from './keys.tsx';
import { useLive } from './live.ts';
import { Healing, Nodes, Operations } from './nodes.tsx';
import { Command, signs, TextForm } from './parts.tsx';
import { Queues, Sagas } from './queues.tsx';
import { isProblem, redeemLink, storedToken, storeToken } from './requests.ts';
import { Transactions } from './transactions.tsx';
import { Tuning } from './tuning.tsx';
import { Workflows } from './workflows.tsx';

const openCommand = 'npx dtp dashboard';

/** Starts again with another login. Nothing that the previous user saw remains. */
function switchLogin(token: string | null): void {
  storeToken(token);
  location.reload();
}

function Login({ problem }: { problem: Problem }): VNode {
  const [isMalformed, setMalformed] = useState(false);
  const logIn = (text: string): void => {
    const token = text.trim();
    if (/^dtp_[\w-]+$/i.test(token)) switchLogin(token);
    else setMalformed(true);
  };
  const isLink = problem.login === 'link';
  return (
    <main class="login">
      <section>
        <h1>Log in</h1>
        {isMalformed && (
          <p class="problem" role="alert">
            A token begins with dtp_ and has no spaces or quotation marks.
          </p>
        )}
        {!isMalformed && (isLink || storedToken() !== null) && (
          <p class="problem" role="alert">
            {problem.error}
          </p>
        )}
        <p>
          {isLink
            ? 'For a new link, press Enter in the terminal of this command, or start it again:'
            : 'This command logs in with your certificate, password or token, and opens the dashboard:'}
        </p>
        <Command command={openCommand} />
        {!isLink && <TextForm label="Or paste a user’s token" action="Log in" hint="dtp_…" isSecret onSubmit={logIn} />}
      </section>
    </main>
  );
}

function outOfDate({ error }: Problem, { atMs }: Update): AttentionItem {
  return {
    level: 'critical',
    title: 'This page is out of date',
    meaning: `${error} The figures are from ${timeOfDay(atMs)}. The page reconnects by itself.`,
    commands: [{ purpose: 'Open a dashboard that depends on no single node', command: openCommand }],
  };
}

function OtherNodes({ update: { overview } }: { update: Update }): VNode | null {
  const urls = (isProblem(overview) ? [] : overview.nodes).map(({ id, url }) => ({
    id,
    url: new URL(url.replace(/^ws/, 'http')),
  }));
  const others = urls.filter(({ url }) => url.host !== location.host);
  if (others.length === 0 || others.length === urls.length) return null;
  return (
    <nav aria-label="Other nodes">
      The dashboard on other nodes:{' '}
      {others.map(({ id, url }) => (
        <a href={url.href}>{id}</a>
      ))}
    </nav>
  );
}

function Page({ linkProblem }: { linkProblem: Problem | null }): VNode {
  const { update, points, features, problem } = useLive();
  const items = update === null ? [] : problem === null ? update.attention : [outOfDate(problem, update)];
  const title = update === null ? 'dtp' : `${items[0] === undefined ? '' : signs[items[0].level]} ${update.cluster}`;
  useEffect(() => void (document.title = title), [title]);
  if (problem?.login !== undefined) return <Login problem={linkProblem?.login === undefined ? problem : linkProblem} />;
  if (update === null)
    return (
      <main>
        <p class="none" role="status">
          {problem?.error ?? 'Connecting…'}
        </p>
      </main>
    );
  const { overview, atMs } = update;
  const figures = isProblem(overview) ? null : overview;
  return (
    <main class={problem === null ? undefined : 'stale'}>
      <header>
        <h1>{update.cluster}</h1>
        <span class="none">
          {problem === null ? 'Live' : 'Last update'}, <time>{timeOfDay(atMs)}</time>
        </span>
        {storedToken() !== null && (
          <button type="button" onClick={() => switchLogin(null)}>
            Log out
          </button>
        )}
      </header>
      {items.length > 0 && <Attention items={items} />}
      {problem !== null && <OtherNodes update={update} />}
      {isProblem(overview) && (
        <section class="denied">
          <h2>Nodes and transactions are not shown</h2>
          <p class="none">{overview.error}</p>
        </section>
      )}
      {figures && <Healing overview={figures} />}
      {figures && <Operations operations={figures.operations} />}
      {figures && <Nodes overview={figures} />}
      {figures && <Charts points={points} atMs={atMs} overview={figures} />}
      <div class="columns">
        <div>
          {figures && <Transactions figures={figures.transactions} />}
          <Workflows revision={Math.floor(atMs / 10_000)} />
          <Queues features={features} />
          <Sagas features={features} />
          <Participants features={features} />
        </div>
        <Keys />
      </div>
      {figures && <Tuning rows={figures.tuning} />}
    </main>
  );
}

// A new link that is pasted into this tab changes only the fragment.
addEventListener('hashchange', () => location.reload());
void redeemLink().then((linkProblem) => render(<Page linkProblem={linkProblem} />, document.body));
