/**
 * `npm run bench:rounds`: the CPU time that Holdfast takes for one round, which is a
 * frame of 64 acquires or releases with its commit, compared with the released version.
 *
 * Each version has an etcd of its own. The versions get their load in turns, and each frame is
 * sent only after the responses to the previous one, so other load on the machine hardly matters.
 * With --rate the load driver offers that many ops/s instead, and the machine must be quiet.
 * With many --sockets it measures saturation, and with --warmup 0 --turns 1 a cold process.
 */
import { readFileSync } from 'node:fs';
import { resolve } from 'node:path';
import { failuresOf } from '../../../loadtest/results/result.ts';
import type { Cluster } from '../../../test/servers/cluster.ts';
import { ROOT } from '../../../test/servers/holdfast.ts';
import { provideRelease, RELEASE } from '../../../test/servers/release.ts';
import { runLoadDriver } from '../../load/driver.ts';
import { connect } from '../../alternatives/adapters/holdfast/binary.ts';
import { NAME_BYTES, type LockClient } from '../../alternatives/alternative.ts';
import { scrapeSum } from '../../system/scrape.ts';
import { compare, type Metrics } from '../../runner/interleave.ts';
import { number, runScenario, scenarioCommand } from '../../runner/scenario.ts';
import { type RunningSystem, startSystem } from '../../system/system.ts';
import { coresOf, Threads, type ThreadUse } from '../../system/threads.ts';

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

interface Version {
  readonly system: RunningSystem;
  readonly client: LockClient;
  /** The next block of names. */
  next: number;
}

function writtenBytes(pid: number): number {
  return Number(/^write_bytes: (\d+)/m.exec(readFileSync(`/proc/${pid}/io`, 'latin1'))![1]);
}

async function start(cluster: Cluster, program: string, locksPerBlock: number): Promise<Version> {
  const system = await startSystem(cluster, { program });
  const nameOf = (index: number): string => `round-${index}`.padEnd(NAME_BYTES, '-');
  const shape = { blocks: BLOCKS, locksPerBlock, concurrency: 1, nameOf };
  return { system, client: await connect({ wsUrl: system.targets[0].wsUrl }, shape), next: 0 };
}

/** Sends `frames`. Returns their latency if they are sent at a rate. */
async function load(version: Version, frames: number, { sockets, ops, rate }: Options): Promise<Metrics> {
  if (rate !== undefined) {
    const times = { rate, seconds: (frames * ops) / rate, warmupSeconds: 0 };
    const url = version.system.targets[0].wsUrl;
    const run = { url, workload: 'acquire-release', sockets, opsPerFrame: ops, ...times };
    const { result } = await runLoadDriver(run, new Map());
    return { p50Ms: result.latency.p50Ms, p95Ms: result.latency.p95Ms, failed: failuresOf(result) };
  }
  const end = version.next + frames / 2;
  const loop = async (): Promise<void> => {
    while (version.next < end) {
      const block = version.next++ % BLOCKS;
      await version.client.acquire(block);
      await version.client.release(block);
    }
  };
  await Promise.all(Array.from({ length: sockets }, loop));
  return {};
}

/** The times are CPU time per op, except for `roundUs`. The worker is the busiest other thread. */
async function measure(version: Version, options: Options): Promise<Metrics> {
  const [{ server }] = version.system.targets;
  const [[, etcdPid]] = version.system.cluster.etcdPids;
  const commits = () => scrapeSum(server.url, 'holdfast_commit_duration_seconds_count');
  const [commitsBefore, bytesBefore] = [await commits(), writtenBytes(etcdPid)];
  const threads = [new Threads(server.pid), new Threads(etcdPid)];
  const startedAt = performance.now();
  const latency = await load(version, options.frames, options);
  const ops = options.frames * options.ops;
  const opsPerSecond = (1_000 * ops) / (performance.now() - startedAt);
  const [own, etcd] = threads.map((one) => one.use());
  const rounds = (await commits()) - commitsBefore;
  const us = (used: readonly ThreadUse[]): number => (1e6 * coresOf(used)) / opsPerSecond;
  const [worker, ...others] = own.filter(({ name }) => name !== 'main');
  return {
    ...{ opsPerSecond, roundUs: (us(own) * ops) / rounds, framesPerRound: options.frames / rounds },
    ...{ opUs: us(own), frontUs: us(own.filter(({ name }) => name === 'main')), workerUs: us([worker]) },
    ...{ othersUs: us(others), etcdUs: us(etcd), etcdBytes: (writtenBytes(etcdPid) - bytesBefore) / ops },
    ...latency,
  };
}

const command = scenarioCommand('rounds')
  .option('--turns <n>', 'turns of each version', number, 12)
  .option('--frames <n>', 'frames in a turn', number, 1_000)
  .option('--warmup <n>', 'frames before the first turn', number, 6_000)
  .option('--sockets <n>', 'without --rate each has one frame open', number, 2)
  .option('--ops <n>', 'acquires or releases in a frame', number, 64)
  .option('--rate <ops/s>', 'send at this rate, without waiting for responses', number)
  .option('--program <folder…>', 'folders with the dist/ of further versions', (text) => text.split(','), [])
  .option('--release <commit>', 'the release to compare with', RELEASE)
  .parse();
const options = command.opts<Options>();
await runScenario(command, async (cluster) => {
  const release = await provideRelease(options.release);
  const programs = new Map([[`release ${release.version}`, release.path]]).set('this version', ROOT);
  for (const folder of options.program) programs.set(folder, resolve(folder));
  const versions = new Map<string, Version>();
  for (const [name, program] of programs) versions.set(name, await start(cluster, program, options.ops));
  if (options.warmup > 0)
    for (const version of versions.values()) await load(version, options.warmup, options);
  const rows = await compare([...versions.keys()], options.turns, (name) =>
    measure(versions.get(name)!, options),
  );
  for (const { client } of versions.values()) await client.close();
  return { rows };
});
