/**
 * `npm run bench -- held --sessions 10000`: what one process needs to acquire locks in sessions and keep them
 * alive, against the same number of plain locks that nobody renews. Then a tenth of the sessions expire together.
 */
import { CpuSampler, type ProcessCpu } from '../../../loadtest/cpu.ts';
import { mebibytes } from '../../../loadtest/report/text.ts';
import { until } from '../../../harness/patience.ts';
import type { Cluster } from '../../../harness/servers/cluster.ts';
import { pause } from '../../../harness/servers/holdfast.ts';
import { applicationText, SmallApplication } from '../../load/small-application.ts';
import { memoryOf, type RunningSystem, startSystem, totalsOf } from '../../system/system.ts';
import { fillProcess } from './fill-owners.ts';
import { KEEP_ALIVE_MS, KeptSessions, SESSION_TTL_MS } from './kept-sessions.ts';

export interface SessionOptions {
  readonly sessions: number;
  readonly locks: number;
  readonly shards: number;
  readonly program: string;
  /** The sessions release each lock at once, and so end up empty. */
  readonly empty: boolean;
  readonly plain: boolean;
  readonly expiry: boolean;
}

const IDLE_MS = 3_000;
const EXPIRING_SHARE = 0.1;

export async function measureSessions(options: SessionOptions, cluster: Cluster): Promise<object> {
  const { locks, shards, program, empty } = options;
  const setup = { shards, ...(program && { program }) };
  let plain: object | undefined;
  if (options.plain) {
    const system = await startSystem(cluster, setup);
    plain = await fill(system, 'plain', options);
    await system.cluster.kill();
  }
  const system = await startSystem(cluster, setup);
  await pause(IDLE_MS);
  const { total: idleCores } = await cpuDuring(system, pause(IDLE_MS));
  const kept = system.cluster.stopLater(await KeptSessions.open([system.targets[0].wsUrl], options.sessions));
  const filled = await fill(system, 'in sessions', options, (lock) => kept.idOf(lock, locks));
  // Until then checkpoints are written, and empty stubs removed.
  await pause((empty ? 2 : 1) * KEEP_ALIVE_MS);
  kept.take();
  const { total: cores } = await cpuDuring(system, pause(KEEP_ALIVE_MS));
  const steady = { idleCores, cores, ...kept.take(), bytes: memoryOf(system).holdfast };
  console.log(
    `${options.sessions} sessions: ${cores.toFixed(3)} cores (idle ${idleCores.toFixed(3)}), ${mebibytes(steady.bytes)}, ` +
      `keep-alives ${steady.keepAliveP95Ms.toFixed(1)} ms at P95, ${steady.lostSessions} sessions lost`,
  );
  const expiry = options.expiry && !empty ? await expire(system, kept, options) : undefined;
  return { plain, filled, steady, expiry };
}

async function fill(
  system: RunningSystem,
  label: string,
  { locks, empty }: SessionOptions,
  sessionOf?: (lock: number) => Uint8Array,
): Promise<object> {
  const from = performance.now();
  const { total, main } = await cpuDuring(
    system,
    fillProcess(system.targets[0].wsUrl, locks, { sessionOf, releases: empty }),
  );
  const seconds = (performance.now() - from) / 1_000;
  const bytes = memoryOf(system).holdfast;
  const [us, mainUs] = [total, main].map((cores) => (1e6 * cores * seconds) / locks);
  console.log(
    `${locks} locks ${label}: acquired in ${seconds.toFixed(1)} s, ${mebibytes(bytes)}, ` +
      `${us.toFixed(1)} µs of CPU time each (main thread ${mainUs.toFixed(1)})`,
  );
  return { seconds, bytes, us, mainUs };
}

async function cpuDuring({ targets }: RunningSystem, work: Promise<unknown>): Promise<ProcessCpu> {
  const sampler = new CpuSampler(new Map([['holdfast', targets[0].server.pid]]));
  const from = Date.now();
  await work.finally(() => sampler.stop());
  return sampler.between(from, Infinity).get('holdfast')!;
}

async function expire(system: RunningSystem, kept: KeptSessions, options: SessionOptions): Promise<object> {
  const { targets, cluster } = system;
  const count = Math.ceil(EXPIRING_SHARE * options.sessions);
  kept.abandon(count);
  const dueAt = performance.now() + SESSION_TTL_MS;
  const application = cluster.stopLater(await SmallApplication.start({ urls: [targets[0].server.url] }));
  await pause(dueAt - performance.now() - 1_000);
  await application.take();
  const held = async (): Promise<number> => (await totalsOf(targets, ['holdfast_held']))[0];
  // The application's own locks vary a little.
  const left = (await held()) - 0.99 * count * Math.floor(options.locks / options.sessions);
  await until(async () => (await held()) <= left, { timeout: 120_000, interval: 100 });
  const freedMs = Math.round(performance.now() - dueAt);
  await pause(IDLE_MS);
  const figures = { ...(await application.take()), ...kept.take(), freedMs };
  console.log(`${count} sessions expired within ${freedMs} ms, ${figures.lostSessions} others were lost`);
  console.log(`the small application: ${applicationText(figures)}`);
  return figures;
}
