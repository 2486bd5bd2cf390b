/**
 * Subscribes calls to AbortSignals. One signal often covers hundreds of calls, and Node warns of a leak above ten
 * listeners, so each signal gets a single listener. It is removed when the signal's last call ends.
 */
export interface Abortable {
  abort(reason: unknown): void;
}

interface Following {
  readonly calls: Set<Abortable>;
  readonly listener: () => void;
}

const followed = new WeakMap<AbortSignal, Following>();

/** Aborts the call when the signal fires. The signal must not be aborted yet. */
export function follow(signal: AbortSignal, call: Abortable): void {
  let following = followed.get(signal);
  if (following === undefined) {
    const calls = new Set<Abortable>();
    const listener = (): void => {
      followed.delete(signal);
      for (const each of calls) each.abort(signal.reason);
    };
    following = { calls, listener };
    followed.set(signal, following);
    signal.addEventListener('abort', listener, { once: true });
  }
  following.calls.add(call);
}

export function unfollow(signal: AbortSignal, call: Abortable): void {
  const following = followed.get(signal);
  if (following?.calls.delete(call) !== true || following.calls.size > 0) return;
  followed.delete(signal);
  signal.removeEventListener('abort', following.listener);
}

/** Aborts `target` with the signal until `work` has ended. `AbortSignal.any` would leave a reference in the signal for ever. */
export async function whileFollowing<T>(
  signal: AbortSignal | undefined,
  target: Abortable,
  work: () => Promise<T>,
): Promise<T> {
  if (signal === undefined) return work();
  if (signal.aborted) target.abort(signal.reason);
  else follow(signal, target);
  try {
    return await work();
  } finally {
    unfollow(signal, target);
  }
}
