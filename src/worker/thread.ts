/**
 * The entry of a worker thread. Piscina calls the default function with each task:
 * the first one starts the worker, later ones carry notifications. Batches arrive on the worker's channel.
 */
import { randomBytes } from 'node:crypto';
import { flushCompileCache } from 'node:module';
import { BroadcastChannel } from 'node:worker_threads';
import { systemClock } from '../platform/clock.ts';
import type { PlaceSettings } from '../platform/config/places.ts';
import type { ShardSettings } from '../platform/config/shards.ts';
import { WorkerCounters } from '../platform/metrics/counters.ts';
import { SystemMemory } from '../platform/resources/process-memory.ts';
import { PortKeeper } from '../storage/keeper/keeper.ts';
import { openStore } from '../storage/open.ts';
import { PositionFiles } from '../storage/position-files.ts';
import { isServedIn } from '../storage/slots/places.ts';
import type { ShardStore } from '../storage/store.ts';
import { WorkerEnd } from './channel/channel.ts';
import type { WorkerShards, WorkerStart, WorkerTask } from './channel/messages.ts';
import { WorkerLoop } from './loop/loop.ts';
import { ShardPositions } from './shard/shard-positions.ts';
import type { SiblingMessage } from './shard/sibling-messages.ts';
import { UpgradeGate } from '../platform/upgrade-gate.ts';

const UNCLEAN_STOP = "the shard's last commits stay in commits.dat, where the next start finds them";
const LOG_FAILED =
  "the shard's commit log is lost or cannot be written, so its commits are saved in data.mdb";

let worker: WorkerLoop | undefined;
let channel: WorkerEnd;
let counters: WorkerCounters;
const stores: ShardStore[] = [];
/** The stores of the shards that this process serves. Each records the positions of the others. */
const served: ShardStore[] = [];
/** By shard. */
const places = new Map<string, PlaceSettings>();
let region: string | undefined;
let dataFolder = '';
const memory = new SystemMemory(systemClock, Infinity);

const randomHex = (bytes: number): string => randomBytes(bytes).toString('hex');

function start(task: WorkerStart): void {
  const progress = new Int32Array(task.progress);
  ({ dataFolder } = task);
  counters = new WorkerCounters(
    task.counters,
    task.shards.map((shard) => shard.name),
  );
  ({ region } = task.process);
  for (const shard of task.shards) open(shard);
  memory.limitBytes = task.memoryLimitBytes ?? Infinity;
  worker = new WorkerLoop({
    ...task,
    stores: [...stores],
    places,
    upgrade: new UpgradeGate(task.upgrade),
    positions: new ShardPositions(served, new PositionFiles(dataFolder), systemClock, () => randomHex(8)),
    clock: systemClock,
    keeper: new PortKeeper(task.keeperPort, task.worker),
    counters,
    memory,
    standbyMemory: task.hasStandby === true ? memory : undefined,
    randomHex,
    emit: (message) => channel.send(message),
    broadcast: task.workers > 1 ? connectSiblings(task.process.id) : undefined,
    onProgress: () => void Atomics.add(progress, task.worker, 1),
    mainHeartbeat: () => Atomics.load(progress, task.workers),
  });
  flushCompileCache();
  channel = new WorkerEnd(task.channel, worker.buffers, worker);
  worker.start();
}

/** The channel ends with the thread. */
function connectSiblings(process: string): (message: SiblingMessage) => void {
  const siblings = new BroadcastChannel(`holdfast-workers-${process}`);
  siblings.addEventListener('message', (event) =>
    worker?.receive((event as MessageEvent).data as SiblingMessage),
  );
  return (message) => siblings.postMessage(message);
}

function open(shard: ShardSettings): ShardStore {
  const store = openStore(shard, dataFolder);
  const index = stores.push(store) - 1;
  store.onLogFailure?.((cause) => {
    counters.countLogFailure(index);
    const fields = { shard: store.name, error: String(cause) };
    channel.send({ kind: 'log', level: 'warn', message: LOG_FAILED, fields });
  });
  if (shard.place !== undefined) places.set(shard.name, shard.place);
  if (isServedIn(shard, region)) served.push(store);
  return store;
}

/** Applies an operator's change to the shards. */
async function changeShards({ shards, removed, targets }: WorkerShards): Promise<void> {
  for (const shard of shards.slice(stores.length)) {
    worker?.addShard(open(shard));
  }
  worker?.setShardTargets(targets);
  await Promise.all(removed.map(remove));
}

/** Finds the store before it waits, because a shard with the same name may be added meanwhile. */
async function remove(name: string): Promise<void> {
  const store = stores.findLast((one) => one.name === name)!;
  // A closed store can't record the positions of other shards.
  if (served.includes(store)) served.splice(served.indexOf(store), 1);
  await worker?.removeShard(name);
  await close(store);
}

async function stop(): Promise<void> {
  await worker?.stop();
  worker = undefined;
  await Promise.all(stores.map(close));
}

function close(store: ShardStore): Promise<void> {
  return store.close((cause) => {
    const fields = { shard: store.name, error: String(cause) };
    channel.send({ kind: 'log', level: 'warn', message: UNCLEAN_STOP, fields });
  });
}

export default function run(task: WorkerTask): Promise<boolean | void> | void {
  switch (task.kind) {
    case 'wanted':
      return worker?.want(task.slots);
    case 'renewing':
      return worker?.setRenewing(task.slots);
    case 'reachable':
      return worker?.setReachable(task.reachable, task.place);
    case 'suspects':
      return worker?.setSuspects(task.suspects);
    case 'probes':
      return worker?.setProbes(task.shards);
    case 'shards':
      return changeShards(task);
    case 'quotas':
      return worker?.setQuotas(task.quotas);
    case 'memoryLimit':
      return void (memory.limitBytes = task.bytes);
    case 'sockets':
      return worker?.setSockets(task);
    case 'recordTtl':
      return void worker?.ttls.record(task.ttlMs);
    case 'announceStop':
      return worker?.announceStop();
    case 'leave':
      return worker?.leave(task.deadline);
    case 'start':
      return start(task);
    case 'stop':
      return stop();
  }
}
