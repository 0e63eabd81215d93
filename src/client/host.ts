/** The environment that the client runs in: Node, a browser, or a model of both in tests. */
import { clockOf } from './locks/deadline.ts';
import { warn } from './options.ts';
import { sendHttp } from './transport/any-socket.ts';
import type { SendHttp } from './transport/web-socket.ts';
import { openSocket, type OpenSocket } from './transport/socket.ts';
import { type Timer, Timers, TURN_END } from './timers.ts';

export interface Host {
  /** Elapsed milliseconds, including time when the machine slept. */
  now(): number;
  /** Calls `run` once, about `delayMs` from now. */
  after(delayMs: number, run: () => void): Timer;
  /** Calls `run` once, after the current code and all microtasks that it causes. */
  atTurnEnd(run: () => void): void;
  /** Replaces `after` for the grace period of `close`. */
  afterGrace?(delayMs: number, run: () => void): Timer;
  /** Tells the user of a problem that fails no call. */
  warn?(message: string): void;
  /** A random number from 0 to less than 1. */
  random(): number;
  /** Request ids count on from here, so that a test can reach their wraparound. */
  readonly lastRequestId?: number;
  readonly openSocket: OpenSocket;
  readonly sendHttp: SendHttp;
}

export function systemHost(): Host {
  const timers = new Timers();
  const clock = clockOf(
    () => performance.now(),
    () => Date.now(),
  );
  return {
    now() {
      // Every call reads the clock, even one that starts no timer because one is pending.
      timers.recover();
      return clock();
    },
    // Node warns about a negative delay.
    after: (delayMs, run) => timers.start(Math.max(0, delayMs), run),
    atTurnEnd: (run) => void timers.start(TURN_END, run),
    warn,
    random: Math.random,
    openSocket,
    sendHttp,
  };
}
