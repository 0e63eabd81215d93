/**
 * Makes the upgrade final, and opens the gate of this process. Every process runs this until then.
 *
 *   for QUIET_MS, no shard has a process of an older release, or one with --allow-rollback
 *     ──► all shards are closed, so no older process can join (storage/slots/upgrade.ts)
 *     ──► again no shard has an older process, which might have joined just before
 *     ──► all shards are marked final. The first mark that a process sees opens its gate
 *
 * Any owner can continue where another has stopped. Safety rests on the order of these steps, not on the time.
 */
import type { Clock, Timer } from '../../platform/clock.ts';
import type { ShardSettings } from '../../platform/config/shards.ts';
import { LIMITS } from '../../platform/limits.ts';
import type { Log } from '../../platform/log.ts';
import type { UpgradeGate } from '../../platform/upgrade-gate.ts';
import { causeOf } from '../../storage/outage.ts';
import { PREVIOUS_RELEASE } from '../../storage/slots/formats.ts';
import { mergeProcesses, readProcesses } from '../../storage/slots/processes/running.ts';
import { CLUSTER_KEY, decodeClusterRecord, HALTED_KEY } from '../../storage/slots/records.ts';
import { advanceShard, releaseOf, type Stage, stageOf } from '../../storage/slots/upgrade.ts';
import { getMany, type ShardStore, type Watch } from '../../storage/store.ts';
import type { ProcessIdentity } from '../../worker/channel/messages.ts';
import { describeProcesses, obstacleAmong, WAY_OUT } from './upgrade-survey.ts';

/** After an outage of etcd, the processes return one by one. The first must not shut out the others. */
export const QUIET_MS = 5_000;
const POLL_MS = 1_000;
/** Each process pauses this long per process of the cluster, so a shard gets at most four surveys per second. */
const SURVEY_SPACING_MS = 250;
const QUIET = `no older release has run for a moment, and the upgrade is final after ${QUIET_MS / 1_000} s of that`;

export interface FinalizerSettings {
  readonly gate: UpgradeGate;
  readonly process: ProcessIdentity;
  /** The shards that other processes can use. Workers mark the embedded ones. */
  shards(): readonly ShardSettings[];
  openStore(shard: ShardSettings): ShardStore;
  readonly clock: Clock;
  readonly log: Log<'info' | 'warn' | 'error'>;
}

export class Finalizer {
  /** Why the upgrade is not final yet. */
  detail: string | undefined;
  /** The number of running processes that are older than the previous release. */
  outdated = 0;
  private readonly settings: FinalizerSettings;
  private readonly stores = new Map<ShardSettings, ShardStore>();
  private readonly watches = new Map<ShardStore, Watch>();
  private timer: Timer | undefined;
  private surveyAt = -Infinity;
  /** Since when every survey has found no obstacle. */
  private quietSince: number | undefined;
  private outdatedLoggedAt = -Infinity;
  private isStopped = false;

  constructor(settings: FinalizerSettings) {
    this.settings = settings;
  }

  start(): void {
    const { gate, process, log } = this.settings;
    if (!gate.isFinal) void this.run();
    else if (process.allowsRollback) log.warn({}, '--allow-rollback has no effect: the upgrade is final');
  }

  async stop(): Promise<void> {
    this.isStopped = true;
    this.timer?.cancel();
    await this.closeStoresExcept([]);
  }

  private async run(): Promise<void> {
    const { gate, clock } = this.settings;
    try {
      await this.step();
    } catch (error) {
      this.quietSince = undefined;
      this.heldUp(error instanceof Error ? error.message : String(error));
    }
    // Each worker marks its shard before its next term, if this process has failed to.
    if (gate.isFinal) await this.stop();
    else if (!this.isStopped) this.timer = clock.after(POLL_MS, () => void this.run());
  }

  private async step(): Promise<void> {
    const { gate, process, clock } = this.settings;
    const stores = await this.openStores();
    const stages = await eachShard(stores, (store) => this.readStage(store));
    if (gate.isFinal || clock.now() < this.surveyAt) return;
    const isClosed = stages.includes('closed');
    if (!(await this.survey(stores, isClosed))) return;
    this.quietSince ??= clock.now();
    if (process.isGateway) return this.heldUp(QUIET);
    if (!isClosed && clock.now() - this.quietSince < QUIET_MS) return this.heldUp(QUIET);
    await eachShard(stores, (store) => advanceShard(store, 'closed'));
    // A shard that was added meanwhile must be closed too.
    if (!(await this.survey(stores, true)) || this.settings.shards().some((one) => !this.stores.has(one)))
      return;
    await eachShard(stores, (store) => advanceShard(store, 'final'));
    this.opened();
  }

  /** Opens the gate if the shard is final, also when other shards are down. */
  private async readStage(store: ShardStore): Promise<Stage> {
    const entries = await getMany(store, [CLUSTER_KEY, HALTED_KEY]);
    const cluster = entries.find(({ key }) => key === CLUSTER_KEY);
    if (cluster === undefined) throw new Error('it is empty');
    const stage = stageOf(decodeClusterRecord(cluster.value));
    if (stage === 'final') this.opened();
    // Processes wait for a halted shard without a term, so they can't be seen there.
    else if (entries.length > 1) throw new Error('it is halted');
    else await this.watch(store);
    return stage;
  }

  /** With polls alone, a call could succeed at one process and then get `mixed_versions` from the next. */
  private async watch(store: ShardStore): Promise<void> {
    if (this.watches.has(store)) return;
    const end = `${CLUSTER_KEY}\0`;
    const { revision } = await store.range(CLUSTER_KEY, end, { limit: 1, keysOnly: true });
    if (this.isStopped) return;
    const watch = store.watch(
      CLUSTER_KEY,
      end,
      revision,
      (events) => {
        if (events.some(({ value }) => value && stageOf(decodeClusterRecord(value)) === 'final'))
          this.opened();
      },
      () => this.watches.delete(store),
    );
    this.watches.set(store, watch);
  }

  /** Returns true if no process holds the upgrade up. */
  private async survey(stores: readonly ShardStore[], isClosed: boolean): Promise<boolean> {
    const { process, clock, log } = this.settings;
    const running = mergeProcesses(await eachShard(stores, readProcesses));
    const outdated = running.filter((one) => releaseOf(one) === 'outdated');
    this.outdated = outdated.length;
    if (outdated.length > 0 && clock.now() - this.outdatedLoggedAt >= LIMITS.outageLogIntervalMs) {
      this.outdatedLoggedAt = clock.now();
      log.error(
        {},
        `stop ${describeProcesses(outdated)}, which is too old to run beside this version. ${WAY_OUT}`,
      );
    }
    // This process may have no term at the moment.
    const own = process.allowsRollback && !isClosed ? '--allow-rollback is set on this process' : undefined;
    const obstacle = own ?? obstacleAmong(running, isClosed);
    if (obstacle !== undefined || process.isGateway)
      this.surveyAt = clock.now() + running.length * SURVEY_SPACING_MS;
    if (obstacle === undefined) return true;
    this.quietSince = undefined;
    this.heldUp(obstacle);
    return false;
  }

  private heldUp(detail: string): void {
    if (detail === this.detail || this.isStopped || this.settings.gate.isFinal) return;
    this.detail = detail;
    this.settings.log.info({}, `the upgrade is not final yet: ${detail}`);
  }

  private opened(): void {
    const { gate, log } = this.settings;
    if (gate.isFinal) return;
    gate.open();
    this.detail = undefined;
    this.outdated = 0;
    log.info({}, `the upgrade is final: ${PREVIOUS_RELEASE} can no longer start on this cluster`);
  }

  private async openStores(): Promise<ShardStore[]> {
    const shards = this.settings.shards();
    for (const shard of shards)
      if (!this.stores.has(shard)) this.stores.set(shard, this.settings.openStore(shard));
    await this.closeStoresExcept(shards);
    return [...this.stores.values()];
  }

  private async closeStoresExcept(kept: readonly ShardSettings[]): Promise<void> {
    const gone = [...this.stores].filter(([shard]) => !kept.includes(shard));
    for (const [shard, store] of gone) {
      this.stores.delete(shard);
      this.watches.get(store)?.close();
      this.watches.delete(store);
    }
    await Promise.all(gone.map(([, store]) => store.close()));
  }
}

/** Waits for all shards. @throws Error that names the first shard that failed */
async function eachShard<T>(
  stores: readonly ShardStore[],
  work: (store: ShardStore) => Promise<T>,
): Promise<T[]> {
  const results = await Promise.allSettled(stores.map(work));
  return results.map((result, i) => {
    if (result.status === 'fulfilled') return result.value;
    throw new Error(`shard ${stores[i].name} can't be checked: ${causeOf(result.reason)}`);
  });
}
