/** The environment that the client runs in: Node, a browser, or a model of both in tests. */
import type { Timer } from '../timers.ts';
import type { OpenSocket } from './socket.ts';
import type { SendHttp } from './web-socket.ts';

export interface Host {
  /** Elapsed milliseconds, including time when the machine slept. */
  now(): number;
  /** Calls `run` once, about `delayMs` from now. */
  after(delayMs: number, run: () => void): Timer;
  /** Calls `run` once, after the current code and all microtasks that it causes. */
  atTurnEnd(run: () => void): void;
  /** Replaces `after` for the grace period of `close`. */
  afterGrace?(delayMs: number, run: () => void): Timer;
  /** Replaces `after` for the pause of a group after a conflict. */
  afterConflict?(delayMs: number, run: () => void): Timer;
  /** Calls `run` once, when the lock changes next. Only the fake service knows that without a request. */
  afterChange?(name: string, run: () => void): Timer;
  /** Tells the user of a problem that fails no call. */
  warn?(message: string): void;
  /** A random number from 0 to less than 1. */
  random(): number;
  /** Request ids count on from here, so that a test can reach their wraparound. */
  readonly lastRequestId?: number;
  readonly openSocket: OpenSocket;
  readonly sendHttp: SendHttp;
}
