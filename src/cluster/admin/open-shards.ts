/**
 * Opens the shards when a process starts, checks that they form one cluster, and reads the cluster record
 * and the plan that operators applied last. Waits for shards that don't respond.
 */
import { randomBytes } from 'node:crypto';
import { sleep, systemClock } from '../../platform/clock.ts';
import { ConfigError } from '../../platform/config/error.ts';
import type { Settings } from '../../platform/config/settings.ts';
import { nearFirst, type ShardSettings, type ShardsFile } from '../../platform/config/shards.ts';
import type { Log } from '../../platform/log.ts';
import type { Outages } from '../routing/outages.ts';
import { describeDamaged } from '../../worker/ownership/takeover/starting-points.ts';
import { checkBootstrapped, checkRole } from '../gateway/joining.ts';
import { addPlaces } from './add-places.ts';
import { checkNoneMissedRestore } from './missed-restore.ts';
import { checkNoneMissing } from './missing-shards.ts';
import { predecessorsIn, readPlan } from './plan-copies.ts';
import { startUpgrade } from './start-upgrade.ts';
import { engineOf, isSharedShard } from '../../storage/engines.ts';
import { checkClusterId, checkExpectedCluster, recordCluster } from '../../storage/expected-cluster.ts';
import type { DataFolderLock } from '../../storage/local-shards.ts';
import { openStore } from '../../storage/open.ts';
import { outageOf } from '../../storage/outage.ts';
import { prefixEnd, ShardError, type ShardStore } from '../../storage/store.ts';
import {
  asUnreachable,
  type ClusterFile,
  ClusterUnreachable,
  openCluster,
} from '../../storage/slots/bootstrap.ts';
import { openPlaces } from '../../storage/slots/place-bootstrap.ts';
import { isServedIn } from '../../storage/slots/places.ts';
import { probeKey, TERM_PREFIX, type ClusterRecord, USAGE_PREFIX } from '../../storage/slots/records.ts';
import { firstShards, type ShardsPlan, weightIn, weightsOf } from '../../storage/slots/shards-plan.ts';
import type { UpgradeGate } from '../../platform/upgrade-gate.ts';

const RETRY_MS = 1_000;
const NOT_RECORDED =
  "the data folder can't record the cluster, so a later start could mistake empty shards for new ones: set --cluster-id";

export interface OpenedShards {
  readonly cluster: ClusterRecord;
  /** The shards to use: those of the last applied plan or, without one, those of the shards file. */
  readonly plan: ShardsPlan;
}

/**
 * Opens the stores only for this check; the workers open their own.
 * @param lock is acquired if the applied plan has a local shard that the shards file lacks
 */
export async function openShards(
  settings: Settings,
  shardsFile: ShardsFile,
  outages: Outages,
  log: Log,
  lock: DataFolderLock,
): Promise<OpenedShards & { readonly upgrade: UpgradeGate }> {
  const stores = shardsFile.shards.map((shard) => openStore(shard, settings.data));
  const served = shardsFile.shards.filter((shard) => isServedIn(shard, settings.region));
  let diagnosis: Promise<readonly ShardSettings[]> | undefined;
  const reportUnchecked = async (): Promise<unknown> => reportLimits((await diagnosis) ?? served, log);
  try {
    for (;;) {
      try {
        const { cluster, plan } = await joinCluster(stores, shardsFile, settings, log);
        // The folder's lock proves that no other process uses embedded shards.
        const isAlone = !plan.shards.some(isSharedShard);
        const upgrade = await startUpgrade(stores, systemClock, isAlone && !settings.allowRollback);
        lock.acquireFor(plan.shards);
        for (const shard of plan.shards)
          if (!stores.some(({ name }) => name === shard.name)) await openUnlisted(shard, settings.data, lock);
        if (settings.role === 'owner')
          await recordCluster(cluster.id, plan.shards, settings.data).catch((err: unknown) => {
            if (settings.clusterId === undefined) log.warn({ err, cluster: cluster.id }, NOT_RECORDED);
          });
        warnIfAlone(settings, cluster, plan, log);
        void reportUnchecked();
        return { cluster, plan, upgrade };
      } catch (error) {
        // A low limit may be the cause.
        if (error instanceof ShardError) await reportUnchecked();
        if (!(error instanceof ClusterUnreachable)) throw error;
        diagnosis ??= reportLimits(served, log);
        for (const { name } of stores) if (!error.failures.has(name)) outages.back(name);
        for (const [name, failure] of error.failures) outages.lost(name, outageOf(failure));
        await sleep(systemClock, RETRY_MS);
      }
    }
  } finally {
    await Promise.all(stores.map((store) => store.close()));
  }
}

/** Settings for peers suggest that `--shards` was forgotten, as on a machine that was rebuilt. */
function warnIfAlone(
  { clusterKey, advertise }: Settings,
  { id }: ClusterRecord,
  plan: ShardsPlan,
  log: Log,
): void {
  if ((clusterKey ?? advertise) === undefined || plan.shards.some(isSharedShard)) return;
  const setting = clusterKey === undefined ? '--advertise' : '--cluster-key';
  log.warn(
    { cluster: id },
    `${setting} is set, but all shards are embedded: this process is a cluster of its own, and shares no locks ` +
      "with other processes. To join a cluster, pass that cluster's shards file with --shards",
  );
}

/**
 * Logs what `holdfast doctor` would say about the limits of the shards. The start goes on regardless, because a
 * light load may never reach them.
 * @returns the shards that could not be checked
 */
async function reportLimits(shards: readonly ShardSettings[], log: Log): Promise<ShardSettings[]> {
  const unchecked: ShardSettings[] = [];
  const report = async (shard: ShardSettings): Promise<void> => {
    try {
      const finding = await engineOf(shard).checkLimits?.(shard, probeKey('limits'));
      if (finding === undefined || finding.status === 'ok') return;
      log[finding.status === 'fail' ? 'error' : 'warn'](
        { shard: shard.name },
        `${finding.message}. Fix: ${finding.fix}`,
      );
    } catch (error) {
      unchecked.push(shard);
      // An outage has log lines of its own.
      log.debug({ shard: shard.name, err: error }, 'could not check the limits of the shard');
    }
  };
  await Promise.all(shards.map(report));
  return unchecked;
}

/**
 * Creates the cluster, or checks that this process fits it. `holdfast doctor` runs this as a dry run, so it
 * must write only through `stores`.
 * @throws ClusterMismatch, ClusterUnreachable
 */
export async function joinCluster(
  stores: readonly ShardStore[],
  shardsFile: ShardsFile,
  settings: Settings,
  log: Log,
): Promise<OpenedShards> {
  const own = stores.filter((_, i) => isServedIn(shardsFile.shards[i], settings.region));
  for (const store of stores) await asUnreachable(store, deleteOldTerms(store));
  await checkExpectedCluster(stores, shardsFile.shards, settings);
  if (settings.role === 'gateway' || settings.joinOnly) await checkBootstrapped(own, shardsFile.shards);
  const cluster = await open(
    stores,
    { ...shardsFile, allowsRollback: settings.allowRollback },
    settings.region,
    log,
  );
  await checkClusterId(cluster.id, shardsFile.shards, settings);
  await checkNoneMissedRestore(own);
  await checkVersions(own, log);
  const applied = await readPlan(own);
  const outdated = applied === undefined ? [] : await predecessorsIn(shardsFile.shards, stores, applied);
  const shards = shardsFile.shards.filter(({ name }) => !outdated.includes(name));
  const plan = planFor({ ...shardsFile, shards }, cluster, applied, settings.region, log);
  checkRole(settings.role, plan.shards);
  await checkNoneMissing(stores, cluster, applied, plan.shards, log);
  return { cluster, plan };
}

async function open(
  stores: readonly ShardStore[],
  file: ClusterFile,
  region: string | undefined,
  log: Log,
): Promise<ClusterRecord> {
  const randomHex = (bytes: number): string => randomBytes(bytes).toString('hex');
  const { places } = file;
  if (places === undefined) return openCluster(stores, file, randomHex);
  await addPlaces(stores, { ...file, places }, systemClock, (key, error) =>
    log.warn({ key }, describeDamaged(key, error)),
  );
  return openPlaces(stores, { ...file, places }, region!, randomHex);
}

/**
 * An applied plan takes precedence over this process's shards file, which may be older. The file still
 * determines how this process connects to the shards.
 */
function planFor(
  { shards, places }: ShardsFile,
  cluster: ClusterRecord,
  plan: ShardsPlan | undefined,
  region: string | undefined,
  log: Log,
): ShardsPlan {
  const before = weightsOf({ shards: firstShards(cluster) });
  const none = { version: 0, shards, movesPerSecond: 0, paused: false, before, at: '', by: '' };
  if (plan === undefined) return { ...none, places: places?.map(({ name }) => name) };
  // This plan predates the places. Its moves stay paused until an operator resumes them.
  if (places !== undefined && plan.places === undefined)
    return { ...plan, shards, places: places.map(({ name }) => name), paused: true };
  // The shards of places that were added after the plan come from the file, but keep their first weights.
  const added = shards
    .filter(({ place }) => place !== undefined && !plan.places!.includes(place.name))
    .map((shard) => ({ ...shard, weight: weightIn(before, shard.name) }));
  const names = [...plan.shards, ...added].map(({ name }) => name);
  const missing = names.filter((name) => !shards.some((shard) => shard.name === name));
  const extra = shards.map(({ name }) => name).filter((name) => !names.includes(name));
  if (missing.length + extra.length > 0) {
    const { version, at } = plan;
    log.warn(
      { version, at, missing, extra },
      'the shards file differs from the plan that was applied last, so this process follows the plan. ' +
        'Copy the new file here, or apply this one (holdfast shards apply)',
    );
  }
  const own = new Map(shards.map((shard) => [shard.name, shard]));
  const followed = plan.shards.map((shard) => ({
    ...nearFirst(shard, region),
    ...own.get(shard.name),
    weight: shard.weight,
  }));
  return { ...plan, places: places?.map(({ name }) => name), shards: [...followed, ...added] };
}

/** Prepares a shard that the applied plan has, but the shards file lacks. */
async function openUnlisted(shard: ShardSettings, dataFolder: string, lock: DataFolderLock): Promise<void> {
  lock.acquireFor([shard]);
  let store: ShardStore;
  try {
    store = openStore(shard, dataFolder);
  } catch (error) {
    if (!(error instanceof ConfigError)) throw error;
    throw new ConfigError(
      `shard ${shard.name} is still part of the cluster, although the shards file lacks it, and can't be used as it was applied: ` +
        `${error.message}. Put its lines back; to remove it, delete them and run holdfast shards apply`,
    );
  }
  try {
    await asUnreachable(store, deleteOldTerms(store));
  } finally {
    await store.close();
  }
}

/**
 * Deletes the terms and quota usage that an earlier process left in a local shard. This process holds the
 * folder's lock, so the earlier process has ended and there is no lease to wait for.
 */
async function deleteOldTerms(store: ShardStore): Promise<void> {
  if (store.engine.isShared) return;
  const changes = [TERM_PREFIX, USAGE_PREFIX].map((prefix) => ({ delete: prefix, upTo: prefixEnd(prefix) }));
  await store.txn({ compares: [], changes });
}

async function checkVersions(stores: readonly ShardStore[], log: Log): Promise<void> {
  for (const store of stores) {
    if (store.engine.versionWarning === undefined) continue;
    try {
      const warning = store.engine.versionWarning((await store.status()).version);
      if (warning !== undefined) log.warn({ shard: store.name }, warning);
    } catch (error) {
      log.debug({ shard: store.name, err: error }, 'could not read the version of the shard');
    }
  }
}
