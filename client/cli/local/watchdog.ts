/** Kills a node whose event loop is stuck. The probe of a service manager cannot restart one node among several. */
import type { ChildProcess } from 'node:child_process';

const intervalMs = 5_000;
export const stuckAfterMs = 60_000;

export function killWhenStuck(child: ChildProcess, onKill: () => void): void {
  // Pings are counted instead of time, because the whole machine may be suspended. A node of 0.5.0 never answers.
  let unanswered = Number.NEGATIVE_INFINITY;
  const ping = (): void => void child.send({ event: 'ping' }, () => {});
  const timer = setInterval(() => {
    if (++unanswered <= stuckAfterMs / intervalMs) return ping();
    clearInterval(timer);
    onKill();
    child.kill('SIGKILL');
  }, intervalMs).unref();
  child.on('message', ({ event }: { event?: unknown }) => {
    if (event === 'pong') unanswered = 0;
  });
  child.once('exit', () => clearInterval(timer));
  ping();
}
