/**
 * The entry of a worker thread. Piscina calls the default function with each task:
 * the first one starts the lane, later ones bring notices. Batches come by the lane's channel.
 */
import { randomBytes } from 'node:crypto';
import { systemClock } from '../platform/clock.ts';
import type { PlaceSettings } from '../platform/config/places.ts';
import type { ShardSettings } from '../platform/config/shards.ts';
import { LaneCounters } from '../platform/metrics/counters.ts';
import { measureEventLoop } from '../platform/metrics/event-loop.ts';
import { openStore } from '../storage/open.ts';
import { PortKeeper } from '../storage/etcd/keeper/keeper.ts';
import { PositionFiles } from '../storage/position-files.ts';
import type { ShardStore } from '../storage/store.ts';
import { isServedIn } from '../storage/slots/places.ts';
import { Lane } from './loop.ts';
import { ShardPositions } from './maintenance/shard-positions.ts';
import { LaneEnd } from './channel/channel.ts';
import type { LaneShards, LaneStart, LaneTask } from './channel/messages.ts';

let lane: Lane | undefined;
const stores: ShardStore[] = [];
/** Those in whose shards this process takes part: they remember each other. */
const served: ShardStore[] = [];
/** By shard. */
const places = new Map<string, PlaceSettings>();
let region: string | undefined;
let dataFolder = '';

const randomHex = (bytes: number): string => randomBytes(bytes).toString('hex');

function start(task: LaneStart): void {
  const progress = new Int32Array(task.progress);
  ({ dataFolder } = task);
  const counters = new LaneCounters(
    task.counters,
    task.shards.map((shard) => shard.name),
  );
  measureEventLoop(counters);
  ({ region } = task.process);
  for (const shard of task.shards) open(shard);
  lane = new Lane({
    lane: task.lane,
    lanes: task.lanes,
    process: task.process,
    stores: [...stores],
    places,
    positions: new ShardPositions(served, new PositionFiles(dataFolder), systemClock, () => randomHex(8)),
    slots: task.slots,
    clock: systemClock,
    keeper: new PortKeeper(task.keeperPort, task.lane),
    counters,
    requestTimeoutMs: task.requestTimeoutMs,
    cacheConnection: task.cacheConnection,
    hasTrail: task.hasTrail,
    trailsRenewals: task.trailsRenewals === true,
    randomHex,
    emit: (message) => channel.send(message),
    onProgress: () => void Atomics.add(progress, task.lane, 1),
    mainHeartbeat: () => Atomics.load(progress, task.lanes),
  });
  const channel: LaneEnd = new LaneEnd(task.channel, lane.buffers, lane);
  lane.start();
}

function open(shard: ShardSettings): ShardStore {
  const store = openStore(shard, dataFolder);
  stores.push(store);
  if (shard.place !== undefined) places.set(shard.name, shard.place);
  if (isServedIn(shard, region)) served.push(store);
  return store;
}

/** Takes the shards as an operator has changed them. */
async function changeShards({ shards, removed, wishes }: LaneShards): Promise<void> {
  for (const shard of shards.slice(stores.length)) {
    lane?.addShard(open(shard));
  }
  lane?.setHomes(wishes);
  for (const name of removed) {
    await lane?.removeShard(name);
    await stores.findLast((store) => store.name === name)?.close();
  }
}

async function stop(): Promise<void> {
  await lane?.stop();
  lane = undefined;
  await Promise.all(stores.map((store) => store.close()));
}

export default function run(task: LaneTask): Promise<void> | null {
  switch (task.kind) {
    case 'wanted':
      lane?.want(task.slots);
      return null;
    case 'reachable':
      lane?.setReachable(task.reachable, task.place);
      return null;
    case 'silent':
      lane?.setSilent(task.processes);
      return null;
    case 'shards':
      return changeShards(task);
    case 'quotas':
      lane?.setQuotas(task.quotas);
      return null;
    case 'sockets':
      lane?.setSockets(task);
      return null;
    case 'note':
      void lane?.ttls.note(task.ttlMs);
      return null;
    case 'leave':
      return lane?.leave() ?? null;
    case 'start':
      start(task);
      return null;
    case 'stop':
      return stop();
  }
}
