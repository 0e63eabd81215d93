/** What a worker is given by its thread, or by the simulation. */
import type { Clock } from '../../platform/clock.ts';
import type { WorkerCounters } from '../../platform/metrics/counters.ts';
import type { MemoryLimit, ProcessMemory } from '../../platform/resources/process-memory.ts';
import type { PlaceRegions } from '../../storage/slots/places.ts';
import type { LeaseKeeper, ShardStore } from '../../storage/store.ts';
import type { WorkerSettings, Emit } from '../channel/messages.ts';
import type { ShardPositions } from './shard-positions.ts';
import type { SiblingMessage } from './sibling-messages.ts';
import type { UpgradeGate } from '../../platform/upgrade-gate.ts';

/** Each part names the members that it uses: `WorkerWith<'clock' | 'emit'>`. */
export type WorkerWith<Member extends keyof WorkerDependencies> = Pick<WorkerDependencies, Member>;

export interface WorkerDependencies extends WorkerSettings {
  /** In the order of shards.yaml. */
  readonly stores: readonly ShardStore[];
  readonly positions?: ShardPositions;
  /** By shard; undefined: there are no places. */
  readonly places?: ReadonlyMap<string, PlaceRegions> | undefined;
  readonly upgrade: UpgradeGate;
  readonly clock: Clock;
  readonly keeper: LeaseKeeper;
  readonly counters: WorkerCounters;
  /** Bounds the locks; undefined: nothing does. */
  readonly memory?: MemoryLimit | undefined;
  /** Bounds the standby copies; undefined: the worker keeps none. */
  readonly standbyMemory?: ProcessMemory | undefined;
  randomHex(bytes: number): string;
  readonly emit: Emit;
  /** Sends a message to the other workers of the process, in order. Undefined if there are none. */
  readonly broadcast?: ((message: SiblingMessage) => void) | undefined;
  /** Called while the worker makes progress, at least every LIMITS.workerIdleTickMs. */
  onProgress(): void;
  /** A number that rises while the main thread makes progress. All requests pass through that thread. */
  mainHeartbeat(): number;
}
