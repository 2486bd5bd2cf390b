import { describe, expect, it } from 'vitest';
import { DeadlineQueue } from '../../../client/wire/transport/deadline-queue.ts';
import { DelayWindow } from '../../../client/wire/transport/delay-window.ts';
import { Account } from '../../../node/admission/account.ts';
import { Admission } from '../../../node/admission/admission.ts';
import { Gate } from '../../../node/admission/gate.ts';

/** Keeps windows full for 40 s in front of one bottleneck, and measures the last 20 s. */
function saturate({ bytesPerMs, fixedMs, count }) {
  const cost = 4_000;
  const windows = Array.from({ length: count }, () => Object.assign(new DelayWindow(100), { distanceMs: fixedMs }));
  const inFlight = [];
  let freeAtMs = 0;
  let bytes = 0;
  let worstMs = 0;
  for (let nowMs = 0; nowMs < 40_000; nowMs += 5) {
    while (inFlight[0]?.endMs <= nowMs) {
      const { window, slot, beganMs } = inFlight.shift();
      window.leave(slot, nowMs - beganMs);
      if (nowMs < 20_000) continue;
      bytes += cost;
      worstMs = Math.max(worstMs, nowMs - beganMs);
    }
    for (const window of windows) {
      window.advance(nowMs, true);
      while (window.admits(cost)) {
        freeAtMs = Math.max(freeAtMs, nowMs) + cost / bytesPerMs;
        inFlight.push({ window, slot: window.enter(cost), beganMs: nowMs, endMs: freeAtMs + fixedMs });
      }
    }
  }
  return { utilization: bytes / (20_000 * bytesPerMs), queueMs: worstMs - fixedMs };
}

describe('a delay window', () => {
  it.each([
    { bytesPerMs: 100, fixedMs: 1, count: 1 },
    { bytesPerMs: 10_000, fixedMs: 1, count: 1 },
    { bytesPerMs: 5_000, fixedMs: 80, count: 1 },
    { bytesPerMs: 2_000, fixedMs: 400, count: 1 },
    { bytesPerMs: 2_000, fixedMs: 1, count: 7 },
  ])('fills the bottleneck with a short queue: %o', (path) => {
    const { utilization, queueMs } = saturate(path);
    expect(utilization).toBeGreaterThan(0.8);
    expect(queueMs).toBeLessThan(600 + path.fixedMs);
  });

  it.each([
    ['one request is latency', 1, false, true],
    ['a burst may be its own queue', 16, false, false],
    ['new work on a shared bottleneck may be the queue of others', 1, true, false],
  ])('a second without an answer to %s', (_what, count, isShared, opens) => {
    const window = Object.assign(new DelayWindow(100), { isShared });
    for (let i = 0; i < count; i++) window.enter(4_000, 0);
    window.advance(1_000, false);
    for (let i = 0; i < 40; i++) window.enter(4_000, 1_000);
    expect(window.admits(4_000, 1_000), 'near its deadline').toBe(false);
    expect(window.admits(4_000, 10_000)).toBe(opens);
  });

  it.each([true, false])('takes a step in latency for no congestion (advanced just before: %s)', (isAdvanced) => {
    const window = new DelayWindow(100);
    for (let nowMs = 0; nowMs <= 2_000; nowMs += 10) {
      window.advance(nowMs, false);
      window.leave(window.enter(20_000, nowMs), 5);
    }
    const quick = window.enter(20_000, 2_000);
    const late = window.enter(20_000, 2_000);
    window.leave(quick, 5);
    window.enter(20_000, 2_010);
    if (isAdvanced) window.advance(2_150, false);
    window.leave(late, 150);
    expect(window.isCongested).toBe(false);
  });

  it('learns the round trip although its first request precedes the first heartbeat’s answer', () => {
    const window = new DelayWindow(100);
    window.advance(0, false);
    window.enter(20_000, 0);
    Object.assign(window, { wholeRoundTripMs: 200, meanRoundTripMs: 200 }).advance(200, false);
    expect(window.idleRoundTripMs).toBe(200);
  });

  it('keeps the round trip while a pause explains it, and follows a link that has become quicker', () => {
    const window = Object.assign(new DelayWindow(100), { wholeRoundTripMs: 200, meanRoundTripMs: 200 });
    window.advance(0, false);
    window.enter(20_000, 0);
    Object.assign(window, { wholeRoundTripMs: 250, meanRoundTripMs: 0 }).advance(100, false);
    expect(window.idleRoundTripMs).toBe(200);
    Object.assign(window, { wholeRoundTripMs: 50, meanRoundTripMs: 50 }).advance(200, false);
    expect(window.idleRoundTripMs).toBe(50);
  });

  it('takes no queue for the round trip after a session has reopened under load', () => {
    const window = Object.assign(new DelayWindow(100), { wholeRoundTripMs: 20, meanRoundTripMs: 20 });
    window.advance(0, false);
    window.enter(20_000, 0);
    for (const ms of [0, 900]) Object.assign(window, { wholeRoundTripMs: ms, meanRoundTripMs: ms }).advance(100, true);
    expect(window.idleRoundTripMs).toBe(20);
  });

  it('does not raise its target for a late request while it is congested', () => {
    const window = new DelayWindow(100);
    window.leave(window.enter(20_000, 0), 150);
    expect(window.isCongested).toBe(true);
    window.steadyMs = 300;
    const quick = window.enter(20_000, 0);
    const late = window.enter(20_000, 0);
    window.leave(quick, 0);
    window.enter(20_000, 10);
    window.leave(late, 150);
    expect(window.targetMs).toBe(100);
  });

  it.each([
    { isFull: false, rises: true },
    { isFull: true, rises: false },
  ])('believes a longer round trip after a late request, unless work waits: %o', ({ isFull, rises }) => {
    const window = new DelayWindow(100);
    for (let i = 0; i < 10; i++) window.leave(window.enter(20_000, 0), 150);
    expect(window.isCongested).toBe(true);
    window.steadyMs = 300;
    window.advance(10, isFull);
    for (let i = 0; i < 3; i++) window.enter(20_000, 10);
    window.advance(700, isFull);
    expect(window.targetMs > 1_000).toBe(rises);
  });

  it.each([5_000, 600_000])('keeps its limit if a pause of %i ms is taken off its clock afterwards', (pauseMs) => {
    const limitAfter = (ms) => {
      const window = new DelayWindow(100);
      window.advance(ms, false);
      window.leave(window.enter(300), 1);
      window.advance(0, false);
      for (let i = 0; i < 100; i++) window.enter(4_000);
      return [window.limit, window.admits(300, 10_000)];
    };
    expect(limitAfter(pauseMs)).toEqual(limitAfter(0));
  });

  it('holds only what a late batch has served within the target delay', () => {
    const window = Object.assign(new DelayWindow(100), { latencyMsMax: 0 });
    const serve = (delayMs) => {
      const slots = Array.from({ length: 250 }, () => window.enter(4_000));
      return () => slots.forEach((slot) => window.leave(slot, delayMs));
    };
    for (let i = 0; i < 10; i++) serve(1)();
    const end = serve(1_000);
    window.advance(1_000, true);
    end();
    expect(window.limit).toBeLessThan(200_000);
  });

  it.each([
    { carriedPerMs: 0, opens: false },
    { carriedPerMs: 400, opens: true },
  ])('starts on slow disks with what its path has lately carried: %o', ({ carriedPerMs, opens }) => {
    const window = Object.assign(new DelayWindow(100), { flushMs: 300, carriedPerMs });
    for (let i = 0; i < 100; i++) window.enter(4_000);
    expect(window.admits(4_000, 3_000)).toBe(opens);
  });

  it('admits one oversize request, and small ones beside it', () => {
    const window = new DelayWindow(100);
    window.enter(4e6);
    expect(window.admits(4e6)).toBe(false);
    expect(window.admits(300)).toBe(true);
  });
});

it('a queue serves started work first and late work last, and gives up only what cannot succeed', () => {
  const queue = new DeadlineQueue((request) => (request.isWaiting = false));
  for (const [name, queuedAtMs] of Object.entries({ hopeless: 50, late: 300, first: 800, second: 850, started: 900 }))
    queue.add({ name, queuedAtMs, deadlineAtMs: queuedAtMs + 1_000, isWaiting: true }, name === 'started');
  const served = [];
  for (let next = queue.next(1_000, 100); next; next = queue.next(1_000, 100)) {
    served.push(next.name);
    next.isWaiting = false;
  }
  expect(served).toEqual(['started', 'first', 'second', 'late']);
});

describe('a gate', () => {
  function bench() {
    const deferred = [];
    const started = [];
    const refused = [];
    const clock = { nowMs: 0 };
    const gate = new Gate({
      nowMs: () => clock.nowMs,
      defer: (action) => deferred.push(action),
      during: (work) => work(),
      stuckAfterMs: 5_000,
    });
    const enter = (account, count, cost = 8_000) =>
      Array.from({ length: count }, () => {
        const work = { account, cost, bytes: cost, deadlineAtMs: 1_000, isStarted: false };
        const ticket = gate.enter({ ...work, start: () => started.push(ticket), refuse: () => refused.push(ticket) });
        if (ticket.state === 'running') started.push(ticket);
        return ticket;
      });
    return { gate, clock, enter, started, refused, endTurn: () => deferred.splice(0).forEach((action) => action()) };
  }

  it('gives a user with ten clients as much as a user with one', () => {
    const { gate, enter, started, endTurn } = bench();
    for (let i = 0; i < 10; i++) enter(new Account('many', ''), 100);
    enter(new Account('one', ''), 500);
    for (let i = 0; i < 400; i++) {
      gate.release(started[i]);
      endTurn();
    }
    expect(started.filter(({ account }) => account.user === 'one').length / started.length).toBeCloseTo(0.5, 1);
  });

  it('refuses at the deadline all that it has not started', () => {
    const { gate, clock, enter, started, refused, endTurn } = bench();
    const account = new Account(null, '');
    enter(account, 100);
    clock.nowMs = 1_000;
    gate.tick(0);
    for (const ticket of started) gate.finish(ticket);
    endTurn();
    expect(started.length).toBeLessThan(12);
    expect(refused).toHaveLength(100 - started.length);
    expect(account).toMatchObject({ waiting: 0, waitingBytes: 0, running: 0 });
  });

  it('stops counting work that never ends', () => {
    const { gate, clock, enter } = bench();
    const [ticket] = enter(new Account(null, ''), 1);
    for (; clock.nowMs < 30_000; clock.nowMs += 50) gate.tick(0);
    expect(ticket.state).toBe('ended');
  });

  it('bounds its memory at the cost of the client that fills it', () => {
    const { enter } = bench();
    expect(enter(new Account(null, ''), 100, 4e6).at(-1).state).toBe('ended');
    expect(enter(new Account(null, ''), 1, 4e6)[0].state).toBe('waiting');
  });
});

it.each(['isWritingInBackground', 'isAnotherOverloaded'])('a longer flush is no latency if %s', (cause) => {
  const disk = { flushMs: 0, isBusy: false };
  const ofLinks = ['distanceMs', 'roundTripMs', 'meanRoundTripMs', 'wholeRoundTripMs', 'linkQueueMs'];
  const ofDisks = ['flushLatencyMs', 'longestFlushLatencyMs', 'peerFlushMs', 'journalBytes'];
  const zeros = ['nowMs', ...ofLinks, ...ofDisks].map((name) => [name, () => 0]);
  const admission = new Admission({
    ...Object.fromEntries(zeros),
    pauses: { lateMs: 0 },
    flushMs: () => disk.flushMs,
    isAnotherOverloaded: () => false,
    isWritingInBackground: () => false,
    [cause]: () => disk.isBusy,
  });
  const steadyMsAt = (flushMs, isBusy) => {
    Object.assign(disk, { flushMs, isBusy });
    admission.tick();
    return admission.writes.window.steadyMs;
  };
  expect(steadyMsAt(5, false)).toBe(5);
  expect(steadyMsAt(300, true)).toBe(5);
  expect(steadyMsAt(300, false)).toBe(300);
  expect(steadyMsAt(20, true)).toBe(20);
});
