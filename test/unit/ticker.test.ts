import { expect, it } from 'vitest';
import { Ticker } from '../../node/ticker.ts';
import { FakeEnvironment } from './wire/fake-environment.ts';

/** Starts a ticker with one repeating heartbeat. Every timer fires `lateMs` late. */
function start({ tickIntervalMs = 50, lateMs = 0, idleTickMs = 0 }) {
  const environment = new FakeEnvironment();
  const beganMs = environment.clock.monotonicMs();
  const seen = { wakeUps: 0, ticks: 0, beats: [], lateMs: [] };
  const after = (delayMs, action) =>
    environment.after(delayMs + lateMs, () => {
      seen.wakeUps++;
      action();
    });
  const tickAfter = idleTickMs > 0 ? (_delayMs, action) => after(idleTickMs, action) : undefined;
  const intervals = { tickIntervalMs, heartbeatIntervalMs: 150 };
  const ticker = new Ticker({ clock: environment.clock, after, tickAfter }, intervals, () => seen.ticks++);
  const beat = (ms) => {
    seen.beats.push(environment.clock.monotonicMs() - beganMs);
    seen.lateMs.push(ms);
    ticker.peerHeartbeats.add(beat);
  };
  ticker.start();
  const firstBeat = ticker.peerHeartbeats.add(beat);
  return { environment, ticker, seen, firstBeat };
}

it('wakes the process only for ticks', () => {
  const { environment, seen } = start({});
  environment.advance(460);
  expect(seen).toMatchObject({ wakeUps: 9, ticks: 10, beats: [150, 300, 450] });
});

it('reports the lateness of one tick to a heartbeat, and not the sum of three', () => {
  const { environment, seen } = start({ lateMs: 2 });
  environment.advance(320);
  expect(seen).toMatchObject({ beats: [156, 312], lateMs: [2, 2] });
});

it('sends a heartbeat with each tick if ticks are very late', () => {
  const { environment, seen } = start({ lateMs: 150 });
  environment.advance(610);
  expect(seen.beats).toEqual([200, 400, 600]);
});

it.each([{ tickIntervalMs: 100 }, { idleTickMs: 600 }])('keeps the interval of heartbeats with %o', (options) => {
  const { environment, seen } = start(options);
  environment.advance(460);
  expect(seen.beats).toEqual([150, 300, 450]);
});

it('runs neither a cancelled heartbeat, nor a tick after it has stopped', () => {
  const { environment, ticker, seen, firstBeat } = start({});
  firstBeat.cancel();
  environment.advance(210);
  ticker.stop();
  environment.advance(1_000);
  expect(seen).toMatchObject({ ticks: 5, beats: [] });
});
