/** A gateway's work on one shard: it follows the slot owners, keeps its record, and may exchange socket counts. */
import { type Clock, type Timer, within } from '../../platform/clock.ts';
import type { ShardSettings } from '../../platform/config/shards.ts';
import { LIMITS } from '../../platform/limits.ts';
import type { WorkerCounters } from '../../platform/metrics/counters.ts';
import { checkLayout, type Layout } from '../../storage/slots/processes/layout.ts';
import { CLUSTER_KEY, decodeClusterRecord } from '../../storage/slots/records.ts';
import { compareMarks, readMark, type RestoreMark } from '../../storage/slots/restore-mark.ts';
import type { ShardStore } from '../../storage/store.ts';
import type { ProcessIdentity, Emit } from '../../worker/channel/messages.ts';
import { type BackgroundTask, Scheduler } from '../../worker/shard/scheduler.ts';
import { OwnerFollower } from '../../worker/shard/owners/owner-follower.ts';
import { OwnerMapPublisher } from '../../worker/shard/owners/owner-map-publisher.ts';
import { ShardReport } from '../../worker/shard/shard-report.ts';
import type { SocketExchange } from '../../worker/shard/usage/socket-exchange.ts';
import { Registration, type Renewer } from './registration.ts';

/** What a gateway is given by its process, or by the simulation. */
export interface GatewayDependencies {
  readonly process: ProcessIdentity;
  /** The cluster as it was when the process started. */
  readonly layout: Layout;
  readonly clock: Clock;
  /** Receives the state of each shard, for the metrics. */
  readonly counters: WorkerCounters;
  /** Receives the messages that the first worker of an owner would send. */
  readonly emit: Emit;
  /** Returns the number of the slot's shard, or -1 if it is unknown. */
  shardOf(slot: number): number;
  /** Returns the version of the shards plan that the process follows. */
  planVersion(): number;
  /** Called before the records of a restored shard are read. */
  onRestored(): void;
  openStore(shard: ShardSettings): ShardStore;
  openRenewer(shard: ShardSettings): Renewer;
}

const REGISTRATION = 'registration';

export class FollowedShard {
  readonly settings: ShardSettings;
  /** The shard's number in this process. */
  readonly index: number;
  readonly store: ShardStore;
  /** Whether the gateway's socket counts belong in this shard. */
  carriesUsage = false;
  private readonly dependencies: GatewayDependencies;
  private readonly report: ShardReport;
  private readonly follower: OwnerFollower;
  private readonly registration: Registration;
  private readonly tasks: Scheduler;
  private hasStoredUsage = false;
  private restoreMark: RestoreMark | undefined;
  private wakeTimer: Timer | undefined;

  constructor(
    settings: ShardSettings,
    index: number,
    dependencies: GatewayDependencies,
    sockets: SocketExchange,
  ) {
    const { process, clock, emit } = dependencies;
    this.settings = settings;
    this.index = index;
    this.dependencies = dependencies;
    this.store = dependencies.openStore(settings);
    this.report = new ShardReport(settings.name, index, { ...dependencies, worker: 0 });
    const publisher = new OwnerMapPublisher(settings.name, emit);
    this.follower = new OwnerFollower(this.store, clock, publisher, this.report, () => this.verify());
    this.registration = new Registration(this.store, dependencies.openRenewer(settings), process);
    this.tasks = new Scheduler(this.createTasks(sockets), clock, this.report);
    void this.follower.run();
  }

  /** While ops wait for slots of the shard, it is polled often, because its watch may have failed with their owner. */
  setAwaited(isAwaited: boolean): void {
    this.wakeTimer?.cancel();
    if (!isAwaited) return;
    this.follower.wake();
    this.wakeTimer = this.dependencies.clock.after(LIMITS.termPollMs, () => this.setAwaited(true));
  }

  /** Call this when a task may have become active. */
  runTasks(): void {
    this.tasks.runDue();
  }

  async close(): Promise<void> {
    this.report.stopping = true;
    this.setAwaited(false);
    this.follower.stop();
    this.tasks.stop();
    await within(LIMITS.gatewayListMs, this.deregister(), undefined, this.dependencies.clock);
    await this.store.close();
  }

  /** While no owner ran, an operator may have converted, replaced or restored the cluster. @throws ShardError */
  private async verify(): Promise<void> {
    const [cluster, { mark }] = await Promise.all([this.store.get(CLUSTER_KEY), readMark(this.store)]);
    if (cluster !== undefined) checkLayout(this.dependencies.layout, decodeClusterRecord(cluster.value));
    if (compareMarks(mark, this.restoreMark ?? mark) !== 0) this.dependencies.onRestored();
    this.restoreMark = mark;
  }

  private createTasks(sockets: SocketExchange): BackgroundTask[] {
    const { registration, store } = this;
    return [
      {
        name: REGISTRATION,
        consequence:
          'no slots move to the shard, and this gateway may be missing from /v1/cluster and the quotas',
        pauseMs: LIMITS.gatewayLeaseMs / 3,
        run: () => this.register(),
      },
      {
        name: 'usage_exchange',
        consequence: 'socket quotas are checked against outdated counts',
        pauseMs: LIMITS.usageEveryMs,
        isActive: () => this.carriesUsage && sockets.isNeeded,
        run: async () => {
          if (registration.lease === undefined) return 'skipped';
          this.hasStoredUsage = true;
          return sockets.exchange(store, registration.lease);
        },
      },
    ];
  }

  private register(): Promise<void> {
    // Socket counts that are no longer updated must expire, and they share the record's lease.
    if (this.hasStoredUsage && !this.carriesUsage) {
      this.hasStoredUsage = false;
      this.registration.lease = undefined;
    }
    return this.registration.keep(this.dependencies.planVersion());
  }

  private async deregister(): Promise<void> {
    try {
      await this.tasks.idle(REGISTRATION);
      await this.registration.end();
    } catch (error) {
      this.report.log('info', "the gateway's record could not be removed and will expire", error);
    }
  }
}
