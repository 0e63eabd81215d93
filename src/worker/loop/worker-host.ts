/** The settings and objects that all shards of one worker share. */
import type { Clock } from '../../platform/clock.ts';
import type { EvictionCause, WorkerCounters } from '../../platform/metrics/counters.ts';
import { TargetShards } from '../../storage/slots/target-shards.ts';
import { Buffers } from '../channel/buffers.ts';
import type { ProcessIdentity, Emit } from '../channel/messages.ts';
import { Rejected } from '../channel/rejected.ts';
import type { RepairHost } from '../maintenance/plan-repair.ts';
import { ProcessUsage } from '../maintenance/process-usage.ts';
import { WorkerTtls, type TtlShard } from '../maintenance/worker-ttls.ts';
import { Activity } from '../ops/activity/activity.ts';
import { BouncedOps } from '../ops/bounced-ops.ts';
import { Delivery } from '../ops/delivery.ts';
import type { Quotas } from '../ops/quotas.ts';
import { StateAdmission } from '../ops/responses/state-admission.ts';
import { ResponseMessages } from '../ops/responses/response-messages.ts';
import type { Expiry } from '../ops/slots/expiry.ts';
import type { ServedSlots } from '../ops/slots/served-slots.ts';
import { SlotRegistry, type RegisteredShard } from '../ops/slots/slot-registry.ts';
import { BackgroundBudget } from '../shard/background-budget.ts';
import type { WorkerDependencies } from '../shard/dependencies.ts';
import { MemorySpace } from '../shard/memory-space.ts';
import type { UpgradeGate } from '../../platform/upgrade-gate.ts';

export class WorkerHost<Shard extends RegisteredShard & TtlShard> {
  readonly dependencies: WorkerDependencies;
  readonly worker: number;
  readonly workers: number;
  readonly emit: Emit;
  readonly broadcast: WorkerDependencies['broadcast'];
  readonly process: ProcessIdentity;
  readonly upgrade: UpgradeGate;
  readonly clock: Clock;
  readonly counters: WorkerCounters;
  readonly requestTimeoutMs: number;
  readonly cacheConnection: number;
  readonly shards: readonly Shard[];
  readonly expiry: Expiry;
  readonly slots: SlotRegistry;
  readonly served: ServedSlots;
  readonly buffers = new Buffers();
  readonly delivery: Delivery;
  readonly bounced: BouncedOps;
  readonly activity: Activity;
  readonly budget: BackgroundBudget;
  readonly memorySpace: MemorySpace;
  readonly largeStates = new StateAdmission();
  readonly targetShards = new TargetShards();
  newestPlan: RepairHost['newestPlan'];
  readonly ttls: WorkerTtls;
  /** Requests that were rejected with `lock_held`; undefined: there is no audit trail. */
  readonly rejected: Rejected | undefined;
  /** undefined: no quotas are configured, and usage is not counted. */
  quotas: Quotas | undefined;
  readonly usage: ProcessUsage;
  /** Slots that requests wait for, and those that renewals wait for. */
  wanted: ReadonlySet<number> = new Set();
  renewing: ReadonlySet<number> = new Set();
  /** The suspected processes, by id. Empty in all workers but the first. */
  suspects: ReadonlyMap<string, EvictionCause> = new Map();
  /** The names of the shards to probe. Empty in all workers but the first. */
  probes: readonly string[] = [];

  /** @param shards the caller adds the shards to this array */
  constructor(dependencies: WorkerDependencies, shards: readonly Shard[], expiry: Expiry) {
    this.dependencies = dependencies;
    this.worker = dependencies.worker;
    this.workers = dependencies.workers;
    this.emit = dependencies.emit;
    this.broadcast = dependencies.broadcast;
    this.process = dependencies.process;
    this.upgrade = dependencies.upgrade;
    this.clock = dependencies.clock;
    this.counters = dependencies.counters;
    this.requestTimeoutMs = dependencies.requestTimeoutMs;
    this.cacheConnection = dependencies.cacheConnection ?? 0;
    this.shards = shards;
    this.expiry = expiry;
    this.slots = new SlotRegistry(dependencies, shards, expiry);
    this.served = this.slots.served;
    const messages = new ResponseMessages(this.buffers, dependencies.emit);
    this.delivery = new Delivery(this.slots, expiry, this.counters, messages);
    this.bounced = new BouncedOps(this.buffers, dependencies.emit);
    this.activity = new Activity(this.clock);
    this.budget = new BackgroundBudget(this.clock);
    this.memorySpace = new MemorySpace(dependencies);
    this.ttls = new WorkerTtls(dependencies, shards);
    this.usage = new ProcessUsage(this);
    this.rejected = dependencies.hasTrail ? new Rejected() : undefined;
  }

  shardNamed(name: string): Shard | undefined {
    return this.shards.findLast((shard) => shard.store.name === name);
  }
}
