/**
 * Carries out an operator's changes to the shards of a running cluster.
 *
 *   plan    compares where slots are with where another shards file would have them
 *   apply   stores that file's shards as the next plan in all shards. The workers follow it and
 *           move slots by themselves (worker/ownership/handover/shard-moves.ts)
 *   pause, resume, undo   store a plan with the same shards
 *
 * So nothing depends on this process once a plan is stored.
 */
import { type Clock, sleep } from '../../platform/clock.ts';
import type { PlaceSettings } from '../../platform/config/places.ts';
import type { ShardSettings, ShardsFile } from '../../platform/config/shards.ts';
import type { ErrorCode } from '../../platform/errors.ts';
import { LIMITS } from '../../platform/limits.ts';
import type { ShardRestored, ShardReport, ShardsPlanned, ShardsStatus } from '../../protocol/responses.ts';
import type { GatewayDirectory } from '../gateway/directory.ts';
import type { Routing } from '../routing/routing.ts';
import { isSharedShard } from '../../storage/engines.ts';
import { openStore } from '../../storage/open.ts';
import { PositionFiles } from '../../storage/position-files.ts';
import { eachEntry, ShardError, type ShardStatus, type ShardStore } from '../../storage/store.ts';
import {
  ClusterMismatch,
  ClusterUnreachable,
  openCluster,
  checkAllJoined,
  readAll,
} from '../../storage/slots/bootstrap.ts';
import { openPlaces } from '../../storage/slots/place-bootstrap.ts';
import { haltShard } from '../../storage/slots/halt.ts';
import { type SlotLoad, surveyLoads } from '../../storage/slots/load-survey.ts';
import { decodeHalted, HALTED_KEY, SLOT_PREFIX } from '../../storage/slots/records.ts';
import { readProcesses } from '../../storage/slots/processes/running.ts';
import { describePredecessor, readMembership } from '../../storage/slots/membership.ts';
import { checkClock, ClockTooFarAhead } from '../../storage/slots/restore-mark.ts';
import {
  areSameWeights,
  weightedShards,
  type ShardsPlan,
  weightIn,
  weightsInEffect,
  weightsOf,
  withRemovals,
} from '../../storage/slots/shards-plan.ts';
import { balancedWeights } from './balance.ts';
import type { KeyOperator } from './keys/operator.ts';
import { waitForLocks } from './lost-locks.ts';
import { declareLost, NotLost } from './lost-shard.ts';
import { passOnRestoreMark } from './missed-restore.ts';
import { decidePlan, predecessorsIn, readPlan } from './plan-copies.ts';
import { slotsThatNeed } from './removed-shards.ts';
import { acceptRestored, countRestore, hasData, type RestoreOptions } from './restored-shard.ts';
import { ShardChanged } from './packed-writer.ts';
import { restartWarnings, type ShardList } from './shard-list.ts';
import {
  countOf,
  type SlotShards,
  slotShardsOf,
  obstacles,
  plannedMoves,
  slotsChangedBy,
  slotsToMoveOf,
} from './shards-report.ts';
import { whyPublishersNeed } from './unpublished-trail.ts';

/** How long `shards apply` waits for Kafka to receive the events of a shard that it removes. */
const TRAIL_PUBLISHED_WAIT_MS = 10_000;
/** How long slot load is measured before weights are proposed. */
const LOAD_MEASURED_MS = 5_000;
/**
 * How long an admin command waits for the location of every slot to be known. After a start, slots get
 * owners within 6 s.
 */
const SLOT_SHARDS_KNOWN_MS = 8_000;

/** The operator's request can't be carried out. */
export class OperatorRejection extends Error {
  override readonly name = 'OperatorRejection';
  readonly code: ErrorCode;

  constructor(code: ErrorCode, detail: string) {
    super(detail);
    this.code = code;
  }
}

const SLOT_SHARDS_POLL_MS = 50;

export interface OperatorDependencies {
  /** The cluster's id. */
  readonly cluster: string;
  readonly list: ShardList;
  readonly routing: Routing;
  readonly gateways: Pick<GatewayDirectory, 'byShard'>;
  readonly dataFolder: string;
  readonly clock: Clock;
  randomHex(bytes: number): string;
  /** Receives the new `ClusterRecord.restore`. */
  onRestored?(restore: number): void;
  /** Undefined if the process runs without API keys. */
  readonly keys?: Pick<KeyOperator, 'repairRestored'> | undefined;
}

/** The desired state that an operator submits. */
export interface WantedShards {
  readonly file: ShardsFile;
  readonly movesPerSecond?: number | undefined;
  /** The version that the operator saw. */
  readonly version?: number | undefined;
  /** Remove shards even if Kafka lacks some of their audit events. */
  readonly acceptAuditGap?: boolean | undefined;
}

/** An operator's request to accept a shard that was restored from older data. */
export interface Restored {
  readonly shard: string;
  /** The longest TTL that any client uses. If undefined, the TTL records of the other shards are used. */
  readonly longestTtlMs: number | undefined;
  /** Serve the shard immediately, even though locks that clients still hold may be granted to others. */
  readonly acceptTwoHolders: boolean;
  /** No process has detected the restore, so the shard must be halted first. */
  readonly unnoticed: boolean;
}

export class ShardOperator {
  private readonly dependencies: OperatorDependencies;

  constructor(dependencies: OperatorDependencies) {
    this.dependencies = dependencies;
  }

  /** @param isBrief report only what this process has in memory, without querying the shards */
  async status(isBrief: boolean): Promise<ShardsStatus> {
    const { cluster, list, routing } = this.dependencies;
    const { plan, current } = list;
    const slotShards = slotShardsOf(list, routing);
    const slotsToMove = slotsToMoveOf(list, routing, slotShards);
    const shards = current.map(({ name, engine, weight }): ShardReport => {
      return { name, engine, weight, slots: countOf(slotShards, name) };
    });
    const { version, at, by, paused, movesPerSecond } = plan;
    return {
      cluster,
      version,
      at,
      by,
      paused,
      movesPerSecond,
      slotsToMove,
      slotsInChange: slotsToMove === 0 ? 0 : Math.max(slotsToMove, slotsChangedBy(plan, slotShards)),
      obstacles: slotsToMove === 0 ? [] : await this.obstacles(plan.shards),
      shards: isBrief ? shards : await this.withLoads(shards),
      unowned: routing.unowned.groups,
    };
  }

  async plan(wanted: WantedShards): Promise<ShardsPlanned> {
    const { file, movesPerSecond = LIMITS.movesPerSecondDefault } = wanted;
    const { list } = this.dependencies;
    // Read the version before surveying the slots, because the survey may not reflect a later plan.
    const { version } = await this.planAt(wanted.version);
    this.checkKept(file);
    const known = list.current;
    const loads = await this.withStores(known, (stores) => this.loadsOf(stores));
    const slotShards = await this.knownSlotShards(file);
    this.checkRemoved(file.shards, slotShards);
    const moves = plannedMoves(slotShards, weightedShards(file.shards, list.plan.places), loads);
    const slotsToMove = sum(moves, ({ slots }) => slots);
    const expectedMs = Math.ceil((slotsToMove * 1_000) / movesPerSecond);
    const all = await this.obstacles(known);
    const notes = restartWarnings(known, file.shards);
    return { version, moves, slotsToMove, expectedMs, obstacles: all, notes };
  }

  /**
   * Measures the load of each slot for a while, and plans with weights that spread it evenly over the
   * shards in use.
   */
  async planBalance(movesPerSecond?: number): Promise<ShardsPlanned> {
    const { list, routing, clock } = this.dependencies;
    const loads = await this.withStores(list.current, async (stores) => {
      const before = await this.loadsOf(stores);
      await sleep(clock, LOAD_MEASURED_MS);
      const after = await this.loadsOf(stores);
      return Array.from({ length: routing.slots }, (_, slot) => {
        const now = after.get(slot)?.counter ?? 0;
        return Math.max(0, now - (before.get(slot)?.counter ?? now));
      });
    });
    const proposed = this.proposeWeights(loads);
    const shards = list.current.map((shard) => ({ ...shard, weight: proposed.get(shard.name) ?? 0 }));
    const file = { slots: routing.slots, shards, places: this.places };
    const planned = await this.plan({ file, movesPerSecond });
    return { ...planned, weights: weightsOf({ shards }) };
  }

  /** Slots stay in their place, so each place is balanced separately. @param loads the load of each slot */
  private proposeWeights(loads: readonly number[]): Map<string, number> {
    const { plan, current } = this.dependencies.list;
    const proposed = new Map<string, number>();
    for (const [i, place] of (plan.places ?? [undefined]).entries()) {
      const used = current.filter((shard) => shard.weight > 0 && shard.place?.name === place);
      const first = i * LIMITS.slots;
      const names = used.map(({ name }) => name);
      const weights = balancedWeights(names, loads.slice(first, first + LIMITS.slots), first);
      for (const [j, name] of names.entries()) proposed.set(name, weights[j]);
    }
    return proposed;
  }

  /** @param by name of the caller's API key */
  async apply(
    { file, movesPerSecond, version, acceptAuditGap = false }: WantedShards,
    by: string,
  ): Promise<Pick<ShardsPlanned, 'notes'>> {
    const { list } = this.dependencies;
    const before = await this.planAt(version);
    this.checkKept(file);
    this.checkRemoved(file.shards, await this.knownSlotShards(file));
    const removed = list.current.filter(({ name }) => !file.shards.some((shard) => shard.name === name));
    await this.withStores([...file.shards, ...removed], async (stores) => {
      const kept = stores.slice(0, file.shards.length);
      const [outdated] = await predecessorsIn(file.shards, kept, before);
      if (outdated !== undefined) throw rejected(describePredecessor(outdated));
      for (const store of stores.slice(kept.length)) {
        await this.checkUnneeded(store, kept);
        if (!acceptAuditGap) await this.checkPublished(store, stores);
      }
      await this.join(kept, file);
      const paused = false;
      const rate = movesPerSecond ?? LIMITS.movesPerSecondDefault;
      await this.decide(stores, before, { shards: file.shards, movesPerSecond: rate, paused }, by);
    });
    return { notes: restartWarnings(list.current, file.shards) };
  }

  /** Pauses or resumes the moves. */
  async setPaused(paused: boolean, by: string, movesPerSecond?: number): Promise<void> {
    const { list } = this.dependencies;
    const { plan } = list;
    if (plan.version === 0) throw rejected('the shards have not been changed since the cluster was created');
    const change = { paused, ...(movesPerSecond !== undefined && { movesPerSecond }) };
    await this.withStores(list.current, (stores) => this.decide(stores, plan, change, by));
  }

  /** Restores the weights from before the last change of weights. */
  async undo(by: string, movesPerSecond: number = LIMITS.movesPerSecondDefault): Promise<void> {
    const { list } = this.dependencies;
    const { plan } = list;
    const { before } = plan;
    const gone = Object.keys(before).find(
      (name) => before[name] > 0 && !plan.shards.some((shard) => shard.name === name),
    );
    if (plan.version > 0 && gone !== undefined)
      throw rejected(
        `the last change of weights can't be undone, because shard ${gone} was removed since: add it to the shards file and apply that`,
      );
    // A place that was added after that change keeps its weights, because its slots need a shard.
    const places = new Set(
      plan.shards.filter(({ name }) => weightIn(before, name) > 0).map(({ place }) => place?.name),
    );
    const shards = plan.shards.map((shard) =>
      places.has(shard.place?.name) ? { ...shard, weight: weightIn(before, shard.name) } : shard,
    );
    if (plan.version === 0 || areSameWeights(weightsOf({ shards }), weightsOf(plan)))
      throw rejected('there is no change to undo');
    await this.withStores(list.current, (stores) =>
      this.decide(stores, plan, { shards, movesPerSecond, paused: false }, by),
    );
  }

  /** Lets a halted shard be served again with the data that it has. */
  async restored({ shard, longestTtlMs, acceptTwoHolders, unnoticed }: Restored): Promise<ShardRestored> {
    const own = this.shardNamed(shard);
    return this.repair(own, this.siblingsOf(own), async (store, others) => {
      if (!(await hasData(store)))
        throw rejected(
          `shard ${shard} has lost its data: restore a backup first, or give it up (holdfast shards apply --lost ${shard})`,
        );
      if (unnoticed) await haltShard(store, 'an operator reported that it was restored');
      else if ((await store.get(HALTED_KEY)) === undefined)
        throw rejected(`shard ${shard} is not halted: nothing shows that it went back in time`);
      await checkUnserved(store);
      const paused = await this.pauseMovesFrom(others, store);
      const wait = await waitForLocks(store, others, longestTtlMs);
      const waitMs = acceptTwoHolders ? 0 : wait.waitMs;
      const options = { ...(await this.restoreOptions()), waitMs };
      // This may be a copy of the whole data folder, whose original can come back on another machine.
      if (!this.dependencies.list.isShared)
        this.dependencies.onRestored?.(await countRestore([store, ...others], options.clock.wallMs()));
      const keysWarning = await this.dependencies.keys?.repairRestored(shard, unnoticed);
      const slots = await acceptRestored(store, others, options);
      await checkUnserved(store);
      return {
        shard,
        slots,
        ...(acceptTwoHolders ? { waitMs } : wait),
        ...(paused && { paused }),
        keysWarning,
      };
    });
  }

  /**
   * The other shards may be older copies too, which nobody has noticed yet. A slot that left one of them
   * before it is accepted would keep its low counter. Returns true if this call has paused the moves.
   */
  private async pauseMovesFrom(others: readonly ShardStore[], accepted: ShardStore): Promise<boolean> {
    const { list } = this.dependencies;
    const stored = await readPlan([accepted, ...others]);
    if (stored !== undefined) list.follow(stored);
    const { version, paused, shards, places } = list.plan;
    if (version === 0 || paused) return false;
    const slotShards = new Map<number, string>();
    for (const store of others)
      if ((await store.get(HALTED_KEY)) === undefined)
        await eachEntry(store, SLOT_PREFIX, { keysOnly: true }, ({ key }) => {
          slotShards.set(Number(key.slice(SLOT_PREFIX.length)), store.name);
        });
    if (plannedMoves(slotShards, weightedShards(shards, places)).length === 0) return false;
    await this.setPaused(true, 'holdfast shards restored');
    return true;
  }

  /** Recreates the slots of a shard that has lost all its data. */
  async lost(name: string, longestTtlMs?: number): Promise<ShardRestored> {
    const shard = this.shardNamed(name);
    if (!isSharedShard(shard)) throw rejected(`shard ${name} is a folder: restore a copy of it`);
    const options = { ...(await this.restoreOptions()), longestTtlMs };
    const siblings = this.siblingsOf(shard);
    const all = this.dependencies.list.current;
    const others = siblings.length > 0 ? siblings : all.filter((one) => one !== shard);
    return this.repair(shard, others, async (store, rest) => {
      return { shard: name, ...(await declareLost(store, shard.place?.name, rest, options)) };
    });
  }

  /** Returns the other shards in the shard's place. Slots never leave their place. */
  private siblingsOf(shard: ShardSettings): ShardSettings[] {
    const { current } = this.dependencies.list;
    return current.filter((one) => one !== shard && one.place?.name === shard.place?.name);
  }

  /** Runs a repair on a shard that is not being served. The other shards must be available. */
  private async repair(
    shard: ShardSettings,
    others: readonly ShardSettings[],
    work: (store: ShardStore, others: readonly ShardStore[]) => Promise<ShardRestored>,
  ): Promise<ShardRestored> {
    return this.withStores([shard, ...others], async ([store, ...rest]) => {
      try {
        checkClock(this.dependencies.clock.wallMs());
        const { cluster } = await readMembership(store);
        if (cluster !== undefined && cluster.id !== this.dependencies.cluster)
          throw rejected(
            `shard ${shard.name} has the data of another cluster (${cluster.id}): bring its own data back`,
          );
        return await work(store, rest);
      } catch (error) {
        if (error instanceof NotLost || error instanceof ClockTooFarAhead) throw rejected(error.message);
        if (error instanceof ShardChanged) throw new OperatorRejection('shards_changed', error.message);
        throw error;
      }
    });
  }

  private async restoreOptions(): Promise<Omit<RestoreOptions, 'waitMs'> & { readonly clock: Clock }> {
    const { clock, randomHex, dataFolder, list } = this.dependencies;
    const warn = (message: string): void => list.log?.warn({}, message);
    return { known: await new PositionFiles(dataFolder).marks(), id: randomHex(8), clock, warn };
  }

  private shardNamed(name: string): ShardSettings {
    const shard = this.dependencies.list.current.find((one) => one.name === name);
    if (shard === undefined) throw rejected(`there is no shard ${name}`);
    return shard;
  }

  // ---- checks

  private async obstacles(shards: readonly ShardSettings[]): Promise<string[]> {
    const { list, routing, gateways } = this.dependencies;
    return obstacles(shards, list, routing, await gateways.byShard());
  }

  /** Returns the current plan, if it is the one that the operator saw. */
  private async planAt(version: number | undefined): Promise<ShardsPlan> {
    const { list } = this.dependencies;
    if (version !== undefined && version > list.plan.version) {
      // The operator got this version from another process, and it has not reached this one yet.
      const newest = await this.withStores(list.current, readPlan);
      if (newest !== undefined) list.follow(newest);
    }
    if (version !== undefined && version !== list.plan.version) throw changed(list.plan);
    return list.plan;
  }

  /**
   * Waits until the shard of every slot is known. Right after a start, some slots have no owner to report
   * them, and a slot that another process is moving disappears for a moment. A file that only adds shards
   * is accepted even if some slots stay unknown, because those slots may be in the added shards.
   */
  private async knownSlotShards({ shards }: ShardsFile): Promise<SlotShards> {
    const { list, routing, clock } = this.dependencies;
    const kept = list.current.filter(({ name }) => shards.some((shard) => shard.name === name));
    const onlyAdds = kept.length === list.current.length && shards.length > kept.length;
    const until = clock.now() + SLOT_SHARDS_KNOWN_MS;
    const slotShards = new Map<number, string | undefined>();
    for (;;) {
      for (const [slot, itsShard] of slotShardsOf(list, routing))
        slotShards.set(slot, itsShard ?? slotShards.get(slot));
      const unknown = countOf(slotShards, undefined);
      const isLate = clock.now() >= until;
      if (unknown === 0 || (isLate && onlyAdds)) return slotShards;
      if (isLate)
        throw new OperatorRejection(
          'shard_unavailable',
          `${unknown} of the ${slotShards.size} slots have no owner yet, so their shards are unknown: try again when all shards are up`,
        );
      await sleep(clock, SLOT_SHARDS_POLL_MS);
    }
  }

  /** Undefined if the cluster has no places. */
  private get places(): PlaceSettings[] | undefined {
    const { plan, current } = this.dependencies.list;
    return plan.places?.map((name) => current.find(({ place }) => place!.name === name)!.place!);
  }

  /**
   * Rejects a change to the engine or place of a shard, because its data would not follow. Also rejects a
   * change to the places, which processes read only at startup.
   */
  private checkKept({ shards: wanted, places }: ShardsFile): void {
    const [now, then] = [this.places, places].map(describePlaces);
    if (now !== then)
      throw rejected(
        `the places are ${now}, not ${then}: to change them, restart the processes with the new file (docs/operating/regions.md)`,
      );
    for (const { name, engine, place } of this.dependencies.list.current) {
      const shard = wanted.find((one) => one.name === name);
      if (shard === undefined) continue;
      const [before, after] =
        shard.engine === engine ? [place?.name, shard.place?.name] : [engine, shard.engine];
      if (before !== after)
        throw rejected(
          `shard ${name} is ${shard.engine === engine ? 'in ' : ''}${before}, not ${after}: add a shard with another name, and give this one weight 0`,
        );
    }
  }

  private checkRemoved(wanted: readonly ShardSettings[], slotShards: SlotShards): void {
    const { plan, current } = this.dependencies.list;
    for (const { name, weight } of current) {
      if (wanted.some((shard) => shard.name === name)) continue;
      const slots = countOf(slotShards, name);
      if (slots > 0) throw notEmpty(name, slots);
      if (weight > 0 && plan.version > 0 && !plan.paused)
        throw rejected(
          `slots may be on their way to shard ${name}: give it weight 0 and apply that, then delete its lines`,
        );
    }
  }

  /** The last moves out of a shard stay pending for a moment after their slots have arrived. */
  private async checkUnneeded(removed: ShardStore, kept: readonly ShardStore[]): Promise<void> {
    const { clock } = this.dependencies;
    const until = clock.now() + SLOT_SHARDS_KNOWN_MS;
    for (;;) {
      const slots = await slotsThatNeed(removed, kept);
      if (slots === 0) return;
      if (clock.now() >= until) throw notEmpty(removed.name, slots);
      await sleep(clock, LIMITS.termPollMs);
    }
  }

  /** Publishers that work need a few seconds for the last events of a shard that has just been emptied. */
  private async checkPublished(removed: ShardStore, all: readonly ShardStore[]): Promise<void> {
    const { clock, list } = this.dependencies;
    const others = all.filter((store) => store !== removed && list.names.includes(store.name));
    const until = clock.now() + TRAIL_PUBLISHED_WAIT_MS;
    for (;;) {
      const why = await whyPublishersNeed(removed, others, clock.wallMs());
      if (why === undefined) return;
      if (clock.now() >= until) throw rejected(`${why}, or pass --accept-audit-gap`);
      await sleep(clock, LIMITS.publisherPollMs);
    }
  }

  // ---- stores

  /** Opens the stores just for this call, because operator requests are rare. */
  private async withStores<T>(
    shards: readonly ShardSettings[],
    work: (stores: readonly ShardStore[]) => Promise<T>,
  ): Promise<T> {
    const stores = shards.map((shard) => openStore(shard, this.dependencies.dataFolder));
    try {
      return await work(stores);
    } catch (error) {
      if (error instanceof ShardError) throw new OperatorRejection('shard_unavailable', error.message);
      throw error;
    } finally {
      await Promise.all(stores.map((store) => store.close()));
    }
  }

  /** Makes sure that all shards belong to this cluster; an empty new one joins it. */
  private async join(stores: readonly ShardStore[], file: ShardsFile): Promise<void> {
    try {
      const { found, failures } = await readAll(stores);
      if (found.every(({ record }) => record?.id !== this.dependencies.cluster))
        throw failures.size > 0
          ? new ClusterUnreachable(failures)
          : rejected('none of these shards has the data of this cluster');
      await this.open(stores, file);
      await passOnRestoreMark(stores);
      await checkAllJoined(stores);
    } catch (error) {
      if (error instanceof ClusterMismatch) throw rejected(error.message);
      if (!(error instanceof ClusterUnreachable)) throw error;
      throw new OperatorRejection('shard_unavailable', error.message);
    }
  }

  private async open(stores: readonly ShardStore[], file: ShardsFile): Promise<void> {
    const randomHex = (bytes: number): string => this.dependencies.randomHex(bytes);
    const { places } = file;
    if (places === undefined) return void (await openCluster(stores, file, randomHex));
    for (const region of new Set(places.map(({ regions }) => regions[0])))
      await openPlaces(stores, { ...file, places }, region, randomHex);
  }

  /**
   * Stores the next plan.
   * @param now the plan that the operator saw; if it has been superseded, nothing changes
   */
  private async decide(
    stores: readonly ShardStore[],
    now: ShardsPlan,
    change: Partial<ShardsPlan>,
    by: string,
  ): Promise<void> {
    const { list, clock } = this.dependencies;
    const weights = weightsInEffect(now);
    const hasNewWeights =
      change.shards !== undefined && !areSameWeights(weights, weightsOf({ shards: change.shards }));
    const next = withRemovals(now, {
      ...now,
      ...change,
      version: now.version + 1,
      before: hasNewWeights ? weights : now.before,
      at: new Date(clock.wallMs()).toISOString(),
      by,
    });
    if (await decidePlan(stores, now, next)) return list.follow(next);
    const other = (await readPlan(stores)) ?? list.plan;
    list.follow(other);
    throw changed(other);
  }

  private async loadsOf(stores: readonly ShardStore[]): Promise<Map<number, SlotLoad>> {
    const { clock, randomHex } = this.dependencies;
    const all = await Promise.all(stores.map((store) => surveyLoads(store, clock, randomHex(8))));
    return new Map(all.flat().map((load) => [load.slot, load]));
  }

  private withLoads(shards: readonly ShardReport[]): Promise<ShardReport[]> {
    const { clock, randomHex, list } = this.dependencies;
    return this.withStores(list.current, (stores) => {
      return Promise.all(
        stores.map(async (store, i) => {
          try {
            if (!(await hasData(store))) return { ...shards[i], detail: 'empty: it has lost its data' };
            const halted = await store.get(HALTED_KEY);
            if (halted !== undefined) return { ...shards[i], detail: describeHalt(halted.value) };
            const before = await store.status();
            const from = clock.now();
            const loads = await surveyLoads(store, clock, randomHex(8));
            const after = await store.status();
            return { ...shards[i], ...loadOf(loads, before, after, clock.now() - from) };
          } catch (error) {
            return { ...shards[i], detail: error instanceof Error ? error.message : String(error) };
          }
        }),
      );
    });
  }
}

function describePlaces(places: readonly PlaceSettings[] | undefined): string {
  return places?.map(({ name, regions }) => `${name} in ${regions.join(' + ')}`).join(', ') ?? 'none';
}

function describeHalt(value: Uint8Array): string {
  const { reason, waitMs, emptyWaitMs } = decodeHalted(value);
  return waitMs === undefined && emptyWaitMs === undefined
    ? `halted: ${reason}`
    : 'accepted: waiting for its old locks to expire';
}

function loadOf(
  loads: readonly SlotLoad[],
  before: ShardStatus,
  after: ShardStatus,
  ms: number,
): Partial<ShardReport> {
  return {
    locks: sum(loads, ({ held }) => held),
    waiters: sum(loads, ({ waiting }) => waiting),
    bytes: after.bytesInUse,
    changesPerSecond: Math.round(((after.revision - before.revision) * 1_000) / Math.max(1, ms)),
  };
}

/** Fails if an owner still serves the shard: the first version ignores that a shard is halted. */
async function checkUnserved(store: ShardStore): Promise<void> {
  const owner = (await readProcesses(store)).find(({ role }) => role === 'owner');
  if (owner !== undefined)
    throw rejected(
      `process ${owner.address} with version ${owner.version} is still serving shard ${store.name}: stop it first`,
    );
}

function notEmpty(name: string, slots: number): OperatorRejection {
  return rejected(
    `shard ${name} still has ${slots} slots: give it weight 0 and apply that; its lines can be deleted once it has none`,
  );
}

function changed({ version, at, by }: ShardsPlan): OperatorRejection {
  const who = by === '' ? 'another operator' : by;
  return new OperatorRejection(
    'shards_changed',
    `${who} has changed the shards in the meantime (version ${version}, ${at})`,
  );
}

function rejected(detail: string): OperatorRejection {
  return new OperatorRejection('shards_refused', detail);
}

function sum<T>(all: Iterable<T>, of: (one: T) => number): number {
  let total = 0;
  for (const one of all) total += of(one);
  return total;
}
