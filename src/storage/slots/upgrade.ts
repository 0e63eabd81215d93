/**
 * What a shard stores about upgrades (docs/internals/journal.md, "Versions"). A release first closes a shard to its
 * predecessor, by raising `format`. When none of the predecessor's processes is left, it raises `finalFormat`.
 *
 *   stage        the oldest release that starts   may write
 *   outdated     one before the previous          this version: nothing
 *   unfinished   the previous                     this version: nothing
 *   open         the previous                     the formats of the previous release
 *   closed       this one                         the formats of the previous release
 *   final        this one                         all formats
 *
 * No step is ever undone, except by a restore.
 */
import { getMany, ShardError, type ShardStore } from '../store.ts';
import { CLUSTER_FORMAT, FIRST_GATED_FORMAT, PREVIOUS_FORMAT } from './formats.ts';
import { EMPTY } from './halt.ts';
import type { RunningProcess } from './processes/running.ts';
import { CLUSTER_KEY, type ClusterRecord, decodeClusterRecord, encodeRecord, PLAN_KEY } from './records.ts';
import { barredPlan } from './shards-plan.ts';

/** The numbers that each stage needs, in the order of the stages. */
const STAGES = {
  outdated: { format: 0, finalFormat: 0 },
  unfinished: { format: PREVIOUS_FORMAT, finalFormat: 0 },
  open: { format: PREVIOUS_FORMAT, finalFormat: PREVIOUS_FORMAT },
  closed: { format: CLUSTER_FORMAT, finalFormat: PREVIOUS_FORMAT },
  final: { format: CLUSTER_FORMAT, finalFormat: CLUSTER_FORMAT },
} as const;
export type Stage = keyof typeof STAGES;

function finalFormatOf({ final, finalFormat }: ClusterRecord): number {
  return finalFormat ?? (final ? FIRST_GATED_FORMAT : 0);
}

export function hasReached(record: ClusterRecord, stage: Stage): boolean {
  return record.format >= STAGES[stage].format && finalFormatOf(record) >= STAGES[stage].finalFormat;
}

export function stageOf(record: ClusterRecord): Stage {
  return (Object.keys(STAGES) as Stage[]).findLast((stage) => hasReached(record, stage))!;
}

/** Returns the record at this stage, or at its own if that is later. */
export function atStage(record: ClusterRecord, stage: Stage): ClusterRecord {
  const format = Math.max(record.format, STAGES[stage].format);
  const finalFormat = Math.max(finalFormatOf(record), STAGES[stage].finalFormat);
  return { ...record, format, ...(finalFormat > 0 && { finalFormat }) };
}

/** `outdated` is any release before the previous one. */
export function releaseOf({ formats }: Pick<RunningProcess, 'formats'>): 'current' | 'previous' | 'outdated' {
  const format = formats?.cluster ?? 0;
  if (format >= CLUSTER_FORMAT) return 'current';
  return format === PREVIOUS_FORMAT ? 'previous' : 'outdated';
}

/**
 * Does nothing if the shard has reached the stage.
 *
 * An older release checks `format` only when it starts. One that is starting just now, or was paused until its
 * leases ended, is stopped by the barred plan, which it reads before each term. A term that it is already beginning
 * depends on the revision of the cluster record.
 * @throws ShardError
 */
export async function advanceShard(store: ShardStore, stage: Stage): Promise<void> {
  for (;;) {
    const entries = await getMany(store, [CLUSTER_KEY, PLAN_KEY]);
    const [cluster, plan] = [CLUSTER_KEY, PLAN_KEY].map((name) => entries.find(({ key }) => key === name));
    if (cluster === undefined) throw new ShardError('rejected', EMPTY);
    const record = decodeClusterRecord(cluster.value);
    if (hasReached(record, stage)) return;
    const next = atStage(record, stage);
    const { succeeded } = await store.txn({
      compares: [
        { key: CLUSTER_KEY, modRevision: cluster.modRevision },
        { key: PLAN_KEY, modRevision: plan?.modRevision ?? 0 },
      ],
      changes: [
        { put: CLUSTER_KEY, value: encodeRecord(next) },
        ...(store.engine.isShared ? [{ put: PLAN_KEY, value: barredPlan(next.format, plan?.value) }] : []),
      ],
    });
    if (succeeded) return;
  }
}
