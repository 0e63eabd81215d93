/**
 * What a shard stores about the upgrade from the previous release (docs/internals/journal.md, "Versions").
 *
 *   open ──► closed: the previous release can't start or begin a term ──► final: new formats may be written
 *
 * Neither step is ever undone, except by a restore.
 */
import { getMany, ShardError, type ShardStore } from '../store.ts';
import { CLUSTER_FORMAT, PREVIOUS_RELEASE } from './formats.ts';
import { EMPTY } from './halt.ts';
import type { RunningProcess } from './processes/running.ts';
import { CLUSTER_KEY, type ClusterRecord, decodeClusterRecord, encodeRecord, PLAN_KEY } from './records.ts';
import { barredPlan } from './shards-plan.ts';

export const STAGES = ['open', 'closed', 'final'] as const;
export type Stage = (typeof STAGES)[number];

export function stageOf({ format, final }: ClusterRecord): Stage {
  if (format < CLUSTER_FORMAT) return 'open';
  return final ? 'final' : 'closed';
}

/** `outdated` is any release before the previous one. */
export function releaseOf({
  formats,
  version,
}: Pick<RunningProcess, 'formats' | 'version'>): 'current' | 'previous' | 'outdated' {
  if ((formats?.cluster ?? 0) >= CLUSTER_FORMAT) return 'current';
  return version.localeCompare(PREVIOUS_RELEASE, 'en', { numeric: true }) < 0 ? 'outdated' : 'previous';
}

/**
 * Does nothing if the shard has reached the stage.
 *
 * The previous release checks `format` only when it starts. One that is starting just now, or was paused until its
 * leases ended, is stopped by the barred plan, which it reads before each term. A term that it is already beginning
 * depends on the revision of the cluster record.
 * @throws ShardError
 */
export async function advanceShard(store: ShardStore, stage: Exclude<Stage, 'open'>): Promise<void> {
  for (;;) {
    const entries = await getMany(store, [CLUSTER_KEY, PLAN_KEY]);
    const [cluster, plan] = [CLUSTER_KEY, PLAN_KEY].map((name) => entries.find(({ key }) => key === name));
    if (cluster === undefined) throw new ShardError('rejected', EMPTY);
    const record = decodeClusterRecord(cluster.value);
    if (STAGES.indexOf(stageOf(record)) >= STAGES.indexOf(stage)) return;
    const next: ClusterRecord = { ...record, format: CLUSTER_FORMAT, final: stage === 'final' || undefined };
    const { succeeded } = await store.txn({
      compares: [
        { key: CLUSTER_KEY, modRevision: cluster.modRevision },
        { key: PLAN_KEY, modRevision: plan?.modRevision ?? 0 },
      ],
      changes: [
        { put: CLUSTER_KEY, value: encodeRecord(next) },
        ...(store.engine.isShared ? [{ put: PLAN_KEY, value: barredPlan(plan?.value) }] : []),
      ],
    });
    if (succeeded) return;
  }
}
