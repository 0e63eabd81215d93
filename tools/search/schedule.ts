/**
 * Divides the time of a search among the kinds of jobs.
 *
 *   1. Each kind that depends on leases runs alone, one job at a time, for its share of the time.
 *   2. The other kinds get all cores for the rest. A free core goes to the kind that is furthest below its share.
 *
 * A job that still runs at the end is stopped, and counts as unfinished.
 */

export type Outcome = 'passed' | 'failed' | 'unfinished';

export interface Kind {
  readonly name: string;
  /** Its weight among the selected kinds. */
  readonly share: number;
  /** Set exactly if its jobs depend on leases: the time that must be left of its share for another job. */
  readonly aloneMs?: number;
}

export type Counts = Record<Outcome, number>;

export interface Search<K extends Kind> {
  readonly kinds: readonly K[];
  readonly ms: number;
  readonly cores: number;
  /** Ends the search early. */
  readonly signal: AbortSignal;
  /** Runs the kind's job with this index, which should take at most `leftMs`. It must stop when `stop` aborts. */
  run(kind: K, job: { index: number; leftMs: number; stop: AbortSignal }): Promise<Outcome>;
}

interface Account<K> {
  readonly kind: K;
  readonly counts: Counts;
  /** The time of its jobs that have ended. */
  usedMs: number;
  /** The jobs that have started. Those that `counts` lacks are running. */
  started: number;
  readonly running: Set<{ readonly startedAt: number }>;
}

/** Returns the counts of each kind, which are all 0 if its share was too short for a job. */
export async function search<K extends Kind>(options: Search<K>): Promise<Map<K, Counts>> {
  const { kinds, ms, cores, signal, run } = options;
  const endAt = performance.now() + ms;
  const timeUp = new AbortController();
  const timer = setTimeout(() => timeUp.abort(), ms);
  const stop = AbortSignal.any([signal, timeUp.signal]);
  const accounts = kinds.map((kind): Account<K> => {
    return {
      kind,
      counts: { passed: 0, failed: 0, unfinished: 0 },
      usedMs: 0,
      started: 0,
      running: new Set(),
    };
  });

  async function runNext(account: Account<K>, leftMs: number): Promise<void> {
    const job = { startedAt: performance.now() };
    account.running.add(job);
    account.counts[await run(account.kind, { index: account.started++, leftMs, stop })]++;
    account.running.delete(job);
    account.usedMs += performance.now() - job.startedAt;
  }

  const shares = kinds.reduce((sum, { share }) => sum + share, 0);
  for (const account of accounts) {
    const { share, aloneMs = Infinity } = account.kind;
    const leftMs = (): number => (ms * share) / shares - account.usedMs;
    while (!stop.aborted && leftMs() >= aloneMs) await runNext(account, leftMs());
  }

  const together = accounts.filter(({ kind }) => kind.aloneMs === undefined);
  async function useCore(): Promise<void> {
    while (!stop.aborted && together.length > 0) await runNext(neediest(together), endAt - performance.now());
  }
  await Promise.all(Array.from({ length: cores }, useCore));
  clearTimeout(timer);
  return new Map(accounts.map(({ kind, counts }) => [kind, counts]));
}

/** A running job counts with at least a second, so that cores which become free together take different kinds. */
function neediest<K extends Kind>(accounts: readonly Account<K>[]): Account<K> {
  const now = performance.now();
  const load = ({ kind, usedMs, running }: Account<K>): number =>
    running.values().reduce((sum, { startedAt }) => sum + Math.max(1_000, now - startedAt), usedMs) /
    kind.share;
  return accounts.reduce((best, account) => (load(account) < load(best) ? account : best));
}
