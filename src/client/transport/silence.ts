/**
 * Detects a server that may be gone although the connection is still open: the client
 * sends a ping and gets no response. It counts the connection's ticks instead of reading
 * the clock, because a pause of this process says nothing about the server.
 */
import { PING_AFTER_TICKS, SILENCE_MS, TICK_MS } from '../limits.ts';

export class Silence {
  #ticks = 0;

  reset(): void {
    this.#ticks = 0;
  }

  /** Called once per tick. Returns whether the server has been silent for too long. */
  check(isExpecting: boolean, ping: () => void): boolean {
    this.#ticks = isExpecting ? this.#ticks + 1 : 0;
    if (this.#ticks === PING_AFTER_TICKS) ping();
    return this.#ticks * TICK_MS >= SILENCE_MS;
  }
}
