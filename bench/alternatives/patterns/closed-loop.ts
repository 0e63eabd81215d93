/** Runs the callers of one pattern, and measures the turns that end within a time window. */
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { mediansOf, quantile, sum } from '../../../loadtest/results/statistics.ts';
import { coresOf, Threads } from '../../system/threads.ts';
import { type Client, type Held, LIBRARIES, type LibraryName, withHoldfast, withHttp } from './libraries.ts';
import { type Pattern, type PatternName, PATTERNS } from './patterns.ts';

const CLIENTS = 6;

export interface Servers {
  readonly urls: readonly string[];
  readonly serverPids: readonly number[];
  /** Holdfast's etcd. */
  readonly storePids: readonly number[];
}

export interface LoopTask extends Servers {
  readonly name: PatternName;
  readonly library: LibraryName;
  /** The folder of the version whose client calls, unless that is this checkout. */
  readonly release?: string | undefined;
  readonly warmup: number;
  readonly seconds: number;
}

export interface LoopRow extends Pick<LoopTask, 'name' | 'library'> {
  readonly perSecond: number;
  /** Of the acquires. The rows of other languages have NaN. */
  readonly p50Ms: number;
  readonly p99Ms: number;
  readonly fairness: number;
  /** Callers without a turn. */
  readonly unserved: number;
  /** Acquires and releases that failed, also during the warm-up. */
  readonly failed: number;
  readonly lost: number;
  /** CPU time per item. */
  readonly clientUs: number;
  readonly serverUs: number;
  readonly storeUs: number;
}

/** Jain's index: 1 if all callers had equally many turns, and 0.1 if a tenth of them had all. */
export function fairnessOf(turns: readonly number[]): number {
  return sum(turns) ** 2 / (turns.length * sum(turns.map((count) => count ** 2)));
}

/** Errors are added up, because a median would hide those of one run. */
export function summaryOf(rows: readonly LoopRow[]): LoopRow[] {
  if (rows.length === 0) return [];
  const total = (field: 'failed' | 'lost' | 'unserved'): number => sum(rows.map((row) => row[field]));
  return [{ ...mediansOf(rows), failed: total('failed'), lost: total('lost'), unserved: total('unserved') }];
}

async function connect({ name, library, urls, release }: LoopTask): Promise<Client[]> {
  const { callers, storage, smallClients }: Pattern = PATTERNS[name];
  let open = smallClients === 'http' && library === 'holdfast' ? withHttp : LIBRARIES[library].connect;
  if (release !== undefined && smallClients !== 'http') {
    const { Holdfast } = await import(join(release, 'src/client/index.ts'));
    open = (url: string) => withHoldfast(url, Holdfast);
  }
  const length = smallClients ? callers : storage ? 1 : CLIENTS;
  return Array.from({ length }, (_, i) => open(urls[i % urls.length], smallClients ? 1 : callers) as Client);
}

/** The callers may still be waiting when it returns, so the process must exit. */
export async function measureLoop(task: LoopTask): Promise<LoopRow> {
  const { name, library } = task;
  const { callers, holdMs = 0, items = 1, prepare }: Pattern = PATTERNS[name];
  const clients = await connect(task);
  const turns = Array.from({ length: callers }, () => 0);
  const latencies: number[] = [];
  const errors = { failed: 0, lost: 0 };
  let isOver = false;

  async function repeat(acquire: () => Promise<Held>, index: number): Promise<void> {
    for (;;) {
      let held: Held | undefined;
      try {
        const startedAt = performance.now();
        held = await acquire();
        const ms = performance.now() - startedAt;
        // With equal times, all callers would stay in step.
        if (holdMs > 0) await pause(holdMs * (0.5 + Math.random()));
        await held.release();
        turns[index]++;
        latencies.push(ms);
      } catch (error) {
        if (isOver) return;
        if (errors[held ? 'lost' : 'failed']++ === 0) console.error(`${name}, ${library}:`, error);
        await pause(1);
      }
    }
  }

  const prefix = `${name}-${process.pid}`;
  for (const index of turns.keys())
    void repeat(await prepare({ index, prefix, client: clients[index % clients.length], clients }), index);
  await pause(task.warmup * 1_000);
  turns.fill(0);
  latencies.length = 0;
  const startedAt = performance.now();
  const meters = [[process.pid], task.serverPids, task.storePids].map((pids) =>
    pids.map((pid) => new Threads(pid)),
  );
  // Without a single turn there would be no figures.
  do await pause(task.seconds * 1_000);
  while (latencies.length + errors.failed + errors.lost === 0);
  isOver = true;
  const perSecond = latencies.length / ((performance.now() - startedAt) / 1_000);
  const [clientUs, serverUs, storeUs] = meters.map(
    (all) => (1e6 * coresOf(all.flatMap((threads) => threads.use()))) / (perSecond * items),
  );
  const [p50Ms, p99Ms] = [quantile(latencies, 0.5), quantile(latencies, 0.99)];
  const shares = { fairness: fairnessOf(turns), unserved: turns.filter((count) => count === 0).length };
  await Promise.all(
    clients.flatMap(
      ({ holdfast }: Partial<Client>) => holdfast?.close({ graceMs: 0, releaseLocks: true }) ?? [],
    ),
  );
  return { name, library, perSecond, p50Ms, p99Ms, ...shares, ...errors, clientUs, serverUs, storeUs };
}
