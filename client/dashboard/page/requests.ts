/** Requests to the dashboard's server. The login stays in this tab's storage, because a cookie would go to every port of the host. */
import { useEffect, useState } from 'preact/hooks';
import type { Problem } from '../model.ts';

const storageKey = 'dtp-login';

export const storedToken = (): string | null => sessionStorage.getItem(storageKey);

export function storeToken(token: string | null): void {
  if (token === null) sessionStorage.removeItem(storageKey);
  else sessionStorage.setItem(storageKey, token);
}

/** The path is relative, so the page also works below a proxy's prefix. */
export function request(path: string, signal: AbortSignal | null = null, token = storedToken()): Promise<Response> {
  const headers = { 'X-Dtp-Dashboard': '1', ...(token !== null && { Authorization: `Bearer ${token}` }) };
  return fetch(`dashboard/${path}`, { headers, signal });
}

export const noAnswer: Problem = { error: 'The dashboard’s server does not answer.' };

export async function getJson<T>(path: string, signal?: AbortSignal, token?: string): Promise<T | Problem> {
  try {
    return (await (await request(path, signal, token)).json()) as T | Problem;
  } catch {
    return noAnswer;
  }
}

export const isProblem = (value: object): value is Problem => 'error' in value;

export const withQuery = (route: string, query: Record<string, string>): string =>
  `${route}?${new URLSearchParams(query)}`;

/** Null while it loads. A change of `revision` loads it again. */
export function useJson<T extends object>(path: string, revision = 0): T | Problem | null {
  const [loaded, setLoaded] = useState<{ path: string; result: T | Problem } | null>(null);
  useEffect(() => {
    const controller = new AbortController();
    void getJson<T>(path, controller.signal).then((result) => controller.signal.aborted || setLoaded({ path, result }));
    return () => controller.abort();
  }, [path, revision]);
  return loaded?.path === path ? loaded.result : null;
}

/** Exchanges the one-time token in the link of `dtp dashboard` for a session. */
export async function redeemLink(): Promise<Problem | null> {
  const token = /^#([\w-]{43})$/.exec(location.hash)?.[1];
  if (token === undefined) return null;
  history.replaceState(null, '', location.pathname);
  const result = await getJson<{ session: string }>('session', undefined, token);
  if (isProblem(result)) return result;
  storeToken(result.session);
  return null;
}
