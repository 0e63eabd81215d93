/**
 * Keeps a client with one cluster. Another cluster would grant the same locks again, with fencing tokens of
 * its own, and so would the server that a restore has replaced.
 *
 *   unknown ─a cluster is credible─► known ─searches find only another for START_OVER_MS─► that one is known
 *   pinned: known from the start, and for ever
 *
 * A server that has lost its settings forms a cluster with embedded shards. So an embedded cluster is credible only
 * if every URL reports it, and the client never switches to one from a cluster on etcd.
 */
import { type HoldfastError, UnavailableError } from '../../errors.ts';
import type { Host } from '../host.ts';
import { BACKOFF_MS_MAX, SILENCE_MS, START_OVER_MS } from '../../limits.ts';
import type { ClusterReport } from '../web-socket.ts';

export class Cluster {
  id: string | undefined;
  readonly #host: Pick<Host, 'now' | 'warn'>;
  readonly #urls: readonly string[];
  readonly #isPinned: boolean;
  /** The latest report of each URL. */
  readonly #reports = new Map<string, ClusterReport>();
  /** The last warning about each URL. */
  readonly #warnings = new Map<string, string>();
  #isOnEtcd = false;
  /** The newest restore of this cluster that any server has reported. */
  #restore = 0;
  /** The cluster to start over with, if the current round of a search has found one. */
  #successor: string | undefined;
  /** For how long searches have found only other clusters, counted up to `#missedAt`. */
  #missingMs = 0;
  /** Undefined while that time does not run. */
  #missedAt: number | undefined;

  constructor(host: Pick<Host, 'now' | 'warn'>, urls: readonly string[], pinnedId: string | undefined) {
    this.#host = host;
    this.#urls = urls;
    this.id = pinnedId;
    this.#isPinned = pinnedId !== undefined;
  }

  /** Why the client has no cluster although a server has responded. */
  get doubt(): HoldfastError | undefined {
    const [first] = this.#reports.values();
    if (this.id || !first || [...this.#reports.values()].some((one) => this.isCredible(one)))
      return undefined;
    const others = this.#urls.flatMap((url) => {
      const named = this.#reports.get(url)?.cluster;
      return named === first.cluster ? [] : `${url}: ${named ? `cluster ${named}` : 'no response'}`;
    });
    return new UnavailableError(
      `Not all addresses lead to the embedded cluster ${first.cluster} (${others.join(', ')}), so it may be a ` +
        'stray server. Correct the addresses, or set clusterId (--cluster-id in commands)',
    );
  }

  isCredible({ cluster, storage }: ClusterReport): boolean {
    return storage === 'etcd' || this.#urls.every((url) => this.#reports.get(url)?.cluster === cluster);
  }

  /** Whether a restore has replaced this server. */
  isReplaced({ restore = 0 }: ClusterReport): boolean {
    return restore < this.#restore;
  }

  enter(id: string | undefined): void {
    this.id = id;
    this.#isOnEtcd = false;
    this.#restore = 0;
    for (const report of this.#reports.values()) this.#learn(report);
  }

  /** Like `mismatch`, but a client without a cluster enters this one, or returns why it can't. */
  join(url: string, report: ClusterReport): HoldfastError | undefined {
    const mismatch = this.mismatch(url, report);
    if (this.id) return mismatch;
    if (!this.isCredible(report)) return this.doubt ?? new UnavailableError(`${url} may be a stray server`);
    this.enter(report.cluster);
    return this.mismatch(url, report);
  }

  /** Records what a server has reported. Returns an error, and warns, if the client must not use that server. */
  mismatch(url: string, report: ClusterReport): HoldfastError | undefined {
    const { cluster, storage, restore } = report;
    this.#reports.set(url, { cluster, storage, restore });
    if (!this.id) return undefined;
    this.#learn(report);
    if (cluster === this.id) {
      const problem = `leads to an older copy of cluster ${cluster}, which a restore has replaced`;
      return this.isReplaced(report) ? this.#skip(url, problem) : undefined;
    }
    const maySucceed = (storage === 'etcd' || !this.#isOnEtcd) && this.isCredible(report);
    if (maySucceed && !this.#isPinned) this.#successor = cluster;
    return this.#skip(url, `leads to cluster ${cluster}, not to cluster ${this.id}`);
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
    this.enter(successor);
    this.found();
    return true;
  }

  #learn({ cluster, storage, restore = 0 }: ClusterReport): void {
    if (cluster !== this.id) return;
    this.#isOnEtcd = storage === 'etcd';
    this.#restore = Math.max(this.#restore, restore);
  }

  #skip(url: string, problem: string): HoldfastError {
    const isNew = this.#warnings.get(url) !== problem;
    this.#warnings.set(url, problem);
    if (isNew) this.#host.warn?.(`${url} ${problem}. The client skips this address.`);
    return new UnavailableError(`${url} ${problem}`);
  }
}
