/**
 * A simulated Holdfast process with one clock: a front, workers in their own threads,
 * a lease keeper and perhaps an audit thread. It can start, drain, be killed, or be paused
 * and resumed, as a whole or one thread at a time.
 */
import type { DiagnosisSources, FrontCoreSettings } from '../../src/api/wiring/front-core.ts';
import { ShardList } from '../../src/cluster/admin/shard-list.ts';
import { Gateway } from '../../src/cluster/gateway/gateway.ts';
import { Buffers } from '../../src/worker/channel/buffers.ts';
import { WorkerLoop } from '../../src/worker/loop/loop.ts';
import type { WorkerMessage, WorkerShards } from '../../src/worker/channel/messages.ts';
import type { PlaceSettings } from '../../src/platform/config/places.ts';
import type { ShardSettings } from '../../src/platform/config/shards.ts';
import { sleep } from '../../src/platform/clock.ts';
import { stopTimes } from '../../src/platform/stop-times.ts';
import { LIMITS } from '../../src/platform/limits.ts';
import { type EvictionCause, WorkerCounters } from '../../src/platform/metrics/counters.ts';
import type { ProcessMemory } from '../../src/platform/resources/process-memory.ts';
import type { LeaseKeeper } from '../../src/storage/store.ts';
import type { ShardTargets } from '../../src/storage/slots/target-shards.ts';
import type { ShardPosition } from '../../src/storage/slots/positions.ts';
import type { Layout } from '../../src/storage/slots/processes/layout.ts';
import type { ShardsPlan } from '../../src/storage/slots/shards-plan.ts';
import { type PositionFiles, ShardPositions } from '../../src/worker/shard/shard-positions.ts';
import type { SiblingMessage } from '../../src/worker/shard/sibling-messages.ts';
import type { Callers } from './features/callers.ts';
import { type AuditSettings, AuditThread } from './features/audit-thread.ts';
import { FollowedKeys } from './features/followed-keys.ts';
import { checkTakeovers } from './features/takeover-check.ts';
import { ageFront, drawUptimeMs } from './features/wraparound.ts';
import { Front } from './front.ts';
import { ModelConnection, type NetworkFaults } from './world/model-connection.ts';
import type { ModelStore } from './world/model-store.ts';
import {
  addressOf,
  type Called,
  type CalledWire,
  type PeerNetwork,
  type Station,
} from './world/peer-network.ts';
import type { Random } from '../../harness/random.ts';
import { Domain, type Scheduler } from './world/scheduler.ts';
import { SimClock } from './world/sim-clock.ts';
import type { ShardFollower, SlotOwner } from '../../src/worker/channel/ports.ts';
import { UpgradeGate } from '../../src/platform/upgrade-gate.ts';
import { Finalizer } from '../../src/cluster/admin/finalizer.ts';

export interface ProcessOptions {
  readonly id: string;
  readonly machine: number;
  readonly cluster: Layout;
  /** 0 for a gateway. */
  readonly workers: number;
  /** All stores that exist by now. */
  readonly stores: () => readonly ModelStore[];
  readonly plan: ShardsPlan;
  readonly callers: Callers;
  /** Undefined if the trail is not published. */
  readonly audit: AuditSettings | undefined;
  readonly network: PeerNetwork;
  /** By store name; undefined: there are no places. */
  readonly places: ReadonlyMap<string, PlaceSettings> | undefined;
  /** Where the process runs, if there are places. */
  readonly region: string | undefined;
  readonly layout: FrontCoreSettings['layout'];
  readonly faults: NetworkFaults;
  readonly requestTimeoutMs: number;
  /** Probability per message between threads that it is slow. */
  readonly slowHop: number;
  readonly honestClocks: boolean;
  readonly hasStandby: boolean;
  readonly hasStoredKeys: boolean;
  readonly diagnosis: DiagnosisSources | undefined;
  /** Whether the upgrade is known to be final when the process starts. */
  readonly isFinal: boolean;
  readonly allowsRollback: boolean;
  /** The position files of its machine, by shard id. If undefined, no positions are recorded. */
  readonly positions: Map<string, ShardPosition> | undefined;
  /** Names may be given to new stores, so the position of a removed store must no longer be recorded. */
  readonly replacesStores: boolean;
  /** Its clock and its ids are about to overflow 32 bits. */
  readonly wrapsAround: boolean;
  /** Called for every error in the code under test. */
  readonly complain: (text: string) => void;
}

/** Time for a message between two threads of one process. */
const THREAD_HOP_MS = 0.1;
/** The longest such time, if the receiving thread is busy. */
const SLOW_HOP_MS_MAX = 40;
/** The longest turn of the front's event loop. */
const TURN_MS_MAX = 0.4;
/** After this number of beats without progress of a worker or the front, its leases are no longer renewed. */
const STALLED_BEATS_MAX = 2;
/** Same value as in src/worker/channel/pool/pool.ts. */
const TASK_SLACK_MS = 7_000;

interface SimWorker {
  readonly domain: Domain;
  readonly worker: WorkerLoop;
  readonly connections: ModelConnection[];
  /** The connections to the shards that this process serves. */
  readonly served: ModelConnection[];
  /** When the last message in each direction arrives. Messages do not overtake each other. */
  inboxAt: number;
  outboxAt: number;
  progress: number;
}

export class SimProcess implements Station {
  readonly id: string;
  readonly machine: number;
  readonly clock: SimClock;
  /** The whole process. */
  readonly process: Domain;
  /** The front's thread. */
  readonly domain: Domain;
  readonly keeperDomain: Domain;
  readonly front: Front;
  readonly keys: FollowedKeys | undefined;
  readonly workers: SimWorker[] = [];
  readonly connections: ModelConnection[] = [];
  state: 'serving' | 'stopping' | 'gone' = 'serving';

  private readonly scheduler: Scheduler;
  private readonly random: Random;
  readonly list: ShardList;
  private readonly gateway: Gateway | undefined;
  private readonly audit: AuditThread | undefined;
  /** When the last message to the audit thread arrives. */
  private auditInboxAt = 0;
  readonly options: ProcessOptions;
  private readonly leases = new Map<
    string,
    { worker: number; connection: ModelConnection; lease: string; seen: number; still: number }
  >();
  private readonly keepers = new Map<ModelStore, ModelConnection>();
  private disturbedAt = -Infinity;
  private thawedAt = -Infinity;
  /** The processes that the front suspects, and those that the nemesis has framed. */
  private suspects: ReadonlyMap<string, EvictionCause> = new Map();
  private readonly framed = new Map<string, EvictionCause>();
  /** The keeper's view of the front's thread: its last progress, and the number of beats since then. */
  private frontSeen = -1;
  private frontStalledBeats = 0;

  constructor(scheduler: Scheduler, random: Random, options: ProcessOptions) {
    this.scheduler = scheduler;
    this.random = random;
    this.options = options;
    this.id = options.id;
    this.machine = options.machine;
    this.process = new Domain(options.id);
    this.domain = new Domain(`${options.id}.front`, this.process);
    this.keeperDomain = new Domain(`${options.id}.keeper`, this.process);
    // Two clocks differ by at most 500 ppm, which ttlPadMs allows for.
    this.clock = new SimClock(scheduler, random.fork('clock'), 1 + random.between(-250e-6, 250e-6));
    if (options.wrapsAround) this.clock.jump(drawUptimeMs(random.fork('uptime')) - this.clock.now());
    const shards = options.plan.shards.map((shard): ShardSettings => {
      const place = options.places?.get(shard.name);
      return { ...shard, ...(place && { place }) };
    });
    this.list = new ShardList({ ...options.plan, shards });
    this.gateway = options.workers === 0 ? new Gateway() : undefined;
    this.keys = options.hasStoredKeys ? this.makeKeys() : undefined;
    this.front = this.makeFront();
    if (options.wrapsAround) ageFront(this.front, random.fork('ids'));
    options.network.attach(this);
    for (const store of options.stores()) this.keeperConnection(store);
    for (let worker = 0; worker < options.workers; worker++) this.workers.push(this.makeWorker(worker));
    for (const { worker, domain } of this.workers)
      this.scheduler.after(0, `${domain.name} starts`, () => worker.start(), domain);
    if (this.gateway !== undefined) this.startGateway(this.gateway);
    this.audit = options.audit && this.makeAudit(options.audit);
    this.postShardsToAudit(shards);
    const { log } = this.front.core.settings;
    this.list.start({ prepare() {}, publish: (change) => this.changeShards(change), log });
    if (!options.isFinal) this.startFinalizer();
    const { keys } = this;
    if (keys !== undefined) this.inFront(0, `${this.id} follows the keys`, () => void keys.start());
    // The diagnosis begins when the start is over.
    if (options.diagnosis !== undefined)
      this.inFront(0, `${this.id} awaits its start`, () => void this.front.core.ready());
    this.beat();
  }

  private makeKeys(): FollowedKeys {
    const write = (_: object, message: string): void => this.scheduler.note(`${this.id}: ${message}`);
    const random = this.random.fork('keys');
    return new FollowedKeys({
      address: addressOf(this.machine),
      randomHex: (bytes) => random.hex(bytes),
      cluster: this.options.cluster.id,
      process: this.id,
      shards: this.list,
      openStore: (shard) => this.openConnection(this.storeAt(shard), 'keys', this.domain),
      clock: this.clock.for(this.domain),
      log: { info: write, warn: write },
    });
  }

  private startFinalizer(): void {
    const { upgrade: gate, identity: process, clock, log } = this.front.core.settings;
    const openStore = (shard: ShardSettings) =>
      this.openConnection(this.storeAt(shard), 'finalizer', this.domain);
    const finalizer = new Finalizer({
      gate,
      process,
      shards: () => this.list.current,
      openStore,
      clock,
      log,
    });
    this.inFront(0, `${this.id} starts its finalizer`, () => finalizer.start());
  }

  /** Takes the same steps as src/main.ts and src/worker/thread.ts. */
  private changeShards({ shards, removed, targets }: Omit<WorkerShards, 'kind'>): void {
    const names = shards.map(({ name }) => name);
    const stores = shards.map((shard) => this.storeAt(shard));
    this.gateway?.setShards({ shards, removed });
    for (const name of removed) this.front.core.shardRemoved(name);
    this.postShardsToAudit(shards.filter(({ name }) => name !== '' && !removed.includes(name)));
    for (const [index, to] of this.workers.entries())
      this.post(to, `receives the shards ${names.join()}`, () => {
        const { worker, connections, served, domain } = to;
        for (const store of stores.slice(connections.length)) {
          const connection = this.openConnection(store, String(index), domain);
          connections.push(connection);
          if (this.serves(store)) served.push(connection);
          worker.addShard(connection);
        }
        worker.setShardTargets(targets);
        for (const name of removed) {
          const connection = connections.findLast((one) => one.name === name)!;
          if (this.options.replacesStores && served.includes(connection))
            served.splice(served.indexOf(connection), 1);
          void worker.removeShard(name).then(() => connection.close());
        }
      });
  }

  private storeAt({ endpoints }: ShardSettings): ModelStore {
    return this.options.stores().find(({ address }) => address === endpoints[0])!;
  }

  private serves({ name }: ModelStore): boolean {
    const { places, region = '' } = this.options;
    return places?.get(name)!.regions.includes(region) ?? true;
  }

  get alive(): boolean {
    return this.state !== 'gone';
  }

  /** Another process connects. */
  accept(wire: CalledWire): Called {
    return this.front.accept(wire);
  }

  /** Simulates kill -9. Nothing of the process runs any more, but what it has sent still travels. */
  kill(): void {
    this.state = 'gone';
    for (const { worker } of this.workers) worker.kill();
    this.process.kill();
    this.options.network.detach(this);
  }

  /** Simulates SIGSTOP for the process or one of its threads. The clock continues. */
  pause(domain: Domain): void {
    this.scheduler.pause(domain);
  }

  resume(domain: Domain): void {
    if (domain === this.process && domain.paused) this.thawedAt = this.scheduler.now;
    this.scheduler.resume(domain);
    this.disturbed();
  }

  /** The true time since the whole process was last frozen, or 0 while it is. */
  get ranForMs(): number {
    return this.process.paused ? 0 : this.scheduler.now - this.thawedAt;
  }

  /** Sends the workers the target assignment of slots to stores. */
  setShardTargets(targets: ShardTargets): void {
    this.postToAll('receives new homes', (worker) => worker.setShardTargets(targets));
  }

  /** Makes this process suspect another one without any evidence. Without a cause, that suspicion ends. */
  frame(process: string, cause?: EvictionCause): void {
    if (this.gateway !== undefined) return;
    if (cause === undefined) this.framed.delete(process);
    else this.framed.set(process, cause);
    this.postSuspects();
  }

  private postSuspects(): void {
    const [first] = this.workers;
    const suspects = new Map([...this.framed, ...this.suspects]);
    this.post(first, `suspects ${[...suspects].join(' ')}`, () => first.worker.setSuspects(suspects));
  }

  /** True while a thread is paused. */
  private get isDisturbed(): boolean {
    return this.domain.paused || this.workers.some(({ domain }) => domain.paused);
  }

  /** Restarts the time within which responses must arrive. */
  disturbed(): void {
    this.disturbedAt = this.clock.now();
  }

  /**
   * Simulates SIGTERM, with the same order of steps as src/main.ts. Calls `done`
   * when the process is gone.
   */
  stop(done: () => void): void {
    this.state = 'stopping';
    const left = this.leave(done);
    left.catch((error: unknown) => this.options.complain(`stop failed: ${String(error)}`));
  }

  private async leave(done: () => void): Promise<void> {
    const { core } = this.front;
    await core.leave(this.clock.now() + stopTimes(LIMITS.stopTimeoutMsDefault).handoverMs);
    await core.stopWorkers();
    await Promise.all([this.stopAudit(), core.peersLeft(LIMITS.peersLeaveMs)]);
    core.close();
    if (this.keys !== undefined) await this.keys.follower.stop();
    await new Promise<void>((resolve) => this.inFront(TURN_MS_MAX, `${this.id} exits`, resolve));
    this.exit(done);
  }

  private exit(done: () => void): void {
    const { withoutResponse } = this.front;
    const { connections } = this.front.core;
    if (withoutResponse.length > 0) {
      this.options.complain(
        `${this.id}: stopped with ${withoutResponse.length} requests pending: ${withoutResponse.join(', ')}`,
      );
    }
    if (connections.open < 0) this.options.complain(`${this.id}: ${connections.open} requests are open`);
    this.kill();
    done();
  }

  /** Runs a task on all workers. Does not wait for a worker that hangs. */
  private async onWorkers(what: string, task: (worker: WorkerLoop) => Promise<void>): Promise<void> {
    const ended = this.workers.map((to) => {
      return new Promise<void>((resolve, reject) => {
        this.post(to, what, () => {
          task(to.worker).then(() => this.inFront(this.hop(), `${to.domain.name} ${what}`, resolve), reject);
        });
      });
    });
    const hangs = async (to: SimWorker): Promise<void> => {
      for (let seen = -1; seen !== to.progress;) {
        seen = to.progress;
        await sleep(this.clock.for(this.domain), (this.options.requestTimeoutMs + TASK_SLACK_MS) / 2);
      }
    };
    await Promise.all(this.workers.map((to, i) => Promise.race([ended[i], hangs(to)])));
  }

  private hop(): number {
    const slow = this.random.chance(this.options.slowHop);
    return slow ? this.random.between(0, SLOW_HOP_MS_MAX) : this.random.delay(THREAD_HOP_MS);
  }

  private inFront(delayMs: number, label: string, run: () => void): void {
    this.scheduler.after(delayMs, label, run, this.domain);
  }

  private openConnection(store: ModelStore, thread: string, domain: Domain): ModelConnection {
    const name = `${this.id}.${thread}`;
    const host = { domain, clock: this.clock.for(domain) };
    const random = this.random.fork(`${name}>${store.name}`);
    const { faults } = this.connections[0] ?? this.options;
    const connection = new ModelConnection(this.scheduler, random, store, name, host, faults);
    connection.isNear = this.options.places !== undefined;
    this.connections.push(connection);
    return connection;
  }

  private makeWorker(index: number): SimWorker {
    const { workers, layout, requestTimeoutMs, places, positions } = this.options;
    const stores = this.list.settings.map((shard) => this.storeAt(shard));
    const domain = new Domain(`${this.id}.${index}`, this.process);
    const connections = stores.map((store) => this.openConnection(store, String(index), domain));
    const served = connections.filter(({ store }) => this.serves(store));
    const random = this.random.fork(`lane ${index}`);
    const names = stores.map((store) => store.name);
    const counters = new WorkerCounters(
      new SharedArrayBuffer(WorkerCounters.bytes(LIMITS.shardsMax)),
      [...names].sort(),
    );
    const files: PositionFiles | undefined = positions && {
      read: async (id) => positions.get(id),
      write: async (position) => void positions.set(position.id, position),
    };
    const worker = new WorkerLoop({
      worker: index,
      workers,
      process: this.front.core.settings.identity,
      upgrade: this.front.core.upgrade,
      stores: connections,
      places,
      ...(files && {
        positions: new ShardPositions(served, files, this.clock.for(domain), () => random.hex(8)),
      }),
      slots: layout.slots,
      clock: this.clock.for(domain),
      keeper: this.keeperOf(index, connections),
      counters,
      requestTimeoutMs,
      hasTrail: true,
      standbyMemory: this.options.hasStandby ? scarceMemory(random.fork('memory')) : undefined,
      // No connection has this number, so updates for the cache are dropped. Cached reads come from memory.
      cacheConnection: 2 ** 30,
      randomHex: (bytes) => random.hex(bytes),
      emit: (message) => this.emit(index, message),
      broadcast: workers > 1 ? (message) => this.broadcast(index, message) : undefined,
      onProgress: () => void this.workers[index].progress++,
      mainHeartbeat: () => this.front.sweeps,
    });
    const { honestClocks, complain } = this.options;
    checkTakeovers(worker, honestClocks ? () => this.scheduler.now : undefined, complain);
    return { domain, worker, connections, served, inboxAt: 0, outboxAt: 0, progress: 0 };
  }

  private startGateway(gateway: Gateway): void {
    const { list, front, domain } = this;
    const openStore = (shard: ShardSettings) => this.openConnection(this.storeAt(shard), 'gateway', domain);
    gateway.start(list.settings, {
      process: front.core.settings.identity,
      clock: this.clock.for(domain),
      counters: new WorkerCounters(new SharedArrayBuffer(WorkerCounters.bytes(LIMITS.shardsMax)), list.names),
      emit: (message) => (message.kind === 'plan' ? list.follow(message.plan) : front.hear(0, message)),
      layout: this.options.cluster,
      planVersion: () => list.plan.version,
      onRestored: () => front.core.routing.shardRestored(),
      shardOf: (slot) => front.core.routing.shardOf(slot),
      openStore,
      openRenewer: (shard) => {
        const connection = openStore(shard);
        return {
          renew: async (lease) => ((await connection.keepAlive(lease)) ? LIMITS.gatewayLeaseMs : 0),
          close: () => void connection.close(),
        };
      },
    });
  }

  // ---- front

  private makeFront(): Front {
    const { cluster, callers, layout, requestTimeoutMs, honestClocks, region } = this.options;
    const random = this.random.fork('front');
    const workers = this.gateway ? undefined : this.workerPort();
    return new Front({
      identity: {
        id: this.id,
        address: addressOf(this.machine),
        version: 'sim',
        ...(this.options.allowsRollback && { allowsRollback: true }),
        ...(this.gateway && { isGateway: true }),
        ...(region !== undefined && { region }),
      },
      cluster: cluster.id,
      callers,
      layout,
      shards: this.list,
      upgrade: this.options.isFinal ? UpgradeGate.opened() : new UpgradeGate(),
      requestTimeoutMs,
      honestClocks,
      clock: this.clock.for(this.domain),
      random,
      open: this.options.network.openFrom(this),
      // Most turns read one frame, some read several.
      defer: (run) =>
        this.inFront(random.chance(0.5) ? 0 : random.between(0, TURN_MS_MAX), `${this.id} ends a turn`, run),
      follower: this.gateway ?? workers!,
      keys: this.keys,
      diagnosis: this.options.diagnosis,
      workers,
      undisturbedSince: () => (this.isDisturbed ? this.clock.now() : this.disturbedAt),
      note: (text) => this.scheduler.note(text),
      complain: (text) => this.options.complain(`${this.id}: ${text}`),
    });
  }

  private workerPort(): ShardFollower & SlotOwner {
    const toFirst = (what: string, task: (worker: WorkerLoop) => void) =>
      this.post(this.workers[0], what, () => task(this.workers[0].worker));
    return {
      count: this.options.workers,
      buffers: new Buffers(),
      send: (...batch) => this.submit(...batch),
      progressOf: (index) => this.workers.at(index)?.worker.host.counters,
      connectionClosed: (connection) =>
        this.postToAll('learns of a closed connection', (worker) => worker.disconnected(connection)),
      setWantedSlots: (slots) => this.postToAll('receives the wanted slots', (worker) => worker.want(slots)),
      setRenewingSlots: (slots) =>
        this.postToAll('receives the renewing slots', (worker) => worker.setRenewing(slots)),
      recordTtl: (ttlMs) =>
        toFirst(`records a TTL of ${ttlMs} ms`, (worker) => void worker.ttls.record(ttlMs)),
      setReachable: (reachable, place) =>
        this.postToAll(`receives reachable = ${reachable}`, (worker) =>
          worker.setReachable(reachable, place),
        ),
      setProbes: (shards) => toFirst(`probes ${shards.join()}`, (worker) => worker.setProbes(shards)),
      setSuspects: (suspects) => {
        this.suspects = suspects;
        this.postSuspects();
      },
      setQuotas: (quotas) => this.postToAll('receives the quotas', (worker) => worker.setQuotas(quotas)),
      setSockets: (sockets) => toFirst('receives the socket counts', (worker) => worker.setSockets(sockets)),
      announceStop: () => this.postToAll('announces its stop', (worker) => worker.announceStop()),
      handOverSlots: async (deadline) => {
        const results: boolean[] = [];
        await this.onWorkers('leaves', async (worker) => void results.push(await worker.leave(deadline)));
        return results.every(Boolean);
      },
      stop: async () => {
        await this.onWorkers('stops', (worker) => worker.stop());
        // The last responses are still travelling between the threads.
        await new Promise<void>((resolve) => this.inFront(50 * THREAD_HOP_MS, `${this.id} closes`, resolve));
      },
    };
  }

  private postToAll(what: string, task: (worker: WorkerLoop) => void): void {
    for (const to of this.workers) this.post(to, what, () => task(to.worker));
  }

  private broadcast(from: number, message: SiblingMessage): void {
    for (const to of this.workers.filter((_, index) => index !== from)) {
      const copy = structuredClone(message);
      this.post(to, `receives ${message.kind} from worker ${from}`, () => to.worker.receive(copy));
    }
  }

  private submit(index: number, buffer: ArrayBuffer, length: number, seen: number, taken: () => void): void {
    const to = this.workers[index];
    const moved = structuredClone(buffer, { transfer: [buffer] });
    this.post(to, `batch of ${length} bytes`, () => {
      to.worker.submit(moved, length, seen);
      this.inFront(this.hop(), `${to.domain.name} took a batch`, taken);
    });
  }

  /** Sends a task to the thread of a worker. Tasks arrive in the order in which they were sent. */
  private post(to: SimWorker, what: string, run: () => void): void {
    to.inboxAt = Math.max(to.inboxAt, this.scheduler.now + this.hop());
    this.scheduler.after(to.inboxAt - this.scheduler.now, `${to.domain.name} ${what}`, run, to.domain);
  }

  /** Transfers response buffers away from the worker, because real threads reuse them at once. */
  private emit(index: number, message: WorkerMessage): void {
    // Only the metrics read these.
    if (message.kind === 'timeouts') return;
    const transfer = message.kind === 'responses' ? [message.buffer] : [];
    const moved = structuredClone(message, { transfer });
    const from = this.workers[index];
    from.outboxAt = Math.max(from.outboxAt, this.scheduler.now + this.hop());
    const run = () => (moved.kind === 'plan' ? this.list.follow(moved.plan) : this.front.hear(index, moved));
    const wait = from.outboxAt - this.scheduler.now;
    this.scheduler.after(wait, `${from.domain.name} sends ${describe(moved)}`, run, this.domain);
  }

  // ---- audit

  private makeAudit(settings: AuditSettings): AuditThread {
    const domain = new Domain(`${this.id}.audit`, this.process);
    return new AuditThread(settings, {
      domain,
      clock: this.clock.for(domain),
      open: (shard) => this.openConnection(this.storeAt(shard), 'audit', domain),
      note: (text) => this.scheduler.note(text),
      complain: this.options.complain,
    });
  }

  private postShardsToAudit(shards: readonly ShardSettings[]): void {
    this.postToAudit('receives the shards', (audit) => audit.setShards(shards));
  }

  private stopAudit(): Promise<void> | undefined {
    const stop = (resolve: () => void): void =>
      this.postToAudit('stops', (audit) => {
        void audit.stop().then(() => this.inFront(this.hop(), `${this.id}.audit has stopped`, resolve));
      });
    return this.audit && new Promise(stop);
  }

  private postToAudit(what: string, task: (audit: AuditThread) => void): void {
    const { audit, scheduler } = this;
    if (audit === undefined) return;
    const { domain } = audit.host;
    this.auditInboxAt = Math.max(this.auditInboxAt, scheduler.now + this.hop());
    scheduler.after(this.auditInboxAt - scheduler.now, `${domain.name} ${what}`, () => task(audit), domain);
  }

  // ---- keeper

  private keeperConnection(store: ModelStore): ModelConnection {
    if (!this.keepers.has(store))
      this.keepers.set(store, this.openConnection(store, 'keeper', this.keeperDomain));
    return this.keepers.get(store)!;
  }

  private keeperOf(worker: number, connections: readonly ModelConnection[]): LeaseKeeper {
    const post = (run: () => void) => {
      this.scheduler.after(this.hop(), `${this.id}.${worker} messages the keeper`, run, this.keeperDomain);
    };
    return {
      keep: (shard, lease) => {
        const connection = this.keeperConnection(connections.findLast(({ name }) => name === shard)!.store);
        post(() => this.leases.set(`${shard} ${lease}`, { worker, connection, lease, seen: -1, still: 0 }));
      },
      drop: (shard, lease) => post(() => this.leases.delete(`${shard} ${lease}`)),
    };
  }

  /** Renews each lease four times during its TTL, as long as its worker and the front make progress. */
  private beat(): void {
    this.clock.for(this.keeperDomain).after(LIMITS.leaseTtlMs / 4, () => {
      const { sweeps } = this.front;
      this.frontStalledBeats = sweeps === this.frontSeen ? this.frontStalledBeats + 1 : 0;
      this.frontSeen = sweeps;
      for (const [key, entry] of this.leases) {
        const { progress } = this.workers[entry.worker];
        entry.still = progress === entry.seen ? entry.still + 1 : 0;
        entry.seen = progress;
        if (entry.still > STALLED_BEATS_MAX || this.frontStalledBeats > STALLED_BEATS_MAX) continue;
        entry.connection.keepAlive(entry.lease).then(
          (there) => void (there || this.leases.delete(key)),
          () => undefined,
        );
      }
      this.beat();
    });
  }
}

/** Freed buffers are detached, so that any later use of them fails. */
function scarceMemory(random: Random): ProcessMemory {
  return {
    usedShare: () => (random.chance(0.01) ? random.between(0.5, 1) : 0),
    free: (buffer) => void structuredClone(buffer, { transfer: [buffer] }),
  };
}

function describe(message: WorkerMessage): string {
  switch (message.kind) {
    case 'responses':
    case 'bounced':
      return `${message.kind} (${message.length} bytes)`;
    case 'owned':
    case 'lost':
      return `${message.kind} ${message.slots.length} slots of ${message.shard}, term ${message.term}`;
    case 'returnsDone':
      return `settled ${message.announcement}`;
    case 'terms':
      return `terms of ${message.shard}: ${message.terms.length}`;
    case 'owners':
      return `owners of ${message.slots.length} slots of ${message.shard}`;
    case 'shardDelay':
      return `${message.shard} is ${message.state}`;
    case 'accused':
      return `accused by ${message.voter}`;
    case 'shard':
      return `shard ${message.shard} ${message.up ? 'up' : 'down'}: ${message.detail}`;
    case 'socketsElsewhere':
    case 'rejected':
    case 'jobs':
    case 'timeouts':
      return message.kind;
    case 'plan':
      return `plan ${message.plan.version}`;
    case 'ttlRecorded':
      return `recorded ${message.ttlMs} ms`;
    case 'log':
      return `${message.level} ${message.message}`;
  }
}
