/** Starts random faults of its profile at random times. Every lasting fault has its own end. */
import { Buffer } from 'node:buffer';
import { LIMITS } from '../../src/platform/limits.ts';
import { ShardError, type WatchEvent } from '../../src/storage/store.ts';
import { decodeSlotRecord, termKey, voteKey } from '../../src/storage/slots/records.ts';
import type { Cluster } from './cluster.ts';
import { EvictionFaults } from './eviction-faults.ts';
import { regionOf } from './features/layout.ts';
import type { ModelStore } from './world/model-store.ts';
import { declareStoreLost } from './actors/operator.ts';
import { beginPartialFault, PARTIAL_FAULT_NAMES } from './partial-faults.ts';
import { type Faults, type Profile, STORM } from './profiles.ts';
import { restoreOlderCopy } from './restore-fault.ts';
import type { Random } from '../../harness/random.ts';

/**
 * The time from the cut until a process has no slots, in addition to `isolatedAfterMs`. The other processes
 * stop getting its responses and close their links. It then stops getting theirs, which it must detect by
 * timeout because the close may not arrive. Finally it hands over its slots.
 */
const HANDED_MS = 2 * LIMITS.peerSilenceMs + 1_500;

const isPut = ({ key, value }: WatchEvent, prefix: string): boolean =>
  value !== undefined && key.startsWith(prefix);

/**
 * The writes that move a slot between stores, in order. The second and third happen only if its owner died.
 */
const MOVE_STEPS = {
  decided: (event: WatchEvent) =>
    isPut(event, 'holdfast/slot-moved/') && Buffer.from(event.value!).includes('"pending":true'),
  marked: (event: WatchEvent) =>
    isPut(event, 'holdfast/slot-moved/') && !Buffer.from(event.value!).includes('"checkpoint":null'),
  finished: (event: WatchEvent) =>
    isPut(event, 'holdfast/slot/') && Buffer.from(event.value!).includes('"from":1,"to":null}]'),
  created: (event: WatchEvent) => isPut(event, 'holdfast/slot/'),
  forgotten: (event: WatchEvent) =>
    isPut(event, 'holdfast/slot-moved/') && Buffer.from(event.value!).includes('"pending":false'),
} as const;

/** Starts faults until `until`. Lasting faults may end a little later. */
export class Nemesis {
  private readonly cluster: Cluster;
  private readonly random: Random;
  private readonly profile: Profile;
  private readonly until: number;
  private readonly evictions: EvictionFaults;
  over = false;

  constructor(cluster: Cluster, random: Random, profile: Profile, until: number) {
    this.cluster = cluster;
    this.random = random;
    this.profile = profile;
    this.until = until;
    this.evictions = new EvictionFaults(cluster, random.fork('evictions'), () => this.over);
    for (const store of profile.provokesRaces ? cluster.stores : [])
      store.watchers.add((events) => this.provokeRace(store, events));
    this.next();
  }

  private next(): void {
    const wait = this.random.between(0.1, 2) * this.profile.everyMs;
    if (this.cluster.scheduler.now + wait > this.until) return;
    this.cluster.scheduler.after(wait, 'nemesis', () => {
      const fault = this.pick();
      if (fault !== undefined) this.strike(fault);
      this.next();
    });
  }

  private pick(): keyof Faults | undefined {
    const entries = Object.entries(this.profile.faults) as [keyof Faults, number][];
    let at = this.random.between(
      0,
      entries.reduce((sum, [, weight]) => sum + weight, 0),
    );
    return entries.find(([, weight]) => (at -= weight) < 0)?.[0];
  }

  /** Ends a lasting fault later, unless the time of faults is over and everything was healed. */
  private later(lowMs: number, highMs: number, what: string, undo: () => void): void {
    this.cluster.scheduler.after(this.random.between(lowMs, highMs), what, () => {
      if (!this.over) undo();
    });
  }

  /** Prefers a machine with slots, because faults on the others have little effect. */
  private pickMachine(): number {
    const { machines } = this.cluster;
    const serving = [...machines.keys()].filter(
      (machine) => (machines[machine]?.front.core.routing.ownedCount ?? 0) > 0,
    );
    const any = serving.length === 0 || this.random.chance(0.25);
    return any ? this.random.below(machines.length) : this.random.pick(serving);
  }

  /** Prefers the lease of a term that owns slots. `process`: prefers one of its terms, if it has any. */
  private endLease(store: ModelStore, process?: string): void {
    const owners = new Set(recordsOf<{ owner: string | null }>(store, 'slot').map(([, { owner }]) => owner));
    const terms = recordsOf<{ process: string }>(store, 'term');
    const own = terms.filter(([, record]) => record.process === process).map(([term]) => term);
    const owning = (own.length > 0 ? own : terms.map(([term]) => term)).filter((term) => owners.has(term));
    const leases = owning.map((term) => store.leaseOf(`holdfast/term/${term}`));
    const from = leases.length === 0 || this.random.chance(0.25) ? store.leases : leases;
    if (from.length > 0) store.endLease(this.random.pick(from), 'nemesis');
  }

  private strike(fault: keyof Faults): void {
    const { scheduler, stores, network } = this.cluster;
    const random = this.random;
    const machine = this.pickMachine();
    const process = this.cluster.machines[machine];
    const store = random.pick(stores);
    scheduler.note(`FAULT ${fault} machine ${machine} or ${store.name}`);
    switch (fault) {
      case 'kill':
        this.cluster.kill(machine);
        return this.restartLater(machine);
      case 'stop':
        return this.stop(machine);
      case 'join':
      case 'reweigh':
      case 'killMover':
      case 'restartAll':
        return this[fault]();
      case 'cutRegion':
        return this.cutRegion(machine);
      case 'lose':
      case 'restore':
      case 'endLease':
      case 'endAllLeases':
        return this[fault](store);
      case 'cutPeers':
        return this.cutPeers(machine);
      case 'isolate':
        return this.isolate(machine);
      case 'partial':
        return this.partial(machine);
      case 'breakPeers':
        return network.breakOff(machine, this.other(machine));
      case 'slowPeers':
        network.slow(machine, true);
        return this.later(300, 5_000, `machine ${machine} is fast`, () => network.slow(machine, false));
      case 'evict':
        return this.evictions.evict(machine, store);
      case 'frame':
      case 'failover':
        return this.evictions[fault](machine);
      case 'partition':
        return this.partition();
      case 'deaf':
        return this.deafen(machine, store);
      case 'forget':
        return this.forget(machine, store);
      case 'outage':
        store.down = true;
        return this.later(100, 7_000, `${store.name} up`, () => this.up(store.name));
      case 'full':
        store.full = true;
        return this.later(100, 5_000, `${store.name} has free space`, () => void (store.full = false));
      case 'lowSpace':
        store.isLow = true;
        return this.later(500, 3_000, `${store.name} has enough space`, () => void (store.isLow = false));
      case 'rejectCommits':
        return this.rejectCommits(store);
      case 'slowDisk':
        return this.slowDisk(machine, store);
      case 'storm':
        this.cluster.setStoreFaults(STORM);
        return this.later(300, 4_000, 'storm over', () => this.cluster.setStoreFaults(this.profile.store));
      default:
        if (process?.state === 'serving') this.strikeProcess(fault, process);
    }
  }

  private strikeProcess(fault: keyof Faults, process: NonNullable<Cluster['machines'][number]>): void {
    const random = this.random;
    switch (fault) {
      case 'pauseProcess':
      case 'pauseWorker':
      case 'pauseKeeper':
      case 'pauseFront': {
        const domain = {
          pauseProcess: process.process,
          pauseWorker: random.pick(process.workers).domain,
          pauseKeeper: process.keeperDomain,
          pauseFront: process.domain,
        }[fault];
        process.pause(domain);
        const longest = random.chance(0.5) ? 800 : 12_000;
        return this.later(10, longest, `resume ${domain.name}`, () => process.resume(domain));
      }
      case 'stopClock':
        process.clock.stop();
        return this.later(10, 4_000, `clock of ${process.id} goes on`, () => {
          process.clock.go();
          process.disturbed();
        });
      case 'reloadQuotas':
        process.front.core.setQuotas([]);
        return process.front.core.setQuotas(this.cluster.options.quotas!);
      case 'jumpWall':
        return process.clock.jumpWall(random.between(-1e8, 1e8));
      case 'jumpClock':
        process.clock.jump(random.between(10, 4_000));
        return process.disturbed();
      default:
        throw new Error(`no such fault: ${fault}`);
    }
  }

  private other(machine: number): number {
    const { length } = this.cluster.machines;
    return (machine + 1 + this.random.below(length - 1)) % length;
  }

  private endAllLeases(store: ModelStore): void {
    const outageMs = this.random.pick([0, 0, 400, 3_000]);
    if (outageMs > 0) store.down = true;
    this.later(outageMs, outageMs, `all leases of ${store.name} have expired`, () => {
      this.up(store.name);
      for (const lease of store.leases)
        this.later(0, 5, `${lease} ends`, () => store.endLease(lease, 'nemesis'));
    });
  }

  private restartAll(): void {
    for (const machine of this.cluster.machines.keys()) {
      this.cluster.kill(machine);
      this.restartLater(machine, 300);
    }
  }

  private join(): void {
    const empty = this.cluster.machines.findIndex((process) => process === undefined);
    if (empty !== -1) this.cluster.start(empty);
  }

  private reweigh(): void {
    const { cluster } = this;
    // The operator's plans set the weights.
    if (cluster.has('shardChanges')) return;
    const weights = cluster.stores.map(() => this.random.pick<number>([0, 1, 1, 3]));
    const places = cluster.stores.map(({ name }) => cluster.placeOf(name));
    for (const place of new Set(places)) {
      const own = [...places.keys()].filter((i) => places[i] === place);
      if (own.every((i) => weights[i] === 0)) weights[this.random.pick(own)] = 1;
    }
    cluster.reweigh(weights, this.random.pick([10, 50, 1_000]));
  }

  /** Often a process starts meanwhile, so that the writes which begin terms and take slots are slow, too. */
  private slowDisk(machine: number, store: ModelStore): void {
    store.slowWrites = this.random.pick([0.1, 0.5, 1]);
    this.later(100, 4_000, `${store.name} is fast`, () => void (store.slowWrites = 0));
    if (this.random.chance(0.5)) return;
    this.cluster.kill(machine);
    this.cluster.start(machine);
  }

  /** A barred term stays barred after the faults, so its slots are served again only if it resigns. */
  private rejectCommits(store: ModelStore): void {
    const { random } = this;
    const terms = recordsOf<{ process: string }>(store, 'term');
    if (terms.length === 0 || random.chance(0.3)) {
      store.commitBytesMax = random.pick([900, 9_000]);
      return this.later(
        100,
        3_000,
        `${store.name} has no limit`,
        () => void (store.commitBytesMax = Infinity),
      );
    }
    const outcome = random.pick(['rejected', 'unknown'] as const);
    const reason = random.pick(['invalid', 'not_allowed', 'other'] as const);
    const [term, { process }] = random.pick(terms);
    store.barredTerms.set(termKey(term), new ShardError(outcome, 'barred', { reason }));
    // An idle term would notice only after the faults. A vote against its process makes it commit.
    const lease = store.leaseOf(termKey(term));
    const vote = { put: voteKey(process, 'nemesis'), value: new Uint8Array(0), lease };
    store.txn({ compares: [], changes: [vote] }, 'nemesis');
  }

  private lose(store: ModelStore): void {
    const { scheduler } = this.cluster;
    if (this.cluster.lost !== undefined) return;
    this.cluster.lost = store;
    store.down = true;
    scheduler.after(this.random.between(0, 3_000), `${store.name} is replaced`, () => {
      store.down = true;
      store.lose();
      this.up(store.name);
      declareStoreLost(this.cluster, store, this.random.fork('operator'));
    });
  }

  private restore(store: ModelStore): void {
    const up = (): void => this.up(store.name);
    restoreOlderCopy(this.cluster, store, this.random, up, () => this.over);
  }

  private killMover(): void {
    const { scheduler, machines, stores } = this.cluster;
    const step = this.random.pick(Object.keys(MOVE_STEPS) as (keyof typeof MOVE_STEPS)[]);
    const watchers = stores.map((store) => {
      const watcher = (events: readonly WatchEvent[]): void => {
        if (!events.some(MOVE_STEPS[step])) return;
        stop();
        const writer = store.log.at(-1)!.by;
        const machine = machines.findIndex((process) => process && writer.startsWith(`${process.id}.`));
        if (this.over || machine < 0) return;
        scheduler.note(`${writer} is killed at the step "${step}" of a move`);
        // Defer the kill, because the write continues after this callback.
        scheduler.after(0, 'kill', () => this.cluster.kill(machine));
        this.restartLater(machine);
      };
      store.watchers.add(watcher);
      return () => store.watchers.delete(watcher);
    });
    const stop = (): void => void watchers.forEach((remove) => remove());
    this.later(500, 5_000, `no move reached "${step}"`, stop);
  }

  /** Disturbs steps that are too short for a fault at a random time to hit them. */
  private provokeRace(store: ModelStore, events: readonly WatchEvent[]): void {
    if (this.over) return;
    // A commit begins with its term key and has more writes, so it matches none of these.
    const [first] = events;
    if (isPut(first, 'holdfast/slot/') && this.random.chance(0.1)) {
      const key = termKey(decodeSlotRecord(first.value!).owner!);
      this.later(0, 30, `taker ${key} ends`, () => store.endLease(store.leaseOf(key), 'nemesis'));
    }
    for (const process of events.length === 1 ? this.cluster.processes : [])
      for (const { domain, connections } of process.workers) {
        const isWriter = domain.name === store.log.at(-1)!.by;
        if (isWriter && isPut(first, 'holdfast/term/') && this.random.chance(0.5)) {
          const connection = connections.findLast((one) => one.store === store)!;
          connection.deaf = true;
          this.later(
            0,
            0,
            `${domain.name} missed the rewrite of its term key`,
            () => (connection.deaf = false),
          );
        } else if (!isWriter && MOVE_STEPS.marked(first) && this.random.chance(0.5)) {
          process.pause(domain);
          this.later(500, 1_200, `${domain.name} was overtaken in a move`, () => process.resume(domain));
        }
      }
  }

  private partial(machine: number): void {
    const name = this.random.pick(PARTIAL_FAULT_NAMES);
    this.later(500, 9_000, `machine ${machine} has healed`, beginPartialFault(this.cluster, name, machine));
  }

  private cutPeers(machine: number): void {
    const other = this.other(machine);
    const ways = [
      [machine, other],
      [other, machine],
    ];
    this.cut(this.random.chance(0.5) ? ways : [this.random.pick(ways)], this.cutMs());
  }

  /** Cuts a machine off from all others: what it sends, what they send, or both. */
  private isolate(machine: number): void {
    const others = [...this.cluster.machines.keys()].filter((other) => other !== machine);
    const out = others.map((other) => [machine, other]);
    const back = others.map((other) => [other, machine]);
    const ways = this.random.pick([out, back, [...out, ...back]]);
    const isAlone = Object.keys(this.profile.faults).length === 1;
    const handedMs = LIMITS.isolatedAfterMs + HANDED_MS;
    this.cut(ways, isAlone && this.random.chance(0.7) ? handedMs + 500 : this.cutMs());
    // Check the result only if there are no other kinds of faults.
    if (!isAlone) return;
    const process = this.cluster.machines[machine];
    this.cluster.scheduler.after(handedMs, 'nemesis looks', () => {
      if (process === undefined || !this.isStillCut(ways)) return;
      const ownedSlots = process.front.core.routing.ownedCount;
      if (ownedSlots > 0)
        this.cluster.violate('liveness', `${process.id} is isolated and has ${ownedSlots} slots`);
    });
  }

  /** Whether exactly these directions are cut, without a break since then. */
  private isStillCut(ways: readonly (readonly number[])[]): boolean {
    const { network, scheduler } = this.cluster;
    const since = scheduler.now - LIMITS.isolatedAfterMs - HANDED_MS;
    const cuts = ways.map(([from, to]) => network.cuts.get(`${from}>${to}`) ?? Infinity);
    return network.cuts.size === ways.length && cuts.every((at) => at <= since);
  }

  /**
   * The other regions keep the quorum of every store that has members in the cut-off region. A store with
   * only two regions is assumed to have its quorum in the first.
   */
  private cutRegion(machine: number): void {
    const { processes, options, network, machines } = this.cluster;
    const own = regionOf(machine);
    const isLost = (region: string | undefined, store: string): boolean => {
      const { regions } = options.places!.get(store)!;
      const isThere = regions.length < machines.length && regions[0] === own;
      return (region === own) !== isThere;
    };
    const lost = processes.flatMap(({ machine: at, connections }) =>
      connections.filter(({ name }) => isLost(regionOf(at), name)),
    );
    const others = [...machines.keys()].filter((other) => other !== machine);
    const ms = this.random.between(100, this.random.chance(0.5) ? 2_000 : 12_000);
    this.cluster.scheduler.note(`region ${own} is cut off for ${ms.toFixed(0)} ms`);
    for (const connection of lost) connection.partitioned = true;
    for (const store of this.cluster.stores)
      if (isLost(store.leaderRegion, store.name))
        store.leaderRegion = options
          .places!.get(store.name)!
          .regions.findLast((one) => !isLost(one, store.name))!;
    for (const other of others) network.cut(machine, other);
    for (const other of others) network.cut(other, machine);
    this.later(ms, ms, `region ${own} is back`, () => {
      for (const connection of lost) connection.heal();
      for (const other of others) network.reconnect(machine, other);
      for (const other of others) network.reconnect(other, machine);
    });
  }

  private cutMs(): number {
    return this.random.between(100, this.random.chance(0.5) ? 1_500 : 9_000);
  }

  private cut(ways: readonly (readonly number[])[], ms: number): void {
    const { network } = this.cluster;
    for (const [from, to] of ways) network.cut(from, to);
    const text = ways.map(([from, to]) => `${from}>${to}`).join(' ');
    this.later(ms, ms, `healed: ${text}`, () => {
      for (const [from, to] of ways) network.reconnect(from, to);
    });
  }

  private partition(): void {
    const random = this.random;
    const all = this.cluster.connections;
    if (all.length === 0) return;
    const one = random.pick(all);
    const process = this.cluster.processes.find(({ connections }) => connections.includes(one))!;
    const cut = random.chance(0.5) ? [one] : process.connections.filter(() => random.chance(0.7));
    for (const connection of cut) connection.partitioned = true;
    this.later(100, 9_000, `${process.id} reconnects`, () => {
      for (const connection of cut) connection.heal();
    });
  }

  private deafen(machine: number, store: ModelStore): void {
    const process = this.cluster.machines[machine];
    if (process === undefined) return;
    const workers = process.workers.flatMap(({ connections }) => connections);
    const deaf = workers.filter(({ name }) => name === store.name);
    const keepsReplies = this.random.pick([0, 0.5]);
    for (const connection of deaf) Object.assign(connection, { keepsReplies, deaf: true });
    this.later(50, 2_500, `${process.id} receives from ${store.name}`, () => {
      for (const connection of deaf) connection.deaf = false;
    });
    if (this.random.chance(0.6))
      this.later(0, 600, `lease of ${store.name} ends`, () => this.endLease(store, process.id));
  }

  /**
   * After the worker's next commit, its connection stops receiving replies and its term ends. Replies resume
   * just before or just after it queries the outcome of the commit. In the second case it may learn that its
   * term has ended while that query is still pending.
   */
  private forget(machine: number, store: ModelStore): void {
    for (const { connections } of this.cluster.machines[machine]?.workers ?? []) {
      const connection = connections.findLast((one) => one.store === store);
      if (connection === undefined) continue;
      connection.committed = (termKey) => {
        connection.committed = undefined;
        if (this.over) return;
        const isAfterQuery = this.random.chance(0.5);
        Object.assign(connection, { keepsReplies: isAfterQuery ? 0.5 : 0, deaf: true });
        const endLease = () => store.endLease(store.leaseOf(termKey), 'nemesis');
        this.later(20, 200, `lease of ${termKey} ends`, endLease);
        const at = LIMITS.commitTimeoutMs;
        const [low, high] = isAfterQuery ? [at, at + 600] : [at - 400, at];
        this.later(low, high, `${termKey} receives again`, () => (connection.deaf = false));
      };
    }
  }

  private up(name: string): void {
    for (const store of this.cluster.allStores) if (store.name === name) store.down = false;
    for (const connection of this.cluster.connections) {
      if (connection.name === name && !connection.partitioned) connection.heal();
    }
  }

  private restartLater(machine: number, withinMs = 6_000): void {
    this.later(10, withinMs, `restart of machine ${machine}`, () => {
      if (this.cluster.machines[machine] === undefined) this.cluster.start(machine);
    });
  }

  /** Gateways outlive the last owner, and their requests then wait, which a profile without outages rules out. */
  private stop(machine: number): void {
    const { machines, gateways } = this.cluster;
    const isLast = machines.every((process, other) => other === machine || process?.state !== 'serving');
    if (isLast && gateways.length > 0 && this.profile.prompt) return;
    this.cluster.stop(machine, () => this.restartLater(machine));
  }
}

function recordsOf<T>(store: ModelStore, kind: string): [string, T][] {
  const prefix = `holdfast/${kind}/`;
  const { entries } = store.range(prefix, `holdfast/${kind}0`, Infinity, false);
  return entries.map(({ key, value }) => [
    key.slice(prefix.length),
    JSON.parse(Buffer.from(value).toString()) as T,
  ]);
}
