/** Counts expired claims and waits that timed out, by principal. Rounds, workers and the main thread each have one. */

/** The principals that have counts of their own. Access tokens can name any number. */
export const TIMEOUT_SERIES_MAX = 1_000;
export const EXPIRY_SAMPLES_MAX = 3;

export interface Principal {
  readonly namespace: string;
  /** Empty without keys. */
  readonly principal: string;
}

export interface ExpirySample {
  readonly name: string;
  /** Empty for a claim that is bound to a session, unless it has its own: only the session's home knows that owner. */
  readonly owner: string;
  readonly inSession: boolean;
}

export interface TimeoutCounts extends Principal {
  expired: number;
  waitTimeouts: number;
  /** The first of the expiries, at most EXPIRY_SAMPLES_MAX. */
  readonly samples: ExpirySample[];
}

/** Stands for all principals beyond the bound. No namespace has this name. */
const OTHERS: Principal = { namespace: '', principal: '' };

export class TimeoutTally {
  /** What `of` has returned last. */
  latest: TimeoutCounts | undefined = undefined;
  private readonly byPrincipal = new Map<string, TimeoutCounts>();

  get isEmpty(): boolean {
    return this.byPrincipal.size === 0;
  }

  get all(): TimeoutCounts[] {
    return [...this.byPrincipal.values()];
  }

  of({ namespace, principal }: Principal): TimeoutCounts {
    const key = `${namespace}\0${principal}`;
    const known = this.byPrincipal.get(key);
    if (known !== undefined) return (this.latest = known);
    if (this.byPrincipal.size >= TIMEOUT_SERIES_MAX && namespace !== '') return this.of(OTHERS);
    const counts = { namespace, principal, expired: 0, waitTimeouts: 0, samples: [] };
    this.byPrincipal.set(key, counts);
    return (this.latest = counts);
  }

  add(all: readonly TimeoutCounts[]): void {
    for (const counts of all) {
      const sum = this.of(counts);
      sum.expired += counts.expired;
      sum.waitTimeouts += counts.waitTimeouts;
      sum.samples.push(...counts.samples.slice(0, EXPIRY_SAMPLES_MAX - sum.samples.length));
    }
  }

  clear(): void {
    if (this.isEmpty) return;
    this.byPrincipal.clear();
    this.latest = undefined;
  }
}
