/** A real front on a free port over a real worker, and clients for it. */
import { connect } from 'node:net';
import type { Routing } from '../../../src/cluster/routing/routing.ts';
import type { Log } from '../../../src/platform/log.ts';
import { Authenticator } from '../../../src/api/identity/auth.ts';
import { Front, type FrontDependencies, type FrontSettings } from '../../../src/api/wiring/front.ts';
import { FrontCore } from '../../../src/api/wiring/front-core.ts';
import type { Listener } from '../../../src/api/transports/listeners/listener.ts';
import { Outages } from '../../../src/cluster/routing/outages.ts';
import { Buffers } from '../../../src/worker/channel/buffers.ts';
import { NO_TERM, type TermInfo } from '../../../src/worker/channel/messages.ts';
import { webSocketTransport } from '../../../src/cluster/peers/transport.ts';
import { KeyedTokens } from '../../../src/protocol/keyed-token.ts';
import { newListener } from './listener.ts';
import { GatedWorker } from './gated-worker.ts';
import { turnClock as clock } from './turn-clock.ts';
import type { ShardFollower, SlotOwner } from '../../../src/worker/channel/ports.ts';
import { UpgradeGate } from '../../../src/platform/upgrade-gate.ts';

/** Few, because each rig's worker loads them all. */
export const RESTORE = 1_799_000_000_000_000;
export const CLUSTER_ID = '5f0c2a9e41d7b386';
export const SLOTS = 32;

const SHARDS = [
  { name: 's0', engine: 'embedded', endpoints: [], weight: 1 },
  { name: 's1', engine: 'embedded', endpoints: [], weight: 2 },
] as const;

/** The slots of shard `i`. */
export function slotsOf(i: number): Uint16Array {
  return Uint16Array.from({ length: SLOTS / 2 }, (_, slot) => slot + (i * SLOTS) / 2);
}

export interface Rig {
  readonly front: Front;
  readonly worker: GatedWorker;
  readonly routing: Routing;
  readonly port: number;
  readonly url: string;
  readonly logged: string[];
  /** Lines of the level `info`, with their fields. */
  readonly told: Readonly<Record<string, unknown>>[];
  /** Id of the process. */
  readonly id: string;
  /** The reachability that was reported to the workers. */
  readonly reached: boolean[];
  /** Each list of slots in demand that its workers got. */
  workersHear: number[][];
  /** Gives all slots to the worker, or takes them away. */
  own(owned: boolean): void;
  /** Announces slots of shard `i` as owned or lost, on behalf of its worker. */
  announce(i: number, kind: 'owned' | 'lost', slots: Uint16Array): void;
  stop(): void;
}

export interface RigOptions extends Partial<FrontSettings> {
  requestTimeoutMs?: number;
  port?: number;
  workers?: number;
  /** The slots that the worker finds in each shard. */
  layout?: readonly Uint16Array[];
  owned?: boolean;
  /** Whether its shards are up. If not, the process stays in startup. */
  ready?: boolean;
  handOverSlots?: () => Promise<boolean>;
  metrics?: () => Promise<string>;
  activity?: FrontDependencies['activity'];
  shardOperations?: FrontDependencies['shardOperations'];
  /** Number of the process in the cluster. */
  process?: number;
  key?: Buffer;
  /** undefined if the service has no keys. */
  auth?: Authenticator;
  listener?: Listener;
  traces?: FrontDependencies['traces'];
}

const NO_OPERATIONS: FrontDependencies['shardOperations'] = {
  status: () => Promise.reject(new Error('no shards')),
  plan: () => Promise.reject(new Error('no shards')),
  planBalance: () => Promise.reject(new Error('no shards')),
  apply: () => Promise.reject(new Error('no shards')),
  setPaused: () => Promise.reject(new Error('no shards')),
  undo: () => Promise.reject(new Error('no shards')),
  restored: () => Promise.reject(new Error('no shards')),
  lost: () => Promise.reject(new Error('no shards')),
};

/** The term of a process on shard `i`. */
export function termOf(process: string, i: number): string {
  return `${process.slice(1).padStart(15, '0')}${i}`;
}

export async function startRig(options: RigOptions = {}): Promise<Rig> {
  const {
    workers = 1,
    owned = true,
    ready = true,
    metrics = noMetrics,
    shardOperations = NO_OPERATIONS,
    process = 1,
    key,
    auth,
    traces,
    listener = newListener(),
    ...settings
  } = options;
  const port = await listener.listen('127.0.0.1', options.port ?? 0);
  const id = `p${process}`;
  const requestTimeoutMs = settings.requestTimeoutMs ?? 2_000;
  const worker = new GatedWorker(options.layout ?? [slotsOf(0), slotsOf(1)]);
  await worker.reset();
  const { log, ...lines } = startLog();
  const heard = { reached: [], workersHear: [] };
  const pool = portOf(worker, workers, heard, options.handOverSlots);
  const core = new FrontCore({
    ...{ upgrade: UpgradeGate.opened(), keys: undefined, diagnosis: undefined },
    identity: { id, address: '127.0.0.1:1', version: '9.9.9' },
    layout: { slots: SLOTS, hashKey: { k0: 1, k1: 2 } },
    shards: { settings: SHARDS, names: SHARDS.map(({ name }) => name) },
    ...{ requestTimeoutMs, clock, defer: setImmediate, log, follower: pool, workers: pool },
    transport: webSocketTransport({ derivedKey: new Uint8Array(32), cluster: 'c', process: id, key }),
    outages: new Outages({ info() {}, warn() {} }, clock),
  });
  const { routing } = core;
  routing.unowned.log = undefined;
  const front = new Front({
    settings: { allowOrigins: [], ...settings },
    auth: auth ?? new Authenticator(undefined),
    keyedTokens: new KeyedTokens(Buffer.from('a secret of the cluster')),
    ...{ core, listener, metrics, shardOperations, traces, activity: options.activity ?? idOnly(id) },
    ...{ clusterId: CLUSTER_ID, restore: () => RESTORE, acceptsPeers: () => true },
  });
  worker.onMessage = (message) => core.workerMessage(0, message);
  const announce = announcer(front, worker, workers, id);
  const own = (now: boolean): void => {
    for (const i of SHARDS.keys()) announce(i, now ? 'owned' : 'lost', slotsOf(i));
    shardsResponse(front, workers, now);
  };
  if (owned) own(true);
  else if (ready) {
    own(true);
    front.cluster.readiness();
    for (const i of SHARDS.keys()) announce(i, 'lost', slotsOf(i));
  }
  front.serve();
  return {
    front,
    worker,
    routing,
    port,
    url: `http://127.0.0.1:${port}`,
    ...lines,
    id,
    ...heard,
    own,
    announce,
    stop() {
      void front.close();
      worker.kill();
    },
  };
}

/** Returns a function that announces which slots a worker owns or has lost. */
function announcer(front: Front, worker: GatedWorker, workers: number, id: string): Rig['announce'] {
  const announcements: number[] = [0, 0];
  return (i, kind, slots) => {
    if (kind === 'lost' && worker.attached + worker.watchers > 0) void worker.restart();
    const announcement = ++announcements[i % workers];
    const shard = SHARDS[i].name;
    front.core.workerMessage(i % workers, { kind, announcement, shard, term: termOf(id, i), slots });
    if (kind === 'lost') front.core.workerMessage(i % workers, { kind: 'returnsDone', announcement });
  };
}

/** Reports the state of the shards on behalf of the workers. */
function shardsResponse(front: Front, workers: number, up: boolean): void {
  const state = { up, reason: up ? '' : 'no answer', detail: up ? '' : 'gone' };
  for (const [i, { name }] of SHARDS.entries())
    front.core.workerMessage(i % workers, { kind: 'shard', shard: name, ...state });
}

function startLog(): Pick<Rig, 'logged' | 'told'> & { log: Log<'info' | 'warn' | 'error'> } {
  const logged: string[] = [];
  const told: Rig['told'] = [];
  const log: Log<'info' | 'warn' | 'error'> = {
    info: (fields, message) => void told.push({ ...fields, message }),
    warn: (_, message) => void logged.push(message),
    error: (fields, message) => void logged.push(`${message}: ${String(fields.err)}`),
  };
  return { log, logged, told };
}

function portOf(
  worker: GatedWorker,
  count: number,
  heard: Pick<Rig, 'reached' | 'workersHear'>,
  handOverSlots = async () => true,
): ShardFollower & SlotOwner {
  return {
    count,
    buffers: new Buffers(),
    send: (...batch) => worker.send(...batch),
    progressOf: (index) => worker.progressOf(index),
    connectionClosed: (connection) => worker.connectionClosed(connection),
    setWantedSlots: (slots) => void heard.workersHear.push([...slots]),
    setReachable: (reachable) => void heard.reached.push(reachable),
    recordTtl: (ttlMs) => worker.recordTtl(ttlMs),
    setRenewingSlots() {},
    setSuspects() {},
    setProbes() {},
    setQuotas() {},
    setSockets() {},
    announceStop() {},
    handOverSlots,
    async stop() {},
  };
}

/** Makes the processes of `rigs` known to each other. */
export function introduce(...rigs: readonly Rig[]): void {
  for (const [i, shard] of SHARDS.entries()) {
    const terms = rigs.map(({ id, port }): TermInfo => {
      const address = `127.0.0.1:${port}`;
      return { id: termOf(id, i), process: id, address, version: '9.9.9', worker: 0, state: 'serving' };
    });
    for (const { front } of rigs) front.core.workerMessage(0, { kind: 'terms', shard: shard.name, terms });
  }
}

/** Tells every process of `rigs` that `owner` owns the slots of shard `i`, or only `slots`. */
export function give(rigs: readonly Rig[], i: number, owner: Rig | undefined, slots = slotsOf(i)): void {
  const owners = new Uint16Array(slots.length).fill(owner === undefined ? NO_TERM : 0);
  const terms = owner === undefined ? [] : [termOf(owner.id, i)];
  const shard = SHARDS[i].name;
  const epochs = new Uint32Array(slots.length).fill(1);
  for (const { front } of rigs)
    front.core.workerMessage(0, { kind: 'owners', shard, slots, epochs, owners, terms });
}

const idOnly = (process: string) => (): string => JSON.stringify({ process });
const noMetrics = (): Promise<string> => Promise.resolve('holdfast_sockets 0\n');

/**
 * Sends raw bytes. Resolves with everything received until the server closed the
 * connection, or sent nothing more for `waitMs` after its first bytes.
 */
export function raw(
  port: number,
  bytes: string | Buffer,
  waitMs = 150,
): Promise<{ text: string; closed: boolean }> {
  return new Promise((resolve, reject) => {
    const socket = connect(port, '127.0.0.1', () => socket.write(bytes));
    let text = '';
    let timer: NodeJS.Timeout | undefined;
    function end(closed: boolean): void {
      clearTimeout(timer);
      socket.destroy();
      resolve({ text, closed });
    }
    socket.on('data', (data) => {
      text += data.toString('latin1');
      clearTimeout(timer);
      // After a pause of this process, timers run before sockets are read.
      const { length } = text;
      timer = setTimeout(() => setImmediate(() => text.length === length && end(false)), waitMs);
    });
    socket.on('close', () => end(true));
    socket.on('error', (error: NodeJS.ErrnoException) =>
      error.code === 'ECONNRESET' ? end(true) : reject(error),
    );
  });
}
