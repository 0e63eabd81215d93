/**
 * A whole cluster in one thread: model stores, machines that run processes, and the
 * network between processes and clients.
 */
import type { FrontCoreSettings } from '../../src/api/wiring/front-core.ts';
import type { ChainIdentity } from '../../src/audit/chain.ts';
import type { Quota } from '../../src/platform/config/access/allowances.ts';
import type { PlaceSettings } from '../../src/platform/config/places.ts';
import type { ShardSettings } from '../../src/platform/config/shards.ts';
import { LIMITS } from '../../src/platform/limits.ts';
import { openCluster } from '../../src/storage/slots/bootstrap.ts';
import { parseHashKey } from '../../src/storage/slots/hash.ts';
import type { ShardTargets } from '../../src/storage/slots/target-shards.ts';
import { openPlaces } from '../../src/storage/slots/place-bootstrap.ts';
import { placeOf, Places } from '../../src/storage/slots/places.ts';
import type { ShardPosition } from '../../src/storage/slots/positions.ts';
import { type ClusterRecord, USAGE_PREFIX } from '../../src/storage/slots/records.ts';
import { shardOf } from '../../src/storage/slots/rendezvous.ts';
import {
  weightedShards,
  type ShardsPlan,
  targetsOf,
  weightsOf,
} from '../../src/storage/slots/shards-plan.ts';
import { prefixEnd, type ShardStore } from '../../src/storage/store.ts';
import { Callers } from './features/callers.ts';
import type { SentFrame, Transport, Way } from './actors/client.ts';
import type { ClientConnection, Frame } from './actors/client-connection.ts';
import type { EventRecord, Rule, Violation } from './checks/history.ts';
import { diagnosisSources } from './features/diagnosis-sources.ts';
import { type Feature, type Features, NO_FEATURES } from './features/features.ts';
import { type Layout, regionOf } from './features/layout.ts';
import { ageStore } from './features/wraparound.ts';
import { ModelBroker } from './world/model-broker.ts';
import { CALM, ModelConnection, type NetworkFaults } from './world/model-connection.ts';
import { INVALID, ModelStore } from './world/model-store.ts';
import { CALM_PEERS, type PeerFaults, PeerNetwork } from './world/peer-network.ts';
import { SimProcess } from './process.ts';
import type { Random } from '../../harness/random.ts';
import { isReleasedIfAbandoned, rejection, type Reply } from './actors/request.ts';
import { Domain, Scheduler } from './world/scheduler.ts';
import { SimClock } from './world/sim-clock.ts';

/** The network between clients and processes. Probabilities are per frame. */
export interface ClientNetwork {
  readonly delayMs: number;
  readonly loseRequest: number;
  readonly loseReply: number;
  readonly duplicate: number;
  readonly late: number;
  /** In request timeouts. */
  readonly lateShareMax: number;
  /** The client uses another process than usual. */
  readonly astray: number;
}

export const CALM_CLIENTS: ClientNetwork = {
  delayMs: 0.3,
  loseRequest: 0,
  loseReply: 0,
  duplicate: 0,
  late: 0,
  lateShareMax: 0,
  astray: 0.05,
};

/** The longest time until a process learns of new weights. */
const PROPAGATION_MS_MAX = 300;
/** How long a client uses the same process, in ms. */
const STAYS_MS = 4_000;
const GATEWAYS = 2;

export interface ClusterOptions extends Layout {
  /** None if not set. */
  readonly features?: Features;
  /** etcd if not set. */
  readonly engine?: ModelStore['engine'] | undefined;
  readonly machines: number;
  /** Number of machines with a process from the start. The others join later. */
  readonly machinesAtFirst: number;
  readonly workers: number;
  readonly slots: number;
  readonly requestTimeoutMs: number;
  readonly storeFaults: NetworkFaults;
  readonly clientNetwork: ClientNetwork;
  readonly peerFaults: PeerFaults;
  /** Probability per message between two threads of a process that it is slow. */
  readonly slowHop: number;
  /** No clock jumps or stops. */
  readonly honestClocks: boolean;
  /** A store will be lost or put back. */
  readonly losesData?: boolean;
  readonly quotas?: readonly Quota[] | undefined;
  readonly recordsPositions?: boolean;
}

/** A store that goes back in time, and whether an operator has accepted it since. */
export interface RestoredStore {
  readonly store: ModelStore;
  isAccepted: boolean;
  /** Called when a process logs that the store is halted. */
  sawHalt(process: string): void;
}

/** Starts a fault-free cluster on two stores, with one single-worker process on each machine. */
export async function beginCalm(
  random: Random,
  machines: number,
  slots: number,
  features = NO_FEATURES,
): Promise<Cluster> {
  const cluster = new Cluster(new Scheduler(random.fork('scheduler')), random, {
    features,
    shards: 2,
    machines,
    machinesAtFirst: machines,
    workers: 1,
    slots,
    requestTimeoutMs: LIMITS.requestTimeoutMsDefault,
    storeFaults: CALM,
    clientNetwork: CALM_CLIENTS,
    peerFaults: CALM_PEERS,
    slowHop: 0,
    honestClocks: true,
    places: undefined,
  });
  await cluster.begin();
  return cluster;
}

/** A client's connection to a process. Frames arrive in the order in which they were sent. */
interface ClientWire {
  readonly number: number;
  readonly process: SimProcess | undefined;
  connection: ClientConnection | undefined;
  arrivesAt: number;
  /** When the last response arrives. Responses keep their order too. */
  responsesAt: number;
}

export class Cluster {
  readonly scheduler: Scheduler;
  readonly random: Random;
  readonly options: ClusterOptions;
  readonly stores: ModelStore[] = [];
  readonly callers: Callers;
  /** Undefined if the audit trail is not published. */
  readonly broker: ModelBroker | undefined;
  readonly network: PeerNetwork;
  /** By machine: the process that runs there. */
  readonly machines: (SimProcess | undefined)[] = [];
  /** The same for the machines of gateways, whose numbers follow those of the owners. */
  readonly gateways: (SimProcess | undefined)[] = [];
  readonly violations: Violation[] = [];
  /** The store that has lost everything. */
  lost: ModelStore | undefined;
  restored: RestoredStore | undefined;
  /** Share of the new processes that have --allow-rollback. */
  rollbackShare = 0;
  /** Whether a new process finds the upgrade final. */
  private isFinal = true;
  readonly events: EventRecord[] = [];
  /** Closed connections of clients, and when they closed. `killedAt` has only those whose process is dead. */
  readonly closedAt = new Map<number, number>();
  readonly killedAt = new Map<number, number>();
  storeFaults: NetworkFaults;
  clientNetwork: ClientNetwork;
  /** The shards that a new process starts with. */
  plan: ShardsPlan;
  private readonly retired: ModelStore[] = [];
  private layout: FrontCoreSettings['layout'] = { slots: 0, hashKey: { k0: 0, k1: 0 } };
  private placeRecords: ClusterRecord['places'];
  private identity: ChainIdentity = { cluster: '', secret: '' };
  /** The target assignment of slots to stores. */
  private targets: ShardTargets;
  /** By machine: the position files in its data folder. */
  private readonly positions: Map<string, ShardPosition>[] = [];
  private incarnations = 0;
  private lastWire = 0;
  private readonly wires = new Set<ClientWire>();
  /** Number of forwards by processes that are gone. */
  private pastForwards = 0;

  constructor(scheduler: Scheduler, random: Random, options: ClusterOptions) {
    this.scheduler = scheduler;
    this.random = random;
    this.options = options;
    this.callers = new Callers(random.fork('callers'), options.features ?? NO_FEATURES);
    this.broker = this.has('audit') ? new ModelBroker(scheduler, random.fork('broker')) : undefined;
    this.storeFaults = options.storeFaults;
    this.clientNetwork = options.clientNetwork;
    this.network = new PeerNetwork(scheduler, random.fork('peers'));
    this.network.faults = options.peerFaults;
    for (let shard = 0; shard < options.shards; shard++) {
      const store = new ModelStore(scheduler, random.fork(`s${shard}`), `s${shard}`);
      store.engine = options.engine ?? 'etcd';
      this.stores.push(store);
    }
    const shards = this.stores.map(({ name }) => this.settingsOf(name, 1));
    if (options.hasSpareStore) shards.pop();
    const places = this.places?.map(({ name }) => name);
    this.plan = {
      version: 0,
      shards,
      places,
      movesPerSecond: 0,
      paused: false,
      before: weightsOf({ shards }),
      at: '',
      by: '',
    };
    this.targets = targetsOf(this.plan);
  }

  /** Call this before `begin`. Each process then has to find out for itself when the upgrade is final. */
  beginUpgrade(rollbackShare: number): void {
    this.isFinal = false;
    this.rollbackShare = rollbackShare;
  }

  has(feature: Feature): boolean {
    return this.options.features?.includes(feature) ?? false;
  }

  /** The places that have slots of their own, in order. */
  private get places(): PlaceSettings[] | undefined {
    return this.options.hasPlaceSlots ? [...new Set(this.options.places!.values())] : undefined;
  }

  /** The place whose slots the store has. */
  placeOf(store: string): string | undefined {
    return this.settingsOf(store, 1).place?.name;
  }

  settingsOf(name: string, weight: number): ShardSettings {
    const { address } = this.stores.find((store) => store.name === name)!;
    const place = this.options.hasPlaceSlots && this.options.places!.get(name)!;
    return { name, engine: 'etcd', endpoints: [address], weight, ...(place && { place }) };
  }

  /** Bootstraps the cluster, or lets the new ones among these shards join it. */
  open(
    stores: readonly ShardStore[],
    shards: readonly ShardSettings[],
    random: Random,
  ): Promise<ClusterRecord> {
    const { places } = this;
    const file = { slots: this.options.slots, shards, allowsRollback: !this.isFinal };
    const randomHex = (bytes: number): string => random.hex(bytes);
    if (places === undefined) return openCluster(stores, file, randomHex);
    // Every place is served in the first region.
    return openPlaces(stores, { ...file, places }, regionOf(0), randomHex);
  }

  /** Gives the name of a removed store to a new, empty one. The old store keeps running. */
  replaceStore(old: ModelStore): ModelStore {
    const address = `${old.name}-${this.retired.push(old)}`;
    const store = new ModelStore(this.scheduler, this.random.fork(address), old.name, address);
    this.scheduler.note(`${old.name} is now at ${address}`);
    return (this.stores[this.stores.indexOf(old)] = store);
  }

  /** No store was lost or restored. */
  get hasAllData(): boolean {
    return this.lost === undefined && this.restored === undefined;
  }

  /** The stores of the current plan. */
  get listedStores(): ModelStore[] {
    return this.stores.filter(({ address }) =>
      this.plan.shards.some(({ endpoints }) => endpoints[0] === address),
    );
  }

  /** Includes the stores that were replaced. */
  get allStores(): ModelStore[] {
    return [...this.retired, ...this.stores];
  }

  /** The numbers of the slots that are in use. */
  get slots(): number[] {
    const { slots, places } = this.layout;
    return Array.from({ length: slots }, (_, slot) => slot).filter((slot) => places?.has(slot) ?? true);
  }

  /** An operator has stored this plan. Running processes have to find it in their stores. */
  setPlan(plan: ShardsPlan): void {
    this.scheduler.note(`plan ${plan.version}: ${JSON.stringify(weightsOf(plan))}`);
    this.plan = plan;
    this.targets = { ...targetsOf(plan), movesPerSecond: 0 };
  }

  /** Creates the cluster's records, without faults, and starts a process on each machine. */
  async begin(): Promise<void> {
    const domain = new Domain('bootstrap');
    const host = {
      domain,
      clock: new SimClock(this.scheduler, this.random.fork('birth clock'), 1).for(domain),
    };
    const connections = this.stores.slice(0, this.plan.shards.length).map((store) => {
      return new ModelConnection(
        this.scheduler,
        this.random.fork(`birth ${store.name}`),
        store,
        'bootstrap',
        host,
        CALM,
      );
    });
    let bootstrapped: ClusterRecord | undefined;
    const opened = this.open(connections, this.plan.shards, this.random.fork('birth'));
    opened.then(
      (record) => (bootstrapped = record),
      (error: unknown) => this.violate('defect', `the bootstrap of the cluster failed: ${String(error)}`),
    );
    await this.scheduler.run(this.scheduler.now + 1_000);
    if (bootstrapped === undefined) throw new Error('the bootstrap of the cluster did not finish');
    const places = bootstrapped.places && new Places(bootstrapped.places);
    this.layout = {
      slots: places?.slots ?? bootstrapped.slots,
      places,
      hashKey: parseHashKey(bootstrapped.hashKey),
    };
    this.placeRecords = bootstrapped.places;
    this.identity = { cluster: bootstrapped.id, secret: bootstrapped.secret };
    // To the audit trail, a counter that doesn't begin at 0 is a gap. One that is above the clock falls at a loss.
    const aged = this.has('audit') || this.options.losesData ? [] : this.slots;
    for (const store of this.has('wraparound') ? this.listedStores : [])
      ageStore(store, aged, this.random.fork(`age of ${store.name}`));
    for (let machine = 0; machine < this.options.machines; machine++) {
      if (machine < this.options.machinesAtFirst) this.start(machine);
      else this.machines[machine] = undefined;
    }
    for (let i = 0; this.has('gateways') && i < GATEWAYS; i++) this.start(this.options.machines + i);
  }

  violate(rule: Rule, text: string): void {
    const at = this.scheduler.now.toFixed(1);
    this.scheduler.note(`VIOLATION ${rule}: ${text}`);
    this.violations.push({ rule, text: `${at}: ${text}` });
  }

  start(machine: number): void {
    const id = `p${machine}.${++this.incarnations}`;
    const isGateway = machine >= this.options.machines;
    this.scheduler.note(`start ${id}`);
    // A real start does this while it opens embedded shards (cluster/admin/open-shards.ts).
    const oldUsage = { delete: USAGE_PREFIX, upTo: prefixEnd(USAGE_PREFIX) };
    for (const store of this.has('quotas') ? this.stores : [])
      if (store.engine === 'embedded') store.txn({ compares: [], changes: [oldUsage] }, id);
    const process = new SimProcess(this.scheduler, this.random.fork(id), {
      id,
      machine,
      cluster: { id: this.identity.cluster, places: this.placeRecords },
      audit: isGateway ? undefined : this.broker && { broker: this.broker, identity: this.identity },
      workers: isGateway ? 0 : this.options.workers,
      stores: () => this.allStores,
      plan: this.planOf(id),
      callers: this.callers,
      network: this.network,
      places: this.options.places,
      region: this.options.places && regionOf(isGateway ? 2 * (machine - this.options.machines) : machine),
      layout: this.layout,
      faults: this.storeFaults,
      requestTimeoutMs: this.options.requestTimeoutMs,
      slowHop: this.options.slowHop,
      honestClocks: this.options.honestClocks,
      isFinal: this.isFinal,
      allowsRollback: this.random.fork(`version of ${id}`).chance(this.rollbackShare),
      positions: this.options.recordsPositions ? (this.positions[machine] ??= new Map()) : undefined,
      hasStandby: this.has('standby'),
      hasStoredKeys: this.has('storedKeys'),
      diagnosis: this.has('diagnosis') ? diagnosisSources(this.options.machines) : undefined,
      wrapsAround: this.has('wraparound'),
      replacesStores: this.has('shardChanges'),
      complain: (text) => {
        if (!this.hasAllData && text.includes('the shard is halted')) return this.restored?.sawHalt(id);
        // A term may resign because of a fault, but never because of its own invalid commit.
        if (text.includes('the worker begins a new term') && !text.includes(INVALID)) return;
        this.violate(
          /answer|respon|forward|sent|served|stopped with/.test(text) ? 'answered' : 'defect',
          text,
        );
      },
    });
    this.occupy(machine, process);
    this.setTargets(process);
    if (this.options.quotas !== undefined) process.front.core.setQuotas(this.options.quotas);
  }

  private occupy(machine: number, process: SimProcess | undefined): void {
    if (machine < this.options.machines) this.machines[machine] = process;
    else this.gateways[machine - this.options.machines] = process;
  }

  /** By machine: its owner or gateway. */
  get allMachines(): (SimProcess | undefined)[] {
    return [...this.machines, ...this.gateways];
  }

  /** The plan in the order of the process's own shards file. */
  private planOf(process: string): ShardsPlan {
    if (!this.has('shardOrder')) return this.plan;
    return { ...this.plan, shards: this.random.fork(`file of ${process}`).shuffled(this.plan.shards) };
  }

  /** Runs `work` on the main thread of a random process, as its HTTP handler would, if that process serves. */
  inFront(random: Random, work: (process: SimProcess) => void): void {
    const process = random.pick(this.allMachines);
    if (process === undefined) return;
    const run = (): void => void (process.state === 'serving' && work(process));
    this.scheduler.after(0, `${process.id} receives a side request`, run, process.domain);
  }

  /** An operator changes the weights of the stores. The processes learn of it at different times. */
  reweigh(weights: readonly number[], movesPerSecond: number): void {
    const shards = this.stores.map(({ name }, i) => this.settingsOf(name, weights[i]));
    this.targets = { shards: weightedShards(shards, this.plan.places), movesPerSecond };
    this.scheduler.note(`weights ${weights.join()} at ${movesPerSecond} slots/s`);
    for (const process of this.processes) this.setTargets(process);
  }

  /** The store that should have the slot. */
  homeOf(slot: number): string {
    return shardOf(
      slot,
      this.targets.shards.filter(({ place = 0 }) => place === placeOf(slot)),
    );
  }

  private setTargets(process: SimProcess): void {
    const targets = this.targets;
    if (targets.movesPerSecond === 0) return;
    this.scheduler.after(
      this.random.between(0, PROPAGATION_MS_MAX),
      `${process.id} receives new weights`,
      () => {
        if (process.alive && targets === this.targets) process.setShardTargets(targets);
      },
    );
  }

  kill(machine: number): void {
    const process = this.allMachines[machine];
    if (process === undefined) return;
    this.scheduler.note(`kill ${process.id}`);
    this.collect(process);
    process.kill();
    this.sever(process);
    this.occupy(machine, undefined);
  }

  /** Sends SIGTERM. Calls `done` when the process is gone. */
  stop(machine: number, done: () => void): void {
    const process = this.allMachines[machine];
    if (process === undefined || process.state !== 'serving') return;
    this.scheduler.note(`stop ${process.id}`);
    process.stop(() => {
      this.collect(process);
      this.sever(process);
      if (this.allMachines[machine] === process) this.occupy(machine, undefined);
      done();
    });
  }

  get processes(): SimProcess[] {
    return this.allMachines.filter((process) => process !== undefined);
  }

  /** All connections of all living processes. */
  get connections(): ModelConnection[] {
    return this.processes.flatMap((process) => process.connections);
  }

  setStoreFaults(faults: NetworkFaults): void {
    this.storeFaults = faults;
    for (const connection of this.connections) connection.faults = faults;
  }

  /**
   * Ends every lasting fault: stores work and have free space, nothing is cut off, and all paused threads
   * resume.
   */
  heal(): void {
    for (const store of this.allStores) {
      store.down = false;
      store.full = false;
      store.isLow = false;
      store.commitBytesMax = Infinity;
      store.slowWrites = 0;
    }
    this.setStoreFaults({ ...CALM });
    this.clientNetwork = CALM_CLIENTS;
    this.network.heal();
    for (const process of this.processes) {
      process.clock.go();
      for (const domain of [process.process, ...process.process.children]) process.resume(domain);
      for (const connection of process.connections) connection.heal();
    }
  }

  finish(): void {
    for (const process of this.processes) this.collect(process);
  }

  /** Number of forwards by all processes, including those that are gone. */
  get forwards(): number {
    return this.processes.reduce((sum, { front }) => sum + front.audit.forwards, this.pastForwards);
  }

  /** Creates the transport for `client`. It mostly uses one process and changes it now and then. */
  transport(client: string): Transport {
    const random = this.random.fork(`network of ${client}`);
    const wires = new Map<SimProcess, ClientWire>();
    let home = -1;
    let staysUntil = -Infinity;
    return {
      send: (frame) => {
        if (this.scheduler.now >= staysUntil || this.allMachines[home]?.state !== 'serving') {
          home = this.pick(random);
          staysUntil = this.scheduler.now + random.delay(STAYS_MS);
        }
        const astray = random.chance(this.clientNetwork.astray);
        const process = this.allMachines[astray ? this.pick(random) : home];
        let wire = process === undefined ? undefined : wires.get(process);
        if (wire === undefined) {
          wire = this.newWire(process);
          if (process !== undefined) wires.set(process, wire);
        }
        return this.sendFrame(random, client, wire, frame);
      },
      close: () => {
        for (const wire of wires.values()) this.hangUp(random, client, wire);
        wires.clear();
      },
    };
  }

  /** Returns the machine of a serving process, like a load balancer, or a machine without a process. */
  private pick(random: Random): number {
    const serving = [...this.allMachines.keys()].filter(
      (machine) => this.allMachines[machine]?.state === 'serving',
    );
    return serving.length === 0 ? random.below(this.options.machines) : random.pick(serving);
  }

  private newWire(process: SimProcess | undefined): ClientWire {
    const number = ++this.lastWire;
    const wire: ClientWire = { number, process, connection: undefined, arrivesAt: 0, responsesAt: 0 };
    if (process?.alive) this.wires.add(wire);
    else this.end(wire);
    return wire;
  }

  /** Ends all connections to a process that is gone. */
  private sever(process: SimProcess): void {
    for (const wire of this.wires) if (wire.process === process) this.end(wire);
  }

  private end(wire: ClientWire): void {
    const { now } = this.scheduler;
    if (!this.closedAt.has(wire.number)) this.closedAt.set(wire.number, now);
    if (!wire.process?.alive) this.killedAt.set(wire.number, now);
    if (!wire.process?.alive) this.wires.delete(wire);
  }

  /**
   * A frame that is delayed, lost or copied uses its own connection, so it has no
   * order relative to other frames.
   */
  private sendFrame(random: Random, client: string, usual: ClientWire, frame: SentFrame): Way {
    const { late, lateShareMax, loseRequest, duplicate } = this.clientNetwork;
    const lateMsMax = lateShareMax * this.options.requestTimeoutMs;
    const isLate = random.chance(late);
    const wire = isLate ? this.newWire(usual.process) : usual;
    const extraMs = isLate ? random.between(0, lateMsMax) : 0;
    const isLost = random.chance(loseRequest);
    const sent = isLost ? undefined : this.carry(random, client, wire, frame, extraMs);
    const cancel = (index: number) => {
      if (sent === undefined || random.chance(loseRequest)) return false;
      const label = `${client} cancels a wait at ${wire.process?.id}`;
      this.reach(random, wire, label, 0, (alive) => alive && wire.connection?.cancel(sent, index));
      return true;
    };
    if (!random.chance(duplicate) || frame.requests.some(isReleasedIfAbandoned))
      return { wire: isLost ? 0 : wire.number, copies: 0, cancel };
    const other = random.chance(0.5) ? usual.process : random.pick(this.allMachines);
    this.carry(random, client, this.newWire(other), frame, extraMs + random.between(0, lateMsMax));
    return { wire: wire.number, copies: 1, cancel };
  }

  /** Returns the frame in the form that the process receives. */
  private carry(random: Random, client: string, wire: ClientWire, sent: SentFrame, extraMs: number): Frame {
    const { scheduler } = this;
    const { process } = wire;
    const { delayMs, loseReply } = this.clientNetwork;
    const { requests } = sent;
    const reply = (index: number, response: Reply, isCut = this.closedAt.has(wire.number)) => {
      const isLost = random.chance(loseReply) || isCut;
      if (isLost && response.status >= 200) sent.lost(index);
      if (isLost) return;
      wire.responsesAt = Math.max(wire.responsesAt, scheduler.now + random.delay(delayMs));
      scheduler.after(wire.responsesAt - scheduler.now, `response to ${client}`, () =>
        sent.reply(index, response),
      );
    };
    const frame: Frame = { requests, reply: (index, response) => reply(index, response) };
    const label = `front receives ${requests.length} ops of ${client} on ${wire.number}`;
    this.reach(random, wire, label, extraMs, (alive) => {
      // No process is listening there. A load balancer reports that at once.
      if (!alive) return void requests.forEach((_, index) => reply(index, rejection('draining'), false));
      wire.connection ??= process!.front.connect((event) =>
        this.events.push({ ...event, at: scheduler.now }),
      );
      wire.connection.receive(frame);
    });
    return frame;
  }

  /** Delivers at the far end of `wire`, after everything that was sent before. */
  private reach(
    random: Random,
    wire: ClientWire,
    label: string,
    extraMs: number,
    arrive: (alive: boolean) => void,
  ): void {
    const { scheduler } = this;
    const { process } = wire;
    const delay = random.delay(this.clientNetwork.delayMs) + extraMs;
    wire.arrivesAt = Math.max(wire.arrivesAt, scheduler.now + delay);
    scheduler.after(wire.arrivesAt - scheduler.now, `a message arrives at ${process?.id ?? 'nobody'}`, () => {
      if (process === undefined || !process.alive) return arrive(false);
      scheduler.after(0, `${process.id} ${label}`, () => arrive(true), process.domain);
    });
  }

  private hangUp(random: Random, client: string, wire: ClientWire): void {
    this.end(wire);
    this.reach(
      random,
      wire,
      `${client} hung up on ${wire.number}`,
      0,
      (alive) => alive && wire.connection?.close(),
    );
  }

  private collect(process: SimProcess): void {
    this.pastForwards += process.front.audit.forwards;
    for (const { misuses } of process.connections) for (const text of misuses) this.violate('defect', text);
  }
}
