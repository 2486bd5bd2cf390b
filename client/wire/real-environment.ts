/**
 * The real clock, timers, chance and network, for clients and nodes alike.
 *
 * Timers keep the process alive, as sockets do: a program that awaits an operation must not end because the only
 * thing under way is a pause before the next attempt. So whoever starts a timer cancels it when it is closed, and
 * what was closed leaves nothing running. What runs in the background of an idle client keeps no process alive.
 *
 * Node has every timer and every socket remember the context (AsyncLocalStorage) in which it was begun, and run in it. A
 * client is often opened by the first request that needs it: all later work would pass for that request's, and keep it
 * in memory. So both are begun in the context in which this module was loaded.
 */
import { AsyncResource } from 'node:async_hooks';
import { randomFillSync, scrypt } from 'node:crypto';
import type { Connection, Environment, Timer } from './environment.ts';
import { messageOf } from './message-of.ts';
import { clock, runLater, startTimer } from './real-clock.ts';
import type { TlsDialing } from './tls/dial.ts';
import { WebSocketConnection, type DialOptions } from './transport/websocket-connection.ts';
import { emitWarning } from './warnings.ts';

/** setTimeout takes a signed 32-bit number and fires at once beyond it; one millisecond is added below. */
export const timerDelayMsMax = 2 ** 31 - 2;

/** Random words drawn from the system at once: a call for each would cost a microsecond. */
const randomPoolWords = 1_024;

const outside = new AsyncResource('DTP_ENVIRONMENT');

export function realEnvironment(tls?: TlsDialing, lookup?: DialOptions['lookup']): Environment {
  const pool = new Uint32Array(randomPoolWords);
  let taken = randomPoolWords;
  const common = {
    clock,
    randomUint32() {
      if (taken === randomPoolWords) {
        randomFillSync(pool);
        taken = 0;
      }
      return pool[taken++]!;
    },
    defer: runLater,
    scrypt,
    warn: emitWarning,
  };
  const doors = (isIdle: boolean): Environment => ({
    ...common,
    after: (delayMs, action) => after(delayMs, action, isIdle),
    dial: (url) => dial(url, { isIdle, tls, lookup }),
  });
  return { ...doors(false), background: doors(true) };
}

/**
 * Node counts timers in whole milliseconds of a truncated clock, so that one can fire up to a millisecond early by
 * `monotonicMs`. A deadline that is checked by its own timer must have passed then: hence one more.
 */
function after(delayMs: number, action: () => void, isIdle: boolean): Timer {
  if (!(delayMs <= timerDelayMsMax)) throw new RangeError(`a timer's delay is a number up to ${timerDelayMsMax}, not ${delayMs}`);
  return { cancel: outside.runInAsyncScope(startTimer, undefined, action, Math.ceil(Math.max(0, delayMs)) + 1, isIdle) };
}

function dial(url: string, options: DialOptions): Connection {
  try {
    return outside.runInAsyncScope(() => WebSocketConnection.dial(url, options));
  } catch (error) {
    return stillborn(messageOf(error));
  }
}

/** A connection that could not even be tried: its owner hears of it as of any other failure. */
function stillborn(reason: string): Connection {
  const connection: Connection = {
    onOpen() {},
    onFrame() {},
    onClose() {},
    send() {},
    bufferedBytes: 0,
    close() {},
    abort() {},
  };
  runLater(() => connection.onClose(reason));
  return connection;
}
