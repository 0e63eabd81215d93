/**
 * One etcd member (fsync on) with simulated network distance. It runs in a network namespace behind netem if
 * the kernel supports that, and otherwise behind a relay. Both delay only the responses, so `distanceMs` is
 * the time added to a round trip.
 */
import { fork, type ChildProcess } from 'node:child_process';
import { mkdirSync, openSync, closeSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { Child, killAtExit } from '../../../src/cli/dev/servers/children.ts';
import type { Binary } from '../../../src/cli/dev/programs/provisioner.ts';
import { provideProgram } from '../../../src/cli/dev/programs/table.ts';
import { freePorts } from '../../../src/cli/dev/servers/ports.ts';
import type { Cluster } from '../../../test/servers/cluster.ts';
import { Namespace, hasNetem } from './namespace.ts';

const READY_MS = 30_000;
const STOP_MS = 5_000;
const PROBES = 40;
const CLIENT_PORT = 2379;
/** The settings that docs/operating/etcd.md recommends. Older etcd versions lack these flags. */
const COMPACTION = ['--compaction-batch-limit=500', '--compaction-sleep-interval=5ms'];

/** The single running etcd member of a shard. */
export interface ShardServer {
  readonly endpoints: readonly string[];
  readonly pid: number;
  /** Undefined with netem, which runs in the kernel. */
  readonly relayPid: number | undefined;
  /** The measured median delay that is added to a small request. */
  readonly distanceMs: number;
}

let isNetemThere: boolean | undefined;

/** Starts shard `i` of `cluster`. Stopping the cluster stops it. */
export async function startFarEtcd(cluster: Cluster, i: number, distanceMs: number): Promise<ShardServer> {
  isNetemThere ??= hasNetem();
  return isNetemThere ? behindNetem(cluster, i, distanceMs) : behindRelay(cluster, i, distanceMs);
}

async function behindRelay(cluster: Cluster, i: number, distanceMs: number): Promise<ShardServer> {
  await cluster.startShards(1);
  const etcd = cluster.shards[i];
  const near = etcd.endpoints[0];
  const settings = JSON.stringify({ delayMs: distanceMs, toPort: Number(new URL(near).port) });
  const program = fileURLToPath(new URL('./relay.js', import.meta.url));
  const relay = fork(program, [settings], { stdio: ['ignore', 'pipe', 'inherit', 'ipc'] });
  killAtExit(relay);
  cluster.stopLater({ stop: async () => relay.kill('SIGTERM') });
  const far = `http://127.0.0.1:${await firstLine(relay)}`;
  const added = (await probe(far)) - (await probe(near));
  return {
    endpoints: [far],
    pid: etcd.members[0].pid!,
    relayPid: relay.pid!,
    distanceMs: Math.max(0, added),
  };
}

async function behindNetem(cluster: Cluster, i: number, distanceMs: number): Promise<ShardServer> {
  const binary = await provideProgram('etcd');
  const namespace = Namespace.make();
  cluster.stopLater({ stop: async () => namespace.remove() });
  const endpoint = `http://${namespace.address}:${CLIENT_PORT}`;
  const etcd = await launchInside(namespace, binary, cluster.dataFolder(i));
  cluster.stopLater({ stop: () => etcd.stop(STOP_MS) });
  await healthy(endpoint, etcd);
  const near = await probe(endpoint);
  namespace.delay(distanceMs);
  const added = (await probe(endpoint)) - near;
  return {
    endpoints: [endpoint],
    pid: etcd.pid!,
    relayPid: undefined,
    distanceMs: Math.max(0, added),
  };
}

/** `ip netns exec` replaces itself with the program, so the child's pid is etcd's. */
async function launchInside(namespace: Namespace, { path, version }: Binary, folder: string): Promise<Child> {
  const [peerPort] = await freePorts(1);
  const client = `http://${namespace.address}:${CLIENT_PORT}`;
  const peer = `http://127.0.0.1:${peerPort}`;
  mkdirSync(folder, { recursive: true });
  const log = openSync(join(folder, 'etcd.log'), 'a');
  const settings = [
    ...['--name=m0', `--data-dir=${join(folder, 'data')}`, `--initial-cluster=m0=${peer}`],
    ...[`--listen-client-urls=${client}`, `--advertise-client-urls=${client}`],
    ...[`--listen-peer-urls=${peer}`, `--initial-advertise-peer-urls=${peer}`],
    ...['--quota-backend-bytes=8589934592', '--logger=zap', '--log-level=warn'],
    ...(/^3\.[0-5]\./.test(version) ? [] : COMPACTION),
  ];
  const [command, ...args] = [...namespace.command, path, ...settings];
  const child = new Child({ command, args, stdio: ['ignore', log, log] });
  closeSync(log);
  return child;
}

async function healthy(endpoint: string, etcd: Child): Promise<void> {
  const until = Date.now() + READY_MS;
  while (Date.now() < until && etcd.isRunning) {
    const response = await fetch(`${endpoint}/health`, { signal: AbortSignal.timeout(2_000) }).catch(
      () => {},
    );
    if (response?.ok === true) return;
    await new Promise((resolve) => setTimeout(resolve, 50));
  }
  throw new Error(`etcd at ${endpoint} did not become healthy`);
}

/** The median time of a small request on an open connection, in ms. */
async function probe(endpoint: string): Promise<number> {
  const times: number[] = [];
  for (let i = 0; i <= PROBES; i++) {
    const from = performance.now();
    await (await fetch(`${endpoint}/version`)).text();
    // The first request also opens the connection, so it is not counted.
    if (i > 0) times.push(performance.now() - from);
  }
  return times.sort((a, b) => a - b)[PROBES >>> 1];
}

function firstLine(child: ChildProcess): Promise<string> {
  return new Promise((resolve, reject) => {
    child.stdout!.setEncoding('utf8').once('data', (text: string) => resolve(text.trim()));
    child.once('exit', (code) => reject(new Error(`the relay exited with ${code}`)));
  });
}
