/** Measures Python processes with one caller each: Holdfast's synchronous client, or the lock of redis-py. */
import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { promisify } from 'node:util';
import { sum } from '../../../loadtest/results/statistics.ts';
import { coresOf, Threads } from '../../system/threads.ts';
import { buildPython, LOAD_ENV } from '../clients/python.ts';
import { fairnessOf, type LoopRow, type LoopTask } from './closed-loop.ts';
import { PATTERNS } from './patterns.ts';

/** A process that fails, fails the row. */
export async function measurePython(task: LoopTask, timeout: number): Promise<LoopRow> {
  const { name, library, urls, warmup, seconds } = task;
  const client = library === 'holdfast' ? 'holdfast-threads' : 'redis-threads';
  const [program, ...args] = [...(await buildPython()), client, urls[0], 1, 1, warmup, seconds].map(String);
  const loads = Array.from({ length: PATTERNS[name].callers }, () =>
    promisify(execFile)(program, args, { env: LOAD_ENV, timeout }),
  );
  const finished = Promise.all(loads);
  await Promise.race([finished, Promise.all(loads.map(({ child }) => once(child.stdout!, 'data')))]);
  const meters = [task.serverPids, task.storePids].map((pids) => pids.map((pid) => new Threads(pid)));
  await Promise.race([finished, ...loads]);
  const cores = meters.map((all) => coresOf(all.flatMap((threads) => threads.use())));
  const results = (await finished).map(({ stdout }) => stdout.trim().split(' ').map(Number));
  const turns = results.map(([locks]) => locks);
  const perSecond = sum(results.map(([locks, elapsed]) => locks / elapsed));
  const clientUs = (1e6 * sum(results.map(([, , cpu]) => cpu))) / sum(turns);
  const [serverUs, storeUs] = cores.map((used) => (1e6 * used) / perSecond);
  const shares = { fairness: fairnessOf(turns), unserved: 0, failed: 0, lost: 0 };
  return { name, library, perSecond, p50Ms: NaN, p99Ms: NaN, ...shares, clientUs, serverUs, storeUs };
}
