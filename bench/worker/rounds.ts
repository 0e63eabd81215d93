/**
 * `npm run bench:rounds`: the CPU time that Holdfast takes for one round, which is a
 * frame of 64 acquires or releases with its commit, compared with the released version.
 *
 * Each version has an etcd of its own. The versions get their load in turns, and each frame is
 * sent only after the responses to the previous one, so other load on the machine hardly matters.
 * With --rate the load driver offers that many ops/s instead, and the machine must be quiet.
 * With many --sockets it measures saturation, and with --warmup 0 --turns 1 a cold process.
 */
import { readdirSync, readFileSync } from 'node:fs';
import { Command } from 'commander';
import type { Latency } from '../../loadtest/results/latency.ts';
import { median } from '../../loadtest/results/median.ts';
import { failuresOf } from '../../loadtest/results/result.ts';
import { processors } from '../../loadtest/report/machine.ts';
import { aligned } from '../../loadtest/report/text.ts';
import { runWithCluster, type Cluster } from '../../test/servers/cluster.ts';
import type { HoldfastServer } from '../../test/servers/holdfast.ts';
import { provideRelease, RELEASE } from '../../test/servers/release.ts';
import { runLoadDriver } from '../children.ts';
import { connect } from '../alternatives/adapters/holdfast/binary.ts';
import { NAME_BYTES, type LockClient } from '../alternatives/alternative.ts';
import { scrapeSum } from '../scrape.ts';

const BLOCKS = 1_024;

interface Options {
  readonly turns: number;
  readonly frames: number;
  readonly warmup: number;
  readonly sockets: number;
  readonly ops: number;
  readonly rate?: number;
  readonly program: readonly string[];
  readonly release: string;
}

/** µs of CPU time per round. */
interface Cost {
  readonly front: number;
  /** The busiest other thread. */
  readonly worker: number;
  readonly others: number;
  readonly etcd: number;
  /** Frames per commit. */
  readonly frames: number;
  readonly opsPerSecond: number;
  /** Bytes that etcd wrote to disk per op. */
  readonly etcdBytes: number;
  /** Only with --rate. */
  readonly latency: Latency | undefined;
}

/** CPU time of each thread, in ns. */
function threadTimes(pid: number): Map<string, number> {
  const times = new Map<string, number>();
  for (const thread of readdirSync(`/proc/${pid}/task`)) {
    try {
      const [used] = readFileSync(`/proc/${pid}/task/${thread}/schedstat`, 'latin1').split(' ');
      times.set(thread, Number(used));
    } catch {
      // The thread has just ended.
    }
  }
  return times;
}

function writtenBytes(pid: number): number {
  return Number(/^write_bytes: (\d+)/m.exec(readFileSync(`/proc/${pid}/io`, 'latin1'))![1]);
}

function usedSince(before: ReadonlyMap<string, number>, pid: number): Map<string, number> {
  return new Map(Array.from(threadTimes(pid), ([id, used]) => [id, used - (before.get(id) ?? 0)]));
}

const sum = (values: Iterable<number>): number => [...values].reduce((total, value) => total + value, 0);

class Version {
  readonly name: string;
  readonly costs: Cost[] = [];
  private readonly server: HoldfastServer;
  private readonly etcd: number;
  private readonly client: LockClient;
  private next = 0;

  private constructor(name: string, server: HoldfastServer, etcd: number, client: LockClient) {
    this.name = name;
    this.server = server;
    this.etcd = etcd;
    this.client = client;
  }

  static async start(
    name: string,
    program: string | undefined,
    cluster: Cluster,
    ops: number,
  ): Promise<Version> {
    await cluster.startShards(1);
    const server = await cluster.startHoldfast(program === undefined ? {} : { program });
    const shape = {
      blocks: BLOCKS,
      locksPerBlock: ops,
      concurrency: 1,
      nameOf: (index: number) => `round-${index}`.padEnd(NAME_BYTES, '-'),
    };
    return new Version(name, server, cluster.etcdPids[0][1], await connect({ wsUrl: server.wsUrl }, shape));
  }

  /** Sends `frames`. Returns their latency if they are sent at a rate. */
  async load(frames: number, { sockets, ops, rate }: Options): Promise<Latency | undefined> {
    if (rate === undefined) return this.loop(frames, sockets).then(() => undefined);
    const times = { rate, seconds: (frames * ops) / rate, warmupSeconds: 0 };
    const run = { url: this.server.wsUrl, workload: 'acquire-release', sockets, opsPerFrame: ops, ...times };
    const { result } = await runLoadDriver(run, new Map());
    const failures = failuresOf(result);
    if (failures > 0) process.stderr.write(`${this.name}: ${failures} ops failed\n`);
    return result.latency;
  }

  /**
   * Each socket acquires and releases one frame of locks after another, until `frames` frames are
   * complete.
   */
  private async loop(frames: number, sockets: number): Promise<void> {
    const end = this.next + frames / 2;
    const loop = async (): Promise<void> => {
      while (this.next < end) {
        const block = this.next++ % BLOCKS;
        await this.client.acquire(block);
        await this.client.release(block);
      }
    };
    await Promise.all(Array.from({ length: sockets }, loop));
  }

  close(): Promise<void> {
    return this.client.close();
  }

  async measure(options: Options): Promise<void> {
    const commits = () => scrapeSum(this.server.url, 'holdfast_commit_duration_seconds_count');
    const { pid } = this.server;
    const commitsBefore = await commits();
    const before = threadTimes(pid);
    const etcdBefore = threadTimes(this.etcd);
    const bytesBefore = writtenBytes(this.etcd);
    const startedAt = performance.now();
    const latency = await this.load(options.frames, options);
    const seconds = (performance.now() - startedAt) / 1_000;
    const ops = options.frames * options.ops;
    const used = usedSince(before, pid);
    const etcd = sum(usedSince(etcdBefore, this.etcd).values());
    const rounds = (await commits()) - commitsBefore;
    const front = used.get(String(pid))!;
    used.delete(String(pid));
    const worker = Math.max(...used.values());
    const others = sum(used.values()) - worker;
    const [frontUs, workerUs, othersUs, etcdUs] = [front, worker, others, etcd].map(
      (ns) => ns / 1e3 / rounds,
    );
    this.costs.push({
      front: frontUs,
      worker: workerUs,
      others: othersUs,
      etcd: etcdUs,
      frames: options.frames / rounds,
      opsPerSecond: ops / seconds,
      etcdBytes: (writtenBytes(this.etcd) - bytesBefore) / ops,
      latency,
    });
  }
}

function latencyOf(costs: readonly Cost[]): string {
  const all = costs.flatMap(({ latency }) => latency ?? []);
  if (all.length === 0) return '–';
  return (['p50Ms', 'p95Ms'] as const)
    .map((key) => median(all.map((one) => one[key])).toFixed(2))
    .join(' / ');
}

function table(versions: readonly Version[]): string {
  const head = [
    '',
    'front',
    'worker',
    'other threads',
    'Holdfast µs per round',
    'ratio',
    'etcd',
    'frames per round',
    'ratio per frame',
    'P50 / P95 ms',
  ];
  const totalOf = ({ front, worker, others }: Cost): number => front + worker + others;
  const frameOf = (cost: Cost): number => totalOf(cost) / cost.frames;
  const last = versions.at(-1)!;
  const rows = versions.map(({ name, costs }) => {
    const of = (read: (cost: Cost) => number): string => median(costs.map(read)).toFixed(0);
    const ratio = (read: (cost: Cost) => number): string =>
      median(costs.map((cost, turn) => read(cost) / read(last.costs[turn]))).toFixed(2);
    const frames = median(costs.map((cost) => cost.frames)).toFixed(2);
    const parts = [of((cost) => cost.front), of((cost) => cost.worker), of((cost) => cost.others)];
    return [
      name,
      ...parts,
      of(totalOf),
      ratio(totalOf),
      of((cost) => cost.etcd),
      frames,
      ratio(frameOf),
      latencyOf(costs),
    ];
  });
  return aligned([head, ...rows]);
}

function perOpTable(versions: readonly Version[], opsPerFrame: number): string {
  const rows = versions.map(({ name, costs }) => [
    name,
    median(costs.map((cost) => cost.opsPerSecond)).toFixed(0),
    ...(['front', 'worker', 'others', 'etcd'] as const).map((part) =>
      median(costs.map((cost) => cost[part] / cost.frames / opsPerFrame)).toFixed(2),
    ),
    median(costs.map((cost) => cost.etcdBytes)).toFixed(0),
  ]);
  return aligned([
    ['', 'ops/s', 'µs per op: front', 'worker', 'other threads', 'etcd', 'etcd bytes per op'],
    ...rows,
  ]);
}

const options = new Command('rounds')
  .option('--turns <n>', 'turns of each version', Number, 12)
  .option('--frames <n>', 'frames in a turn', Number, 1_000)
  .option('--warmup <n>', 'frames before the first turn', Number, 6_000)
  .option('--sockets <n>', 'without --rate each has one frame open', Number, 2)
  .option('--ops <n>', 'acquires or releases in a frame', Number, 64)
  .option('--rate <ops/s>', 'send at this rate, without waiting for responses', Number)
  .option('--program <folder…>', 'folders with the dist/ of further versions', (text) => text.split(','), [])
  .option('--release <commit>', 'the release to compare with', RELEASE)
  .parse()
  .opts<Options>();
await runWithCluster('rounds', async (all) => {
  const programs: [name: string, program: string | undefined][] = [['this version', undefined]];
  for (const folder of options.program) programs.push([folder, folder]);
  const { path, version } = await provideRelease(options.release);
  programs.push([`release ${version}`, path]);
  const versions: Version[] = [];
  for (const [i, [name, program]] of programs.entries())
    versions.push(await Version.start(name, program, await all.startAnother(`v${i}`), options.ops));
  if (options.warmup > 0) for (const version of versions) await version.load(options.warmup, options);
  for (let turn = 0; turn < options.turns; turn++)
    for (const version of versions) await version.measure(options);
  for (const version of versions) await version.close();
  process.stdout.write(`frames of ${options.ops} ops; ${processors()}\n${table(versions)}\n`);
  process.stdout.write(`\n${perOpTable(versions, options.ops)}\n`);
});
