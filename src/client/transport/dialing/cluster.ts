/**
 * Keeps a client with one cluster. Another cluster would grant the same locks again, with fencing tokens of
 * its own.
 *
 *   unknown ─first link─► known ─no address leads to it for START_OVER_MS─► unknown
 *   pinned: known from the start, and for ever
 *
 * An older server names no cluster. It is accepted, so that rolling upgrades work.
 */
import { type HoldfastError, UnavailableError } from '../../errors.ts';
import type { Host } from '../../host.ts';
import { START_OVER_MS } from '../../limits.ts';

export class Cluster {
  id: string | undefined;
  readonly #host: Host;
  readonly #isPinned: boolean;
  /** The last warning about each URL. */
  readonly #warnings = new Map<string, string>();
  /** Since when the client has found only other clusters. */
  #missingSince = Infinity;

  constructor(host: Host, pinnedId: string | undefined) {
    this.#host = host;
    this.id = pinnedId;
    this.#isPinned = pinnedId !== undefined;
  }

  /** Returns an error, and warns, if the cluster that a server has named is not the client's. */
  mismatch(url: string, named: string | undefined): HoldfastError | undefined {
    if (!named && this.#isPinned) this.#warn(url, "does not report its cluster, so its id can't be checked.");
    if (!named || !this.id || named === this.id) return undefined;
    const problem = `leads to cluster ${named}, not to cluster ${this.id}`;
    this.#warn(url, `${problem}. The client skips this address.`);
    return new UnavailableError(`${url} ${problem}`);
  }

  /** A server has responded that belongs to the cluster, or may belong to it. */
  found(): void {
    this.#missingSince = Infinity;
  }

  /** A search has found another cluster, and not this one. Returns whether the client must start over. */
  missed(): boolean {
    const now = this.#host.now();
    this.#missingSince = Math.min(this.#missingSince, now);
    if (this.#isPinned || now - this.#missingSince < START_OVER_MS) return false;
    this.#host.warn?.(
      `No address has led to cluster ${this.id} for ${START_OVER_MS / 1_000} s. ` +
        'The client gives up its locks and starts over.',
    );
    this.id = undefined;
    this.found();
    return true;
  }

  #warn(url: string, problem: string): void {
    if (this.#warnings.get(url) === problem) return;
    this.#warnings.set(url, problem);
    this.#host.warn?.(`${url} ${problem}`);
  }
}
