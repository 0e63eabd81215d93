/** Measures the rows whose callers are in another language, with that language's usual library for Redis. */
import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { promisify } from 'node:util';
import { sum } from '../../../loadtest/results/statistics.ts';
import { coresOf, Threads } from '../../system/threads.ts';
import { buildC, buildGo, buildJava, buildPython } from '../clients/programs.ts';
import { fairnessOf, type LoopRow, type LoopTask } from './closed-loop.ts';
import { type Language, type Pattern, PATTERNS } from './patterns.ts';

interface Program {
  readonly build: (release?: string) => Promise<string[]>;
  /** Its argument CLIENT for each service. */
  readonly holdfast: string;
  readonly redis: string;
}

const PROGRAMS: Readonly<Record<Language, Program>> = {
  C: { build: buildC, holdfast: 'holdfast', redis: 'redis' },
  Python: { build: buildPython, holdfast: 'holdfast-threads', redis: 'redis-threads' },
  Go: { build: buildGo, holdfast: 'holdfast', redis: 'redsync' },
  Java: { build: buildJava, holdfast: 'holdfast', redis: 'redisson' },
};

/** The JVM needs longer to connect, and to compile its code. */
const JVM_WARMUP_FACTOR = 4;

const commands = new Map<string, Promise<string[]>>();

/** A process that fails, fails the row. */
export async function measureProgram(task: LoopTask, timeout: number): Promise<LoopRow> {
  const { name, library, release, urls, seconds } = task;
  const { language, callers }: Pattern = PATTERNS[name];
  const warmup = task.warmup * (language === 'Java' ? JVM_WARMUP_FACTOR : 1);
  const { build, holdfast, redis } = PROGRAMS[language!];
  const command = await commands.getOrInsertComputed(`${language} ${release}`, () => build(release));
  // Python's threads would take turns on one core.
  const [processes, each] = language === 'Python' ? [callers, 1] : [1, callers];
  const client = library === 'holdfast' ? holdfast : redis;
  const [program, ...args] = [...command, client, urls[0], each, each, warmup, seconds].map(String);
  const loads = Array.from({ length: processes }, () => promisify(execFile)(program, args, { timeout }));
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
  const shares = { fairness: each > 1 ? NaN : fairnessOf(turns), unserved: 0, failed: 0, lost: 0 };
  return { name, library, perSecond, p50Ms: NaN, p99Ms: NaN, ...shares, clientUs, serverUs, storeUs };
}
