/**
 * Keeps a client with one cluster. Another cluster would grant the same locks again, with fencing tokens of
 * its own.
 *
 *   unknown ─first link─► known ─searches find only another for START_OVER_MS─► that one is known
 *   pinned: known from the start, and for ever
 *
 * An older server names no cluster. It is accepted, so that rolling upgrades work.
 */
import { type HoldfastError, UnavailableError } from '../../errors.ts';
import type { Host } from '../host.ts';
import { BACKOFF_MS_MAX, SILENCE_MS, START_OVER_MS } from '../../limits.ts';
import type { ClusterReport } from '../web-socket.ts';

/**
 * A client never starts over with a cluster of a lower rank: a server with embedded shards at the address of
 * a cluster on etcd has only lost its settings. An older server, which does not tell, could be either.
 */
export function rankOf({ storage }: ClusterReport): number {
  return storage === 'embedded' ? -1 : Number(storage === 'etcd');
}

export class Cluster {
  id: string | undefined;
  readonly #host: Host;
  readonly #isPinned: boolean;
  /** The last warning about each URL. */
  readonly #warnings = new Map<string, string>();
  #rank = 0;
  /** The cluster to start over with, if the current round of a search has found one. */
  #successor: ClusterReport | undefined;
  /** For how long searches have found only other clusters, counted up to `#missedAt`. */
  #missingMs = 0;
  /** Undefined while that time does not run. */
  #missedAt: number | undefined;

  constructor(host: Host, pinnedId: string | undefined) {
    this.#host = host;
    this.id = pinnedId;
    this.#isPinned = pinnedId !== undefined;
  }

  /** Like `mismatch`, but a client without a cluster joins this one. */
  join(url: string, report: ClusterReport): HoldfastError | undefined {
    this.id ??= report.cluster;
    return this.mismatch(url, report);
  }

  /** Returns an error, and warns, if the cluster that a server has named is not the client's. */
  mismatch(url: string, report: ClusterReport): HoldfastError | undefined {
    const named = report.cluster;
    if (named === this.id && report.storage) this.#rank = rankOf(report);
    if (!named && this.#isPinned) this.#warn(url, "does not report its cluster, so its id can't be checked.");
    if (!named || !this.id || named === this.id) return undefined;
    if (!this.#isPinned && rankOf(report) >= this.#rank) this.#successor = report;
    const problem = `leads to cluster ${named}, not to cluster ${this.id}`;
    this.#warn(url, `${problem}. The client skips this address.`);
    return new UnavailableError(`${url} ${problem}`);
  }

  /** A server has responded that belongs to the cluster, or may belong to it. */
  found(): void {
    this.#missingMs = 0;
    this.#missedAt = this.#successor = undefined;
  }

  /** The client stops searching. Its cluster may be back meanwhile, so the time until the next miss won't count. */
  pause(): void {
    const now = this.#host.now();
    // Rounds are never further apart, unless this process was paused.
    this.#missingMs += Math.min(now - (this.#missedAt ?? now), BACKOFF_MS_MAX + SILENCE_MS);
    this.#missedAt = this.#successor = undefined;
  }

  /** A round of a search has not found this cluster. Returns whether the client must start over. */
  missed(): boolean {
    const successor = this.#successor;
    this.pause();
    if (!successor) return false;
    this.#missedAt = this.#host.now();
    if (this.#missingMs < START_OVER_MS) return false;
    this.#host.warn?.(
      `No address has led to cluster ${this.id} for ${START_OVER_MS / 1_000} s. ` +
        'The client gives up its locks and starts over.',
    );
    this.id = successor.cluster;
    this.#rank = rankOf(successor);
    this.found();
    return true;
  }

  #warn(url: string, problem: string): void {
    if (this.#warnings.get(url) === problem) return;
    this.#warnings.set(url, problem);
    this.#host.warn?.(`${url} ${problem}`);
  }
}
