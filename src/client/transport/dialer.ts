/**
 * Finds the nearest server. In each round it tries all given URLs at once, and it keeps
 * the server that responds first. While none does, the pause between the rounds grows.
 * Attempts of earlier rounds stay open, because a slow network may still complete them.
 * Later it measures again, because the nearest server may be back.
 */
import { type HoldfastError, UnavailableError } from '../errors.ts';
import type { Host } from '../host.ts';
import type { Link, LinkEvents, OpenLink } from './link.ts';
import {
  ATTEMPTS_MAX,
  AVOID_MS,
  BACKOFF_MS,
  BACKOFF_MS_MAX,
  MEASURE_MS,
  NEARER_MS,
  SILENCE_MS,
} from '../limits.ts';
import type { Timer } from '../timers.ts';

/**
 * Returns a random pause ("full jitter"), so that clients that lost their server
 * together don't reconnect together.
 */
export function backoffMs(tries: number, random: () => number): number {
  return random() * Math.min(BACKOFF_MS_MAX, BACKOFF_MS * 2 ** tries);
}

/** The servers of a client, and how to reach them. */
export interface Servers {
  readonly urls: readonly string[];
  readonly open: OpenLink;
  /** How long the client waits for a connection that shows no sign of life. */
  readonly patienceMs: number;
}

export interface DialerEvents extends Omit<LinkEvents, 'opened'> {
  /** Replaces the link that is in use, if there is one. */
  found(link: Link): void;
  /** No server accepts this client: `error` is not retryable. */
  rejected(error: HoldfastError): void;
}

interface Attempt {
  readonly startedAt: number;
  /** Delays the use of an opened link, to give the other attempts a head start. */
  timer?: Timer;
}

export class Dialer {
  readonly #host: Host;
  readonly #servers: Servers;
  readonly #events: DialerEvents;
  /** The open attempts, oldest first. */
  readonly #attempts = new Map<Link, Attempt>();
  /** Ends the current round, or the pause before the next one. */
  #timer: Timer | undefined;
  /** Rounds since a server last worked. */
  #tries = 0;
  #round = 0;
  #roundAt = -Infinity;
  #isIdle = true;
  /** The server in use; empty if there is none. */
  #used = '';
  #usedSince = 0;
  /** A server that could not reach the locks. */
  #avoided = '';
  /** Why the client can't reach a server. Undefined while a link works. */
  error: HoldfastError | undefined;

  constructor(host: Host, servers: Servers, events: DialerEvents) {
    this.#host = host;
    this.#servers = servers;
    this.#events = events;
  }

  /**
   * Tries at once if the client was idle, and otherwise after a pause. Does nothing if it is trying
   * already.
   */
  dial(): void {
    // A link that only carried waits may have worked for hours without a response to a call.
    if (this.#used && this.#host.now() - this.#usedSince > BACKOFF_MS_MAX) this.#tries = 0;
    this.#used = '';
    if (this.#timer) return;
    if (this.#isIdle) return this.#try();
    this.#timer = this.#host.after(backoffMs(this.#tries++, this.#host.random), () => this.#try());
  }

  /** Starts the next round now if the last one began at least `pauseMs` ago. */
  hurry(pauseMs: number): void {
    if (!this.#used && this.#host.now() - this.#roundAt >= pauseMs) this.#try();
  }

  /** Called regularly while a server is in use. */
  measure(): void {
    if (this.#servers.urls.length < 2 || this.#timer || this.#host.now() < this.#roundAt + MEASURE_MS) return;
    this.#avoided = '';
    this.#try();
  }

  /** Returns whether another server should be tried, which is true at most once between measurements. */
  avoid(): boolean {
    if (this.#servers.urls.length < 2 || this.#avoided) return false;
    this.#avoided = this.#used;
    return true;
  }

  /** A server works, so the next pause is short again. */
  worked(): void {
    this.#tries = 0;
    this.error = undefined;
  }

  /** Stops dialing, because the client uses this link. */
  use({ url }: Link): void {
    this.#endAttempts();
    this.#used = url;
    this.#usedSince = this.#host.now();
  }

  /** Stops dialing, because the client needs no link. */
  stop(): void {
    this.#endAttempts();
    this.#isIdle = true;
  }

  #endAttempts(): void {
    this.#endRound();
    for (const link of this.#attempts.keys()) this.#giveUp(link);
  }

  #endRound(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
  }

  #try(): void {
    const { urls, open } = this.#servers;
    const round = ++this.#round;
    const startedAt = (this.#roundAt = this.#host.now());
    this.#isIdle = false;
    this.#endRound();
    this.#timer = this.#host.after(SILENCE_MS, () => {
      if (!this.#used) this.error = failure ?? new UnavailableError(`No response from ${urls.join()}`);
      this.#nextRound();
    });
    let failure: HoldfastError | undefined;
    let left = urls.length;
    const events: LinkEvents = {
      responded: this.#events.responded,
      opened: (link) => this.#opened(link),
      closed: (link, error) => {
        if (!this.#remove(link)) return this.#events.closed(link, error);
        // Prefer a retryable error: that server may still accept this client, the others never will.
        if (!failure || error.retryable) failure = error;
        if (!this.#used) this.error = failure;
        if (--left > 0) return;
        if (!failure.retryable && !this.#used) {
          this.#endAttempts();
          this.#events.rejected(failure);
        } else if (round === this.#round) this.#nextRound();
      },
    };
    for (const url of urls) {
      this.#ensureCapacity(url, startedAt);
      this.#attempts.set(open(url, events), { startedAt });
    }
  }

  /**
   * The oldest attempt gets the full `patienceMs`, so the second oldest is dropped when the limit is
   * reached.
   */
  #ensureCapacity(url: string, now: number): void {
    for (const [link, { startedAt }] of this.#attempts) {
      if (now - startedAt > this.#servers.patienceMs) this.#giveUp(link);
    }
    const links = [...this.#attempts.keys()].filter((link) => link.url === url);
    if (links.length >= ATTEMPTS_MAX) this.#giveUp(links[1]);
  }

  #opened(link: Link): void {
    const { url } = link;
    const isOther = this.#used && url !== this.#used;
    const delayMs = url === this.#avoided ? AVOID_MS : isOther ? NEARER_MS : 0;
    const attempt = this.#attempts.get(link);
    if (attempt) attempt.timer = this.#host.after(delayMs, () => this.#choose(link));
  }

  /** Adopts the first link that becomes ready. */
  #choose(link: Link): void {
    if (link.url === this.#used) return this.#endAttempts();
    this.#remove(link);
    this.use(link);
    this.#events.found(link);
  }

  #nextRound(): void {
    if (this.#used) return this.#endAttempts();
    this.#endRound();
    this.dial();
  }

  #giveUp(link: Link): void {
    this.#remove(link);
    link.close();
  }

  #remove(link: Link): boolean {
    this.#attempts.get(link)?.timer?.cancel();
    return this.#attempts.delete(link);
  }
}
