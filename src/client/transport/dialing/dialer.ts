/**
 * Finds a near server of the client's cluster. In each round it tries all given URLs at once, and it
 * chooses among the servers that respond first (choice.ts). While none does, the pause between the rounds grows.
 * Attempts of earlier rounds stay open, because a slow network may still complete them.
 * Later it measures again, because the nearest server may be back.
 */
import { type HoldfastError, UnavailableError } from '../../errors.ts';
import type { Host } from '../host.ts';
import type { OpResponse } from '../../protocol/response.ts';
import { type Candidate, choiceAt, choose, commonestCluster, nearest } from './choice.ts';
import { Cluster } from './cluster.ts';
import { isBusyServer } from '../socket.ts';
import type { Link, LinkEvents, OpenLink } from '../link.ts';
import {
  ATTEMPTS_MAX,
  BACKOFF_MS,
  BACKOFF_MS_MAX,
  MEASURE_MS,
  RETURN_DELAY_MS,
  RETURN_PROBE_MS,
  SILENCE_MS,
} from '../../limits.ts';
import type { Timer } from '../../timers.ts';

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
  /** The pinned id of the cluster. */
  readonly clusterId: string | undefined;
  /** Shared by the connections of one client. */
  readonly cluster?: Cluster;
  readonly open: OpenLink;
  /** How long the client waits for a connection that shows no sign of life. */
  readonly patienceMs: number;
}

export interface DialerEvents extends Pick<LinkEvents, 'closed'> {
  responded(link: Link, id: number, response: OpResponse): void;
  /** Replaces the link that is in use, if there is one. */
  found(link: Link): void;
  /** An attempt has failed while no server is in use. */
  failed(error: HoldfastError): void;
  /** No server accepts this client: `error` is not retryable. */
  rejected(error: HoldfastError): void;
  /** The client has given up its cluster for another. */
  startedOver(): void;
}

/** Returns the link to move to, or undefined to stay. */
type ChooseMove = (candidates: readonly Candidate[]) => Link | undefined;

/** One attempt for each URL. */
interface Round {
  readonly startedAt: number;
  /** The attempts that have not failed. */
  pending: number;
  failure?: HoldfastError;
  foundBusyServer?: boolean;
  /** Set if the server in use has asked for this round. */
  chooseMove?: ChooseMove;
  /** It tries only the preferred URL. */
  isReturn?: boolean;
}

interface Attempt {
  readonly round: Round;
  openedAt?: number;
}

export class Dialer {
  readonly cluster: Cluster;
  readonly #host: Host;
  readonly #servers: Servers;
  readonly #events: DialerEvents;
  /** The open attempts, oldest first. */
  readonly #attempts = new Map<Link, Attempt>();
  /** Ends the current round, or the pause before the next one. */
  #timer: Timer | undefined;
  /** Rounds since a server last worked. */
  #tries = 0;
  #round: Round = { startedAt: -Infinity, pending: 0 };
  #choiceTimer: Timer | undefined;
  #isIdle = true;
  /** The server in use; empty if there is none. */
  #used = '';
  #usedSince = 0;
  /** Whether the last choice found all servers equally near, so that measuring again could find no nearer one. */
  #areAllNear = false;
  /** By URL: when the client last left the server because it could not serve. */
  readonly #leftAt = new Map<string, number>();
  /** By URL: how many addresses of its host name an attempt passes over at first. */
  readonly #turns = new Map<string, number>();
  /** Why the client can't reach a server. Undefined while a link works. */
  error: HoldfastError | undefined;
  /** With direct routing: the server to use whenever it works, however far it is. */
  preferred: { readonly url: string; mayReturn(): boolean } | undefined;
  #returnAt = 0;

  constructor(host: Host, servers: Servers, events: DialerEvents) {
    this.#host = host;
    this.#servers = servers;
    this.#events = events;
    this.cluster = servers.cluster ?? new Cluster(host, servers.urls, servers.clusterId);
  }

  get hasAttempts(): boolean {
    return this.#attempts.size > 0;
  }

  /**
   * Tries at once if the client was idle, and otherwise after a pause. Does nothing if it is trying
   * already.
   */
  dial(): void {
    // A link that only carried waits may have worked for hours without a response to a call.
    if (this.#used && this.#host.now() - this.#usedSince > BACKOFF_MS_MAX) this.#tries = 0;
    this.#used = '';
    this.#endReturn();
    if (this.#timer) return;
    if (this.#isIdle) return this.#try();
    this.#timer = this.#host.after(backoffMs(this.#tries++, this.#host.random), () => this.#try());
  }

  /** Starts the next round now if the last one began at least `pauseMs` ago. */
  hurry(pauseMs: number): void {
    if (!this.#used && this.#host.now() - this.#round.startedAt >= pauseMs) this.#try();
  }

  /** Called regularly while a server is in use. */
  measure(): void {
    if (this.preferred) return this.#return(this.preferred);
    const isDue = this.#host.now() >= this.#round.startedAt + MEASURE_MS;
    if (isDue && this.#servers.urls.length > 1 && !this.#areAllNear && !this.#timer) this.#try();
  }

  /** Runs one round while the server stays in use. If the server fails meanwhile, an ordinary search goes on. */
  move(chooseMove: ChooseMove): void {
    this.#endReturn();
    if (this.#timer) return;
    this.#turn(this.#used);
    this.#try();
    this.#round.chooseMove = chooseMove;
  }

  /** Looks for a server to replace one that can't serve, which is the last choice until the next measurement. */
  leave({ url }: Link): void {
    const now = this.#host.now();
    const isAgain = now - (this.#leftAt.get(url) ?? -Infinity) < 2 * MEASURE_MS;
    if (url === this.preferred?.url) this.#returnAt = now + (isAgain ? MEASURE_MS : RETURN_DELAY_MS);
    this.#leftAt.set(url, now);
    this.#turn(url);
    this.dial();
  }

  /** A server works, so the next pause is short again. */
  worked(): void {
    this.#tries = 0;
    this.error = undefined;
    this.cluster.found();
  }

  /** Stops dialing, because the client uses this link. */
  use({ url }: Link): void {
    this.#endAttempts();
    this.#used = url;
    this.#usedSince = this.#host.now();
    this.cluster.found();
  }

  /** Stops dialing, because the client needs no link. */
  stop(): void {
    this.#endAttempts();
    this.#isIdle = true;
    this.cluster.pause();
  }

  #endAttempts(): void {
    this.#endRound();
    this.#choiceTimer?.cancel();
    for (const link of this.#attempts.keys()) this.#giveUp(link);
  }

  #endRound(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
  }

  #return(preferred: NonNullable<Dialer['preferred']>): void {
    const now = this.#host.now();
    if (this.#used === preferred.url || this.#timer || now < this.#returnAt) return;
    this.#returnAt = now + RETURN_PROBE_MS;
    this.#try([preferred.url]);
    this.#round.isReturn = true;
    this.#round.chooseMove = ([{ link }]) => (preferred.mayReturn() ? link : undefined);
  }

  /** A search must not wait for a preferred server that is silent. */
  #endReturn(): void {
    if (this.#round.isReturn) this.#endAttempts();
    this.#round.isReturn = false;
  }

  #try(urls = this.#servers.urls): void {
    const round: Round = { startedAt: this.#host.now(), pending: urls.length };
    this.#round = round;
    this.#isIdle = false;
    this.#endRound();
    this.#timer = this.#host.after(SILENCE_MS, () => {
      if (!this.#used) this.error = round.failure ?? new UnavailableError(`No response from ${urls.join()}`);
      this.#nextRound();
    });
    // The attempts that begin first tend to open first, so the clients must not all begin with the same.
    const first = Math.floor(this.#host.random() * urls.length);
    for (const i of urls.keys()) this.#begin(urls[(first + i) % urls.length], round);
  }

  #begin(url: string, round: Round): void {
    this.#ensureCapacity(url, round.startedAt);
    const events: LinkEvents = {
      responded: (id, response) => this.#events.responded(link, id, response),
      opened: (one) => this.#opened(one),
      reported: (report) => this.cluster.mismatch(url, report),
      closed: (one, error) => this.#closed(one, error),
    };
    const link = this.#servers.open(url, events, this.#turns.get(url) ?? 0);
    this.#attempts.set(link, { round });
  }

  /**
   * The oldest attempt gets the full `patienceMs`, so the second oldest is dropped when the limit is
   * reached.
   */
  #ensureCapacity(url: string, now: number): void {
    for (const [link, { round }] of this.#attempts) {
      if (now - round.startedAt > this.#servers.patienceMs) this.#giveUp(link);
    }
    const links = [...this.#attempts.keys()].filter((link) => link.url === url);
    if (links.length >= ATTEMPTS_MAX) this.#giveUp(links[1]);
  }

  #opened(link: Link): void {
    const attempt = this.#attempts.get(link);
    if (!attempt) return;
    const mismatch = this.cluster.mismatch(link.url, link);
    if (mismatch) {
      this.#turn(link.url);
      link.close();
      return this.#closed(link, mismatch);
    }
    this.cluster.found();
    attempt.openedAt = this.#host.now();
    this.#chooseLater();
  }

  #closed(link: Link, error: HoldfastError): void {
    const round = this.#attempts.get(link)?.round;
    if (!round) return this.#events.closed(link, error);
    this.#attempts.delete(link);
    // A process that is starting, stopping or not ready may belong to the client's cluster.
    if (isBusyServer(error)) this.#round.foundBusyServer = true;
    // Prefer a retryable error: that server may still accept this client, the others never will.
    if (!round.failure || error.retryable) round.failure = error;
    if (!this.#used) {
      this.error = round.failure;
      this.#events.failed(error);
    }
    this.#chooseLater();
    if (--round.pending > 0) return;
    if (!round.failure.retryable && !this.#used) {
      this.#endAttempts();
      this.cluster.pause();
      this.#events.rejected(round.failure);
    } else if (round === this.#round) this.#nextRound();
  }

  /** Returns the oldest open link of each URL. A client without a cluster takes no link to one that is not credible. */
  #candidates(): Candidate[] {
    const now = this.#host.now();
    const opened = [...this.#attempts].filter(
      ([link, { openedAt }]) => openedAt !== undefined && (this.cluster.id || this.cluster.isCredible(link)),
    );
    return this.#servers.urls.flatMap((url) => {
      const [link, attempt] = opened.find(([one]) => one.url === url) ?? [];
      const leftAt = this.#leftAt.get(url) ?? -Infinity;
      return link
        ? { link, openedAt: attempt!.openedAt!, leftAt: now - leftAt < MEASURE_MS ? leftAt : undefined }
        : [];
    });
  }

  #chooseLater(): void {
    this.#choiceTimer?.cancel();
    const candidates = this.#candidates();
    if (candidates.length === 0) return;
    const opened = [...this.#attempts].filter(([, { openedAt }]) => openedAt !== undefined);
    const isComplete = [...this.#attempts.keys()].every(({ url }) =>
      opened.some(([link]) => link.url === url),
    );
    const at = isComplete ? 0 : choiceAt(candidates, this.cluster.id ? 0 : this.#servers.urls.length);
    this.#choiceTimer = this.#host.after(Math.max(0, at - this.#host.now()), () => this.#choose());
  }

  #choose(): void {
    const { cluster } = this;
    const candidates = this.#candidates();
    if (!cluster.id) cluster.enter(commonestCluster(candidates));
    const own = candidates.filter(({ link }) => !cluster.mismatch(link.url, link));
    // Without candidates the round goes on. They may have been given up meanwhile.
    if (own.length === 0) return;
    this.#areAllNear = nearest(own).length === this.#servers.urls.length;
    const chooseMove = this.#used && this.#round.chooseMove;
    const link = chooseMove
      ? chooseMove(own)
      : choose(own, this.preferred?.url ?? this.#used, this.#host.random());
    // The URL in use may be a balancer's, and lead to another process now.
    if (!link || (link.url === this.#used && !chooseMove)) return this.#endAttempts();
    this.#attempts.delete(link);
    this.use(link);
    this.#events.found(link);
  }

  #nextRound(): void {
    if (this.#used) return this.#endAttempts();
    this.#endRound();
    if (this.#round.foundBusyServer || this.#candidates().length > 0) this.cluster.found();
    else if (this.cluster.missed()) {
      this.#tries = 0;
      this.error = undefined;
      this.#events.startedOver();
    }
    this.dial();
  }

  /** The next attempt begins with another address of the URL's host name. */
  #turn(url: string): void {
    this.#turns.set(url, (this.#turns.get(url) ?? 0) + 1);
  }

  #giveUp(link: Link): void {
    this.#attempts.delete(link);
    link.close();
  }
}
