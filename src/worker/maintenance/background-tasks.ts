/** The table of background tasks. scheduler.ts runs them and reports their failures. */
import { LIMITS } from '../../platform/limits.ts';
import { MoveFinisher, type FinisherHost } from '../ownership/handover/move-finisher.ts';
import type { WorkerWith } from '../shard/dependencies.ts';
import { type BackgroundTask, Scheduler } from '../shard/scheduler.ts';
import type { StorageSpace } from '../shard/storage-space.ts';
import type { SlotView } from '../shard/view/slot-view.ts';
import type { ShardWith } from '../term/shard-with.ts';
import { Compactor } from './compactor.ts';
import { Janitor } from './janitor.ts';
import { LeaderRegion, regionOfOwners } from './leader-region.ts';
import type { PlanRepair } from './plan-repair.ts';
import type { ProcessUsage } from './process-usage.ts';
import type { ShardTtls } from './shard-ttls.ts';

/** How often one worker checks which region a shard's leader is in. A check costs one call per member. */
const LEADER_CHECK_MS = 5_000;

interface Shard extends ShardWith<
  'store' | 'index' | 'place' | 'regions' | 'report' | 'living' | 'currentTerm' | 'ownedSlots'
> {
  /** Number of slots whose records still name dead terms. */
  readonly inheritedLeft: number;
}

type Host = FinisherHost & WorkerWith<'clock' | 'worker' | 'broadcast'> & { readonly usage: ProcessUsage };

export interface TaskInputs {
  readonly shard: Shard;
  readonly host: Host;
  readonly view: SlotView;
  readonly space: StorageSpace;
  readonly ttls: ShardTtls;
  readonly planRepair: PlanRepair;
  /** Whether this worker has the oldest term, and so does the work that is needed only once per shard. */
  readonly isOldest: () => boolean;
}

export function scheduleTasks(inputs: TaskInputs): Scheduler {
  const tasks = BACKGROUND_TASKS.map((create) => create(inputs));
  return new Scheduler(tasks, inputs.host.clock, inputs.shard.report);
}

const BACKGROUND_TASKS: readonly ((inputs: TaskInputs) => BackgroundTask)[] = [
  ({ shard, host, isOldest }) => {
    const compactor = new Compactor(shard.store, host.clock, (ms) => shard.report.compactionLagSeen(ms));
    return {
      name: 'compaction',
      consequence: 'the history of etcd is not compacted, so its database grows',
      // An embedded store keeps no history.
      isActive: () => shard.store.engine.isShared && isOldest(),
      onInactive: () => compactor.forgetLag(),
      isDue: (sinceMs) => sinceMs > LIMITS.compactEveryMs,
      run: () => compactor.compact(),
    };
  },
  ({ shard, host, space, isOldest }) => {
    const janitor = new Janitor(shard.store, host.clock);
    return {
      name: 'cleanup',
      consequence: 'old journals and checkpoints are not deleted, so the store grows',
      isActive: isOldest,
      isDue: (sinceMs, hasFailed) =>
        shard.inheritedLeft === 0 &&
        sinceMs > (hasFailed || space.state !== 'enough' ? LIMITS.statusEveryMs : LIMITS.sweepEveryMs),
      run: () => janitor.sweep(),
    };
  },
  ({ shard, host, view, space }) => ({
    name: 'size_check',
    consequence: 'the size of the store is unknown, so it can fill up without a warning',
    // An owner reads the status itself, which also checks its connection while it is idle.
    isActive: () => !view.isFed || shard.ownedSlots.size > 0,
    isDue: (sinceMs) => sinceMs > space.checkEveryMs || space.needsCheck,
    run: async () => {
      space.unmeasuredBytes = 0;
      const status = await shard.store.status();
      space.update(status, view.slotOwners(), shard.ownedSlots);
      shard.report.sizeSeen(status, space.watermark);
      if (host.worker === 0) host.broadcast?.({ kind: 'status', shard: shard.index, status });
    },
  }),
  ({ shard: { store }, view }) => ({
    name: 'watch',
    consequence: 'changes of slot owners are noticed late, so handovers are slow',
    isActive: () => !view.isFed,
    run: () => (store.watchFailure === undefined ? Promise.resolve() : Promise.reject(store.watchFailure)),
  }),
  ({ shard, host, view, isOldest }) => ({
    name: 'moves',
    consequence: 'moves of slots to other shards are not finished',
    run: () => new MoveFinisher(shard.store, view, host).finish(isOldest()),
  }),
  ({ planRepair }) => ({
    name: 'plan_repair',
    consequence: 'the shard lacks the last change of the shards, so a restarted process may miss it',
    isActive: () => planRepair.isNeeded,
    run: () => planRepair.run(),
  }),
  ({ ttls }) => ({
    name: 'ttl_records',
    consequence: 'the longest TTLs are not recorded',
    run: () => ttls.keep(),
  }),
  ({ shard, view, isOldest }) => {
    const leader = new LeaderRegion(shard.store, shard.regions, shard.report);
    const owners = () => regionOfOwners(view.records.values(), shard.living);
    return {
      name: 'leader_check',
      consequence: 'the leader of etcd is not moved to the region of the slots',
      isActive: () => shard.regions.length > 1 && isOldest() && owners() !== undefined,
      onInactive: () => shard.report.leaderSeen(0, false),
      isDue: (sinceMs) => sinceMs >= LEADER_CHECK_MS,
      run: () => leader.check(owners()!),
    };
  },
  ({ shard, host }) => ({
    name: 'usage_exchange',
    consequence: 'quotas are checked against outdated counts of other processes',
    isActive: () => host.usage.isActiveIn(shard),
    pauseMs: LIMITS.usageEveryMs,
    run: () => host.usage.exchange(shard),
  }),
  ({ shard: { store, report }, host }) => ({
    name: 'leader_links',
    consequence: 'the leader of etcd stays on a machine that loses packets, so all commits are slow',
    isActive: () => host.worker === 0 && store.leaderLinks?.areSuspect === true,
    pauseMs: LIMITS.lostWriteMs,
    run: async () => {
      const moved = await store.leaderLinks!.moveIfLossy();
      if (moved === true)
        report.log('warn', 'the leader of etcd was moved, because it delayed a majority of healthy members');
      return moved === 'skipped' ? moved : undefined;
    },
  }),
];
