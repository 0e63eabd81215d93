/** Counts the traffic of a simulated cluster while it is idle, and then under a fixed load per owner. */
import { LIMITS } from '../../../src/platform/limits.ts';
import type { Request } from '../actors/request.ts';
import { PLAIN } from '../checks/history.ts';
import type { Cluster } from '../cluster.ts';
import type { SimProcess } from '../process.ts';
import { beginCluster, runFor, SETTLE_MS, type Shape, writersOf } from './calm-cluster.ts';
import { countTraffic, type Traffic } from './traffic.ts';

export interface Growth extends Shape {
  /** Pairs of a worker and a shard with slots. */
  readonly writers: number;
  readonly opsPerCommit: number;
  /** Per second: messages for each process, and the others for each shard. */
  readonly idle: Traffic;
  readonly loaded: Traffic;
}

const OPS_PER_FRAME = 16;
const IDLE_MS = 5_000;
const WARM_UP_MS = 200;
const LOADED_MS = 1_000;
const REQUEST = { ...PLAIN, client: 'load', owner: '', fencingToken: 0, ttlMs: 0, flags: 0, metadata: '' };

/** @param rate ops/s that each owner receives from its clients */
export async function countGrowth(shape: Shape, rate: number): Promise<Growth> {
  const cluster = await beginCluster(shape);
  const traffic = countTraffic(cluster);
  const ratesDuring = async (ms: number): Promise<Traffic> => {
    const before = { ...traffic };
    await runFor(cluster, ms);
    const perSecond = (name: keyof Traffic): number => (1_000 * (traffic[name] - before[name])) / ms;
    return {
      commits: perSecond('commits') / shape.shards,
      requests: perSecond('requests') / shape.shards,
      bytesRead: perSecond('bytesRead') / shape.shards,
      messages: perSecond('messages') / shape.owners,
    };
  };
  // Each process reads the changed slot records once more.
  await runFor(cluster, SETTLE_MS + LIMITS.recordPollMs);
  const idle = await ratesDuring(IDLE_MS);
  let ops = 0;
  for (const process of cluster.processes) startLoad(cluster, process, rate, () => ops++);
  await runFor(cluster, WARM_UP_MS);
  const before = { ops, commits: traffic.commits };
  const loaded = await ratesDuring(LOADED_MS);
  const opsPerCommit = (ops - before.ops) / (traffic.commits - before.commits);
  return { ...shape, writers: writersOf(cluster).length, opsPerCommit, idle, loaded };
}

/** Sends frames that release the locks granted so far, and acquire new ones in any slot. */
function startLoad(cluster: Cluster, process: SimProcess, rate: number, onSuccess: () => void): void {
  const random = cluster.random.fork(`load of ${process.id}`);
  const connection = process.front.connect(() => {});
  const releases: Request[] = [];
  const nextRequest = (): Request =>
    releases.pop() ?? { ...REQUEST, op: 'acquire', name: random.hex(8), token: random.hex(11) };
  const send = (): void => {
    const requests = Array.from({ length: OPS_PER_FRAME }, nextRequest);
    connection.receive({
      requests,
      reply(index, { status, code }) {
        if (status >= 300) return cluster.violate('liveness', `an op failed with ${code}`);
        if (requests[index].op === 'acquire') releases.push({ ...requests[index], op: 'release' });
        onSuccess();
      },
    });
    sendLater();
  };
  const sendLater = (): void => {
    const pauseMs = (random.between(0.5, 1.5) * 1_000 * OPS_PER_FRAME) / rate;
    cluster.scheduler.after(pauseMs, `${process.id} receives load`, send, process.domain);
  };
  sendLater();
}
