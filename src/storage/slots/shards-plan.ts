/**
 * The shards of a running cluster, as an operator last applied them. Each shard has a copy under
 * PLAN_KEY, and the copy with the highest version is valid. Running processes follow the plan without a
 * restart, and so does a process that starts with an older shards file.
 *
 * A single transaction decides each new version. It runs on the shard whose name sorts first in the
 * previous version. So if two operators apply changes at once, one succeeds and the other gets an error.
 */
import { Buffer } from 'node:buffer';
import type { ShardSettings } from '../../platform/config/shards.ts';
import { LIMITS } from '../../platform/limits.ts';
import { getMany, ShardError, type ShardStore } from '../store.ts';
import type { WeightedShard, ShardTargets } from './target-shards.ts';
import { CLUSTER_FORMAT, FIRST_GATED_FORMAT } from './formats.ts';
import { type ClusterRecord, PLAN_KEY } from './records.ts';
import type { Candidate } from './rendezvous.ts';

export interface ShardsPlan {
  /** Increases by one with each change. 0 means that the shards have not been changed since bootstrap. */
  readonly version: number;
  readonly shards: readonly ShardSettings[];
  /** The names of the places, in order. Undefined if the cluster has no places. */
  readonly places?: readonly string[] | undefined;
  /** How many slots all processes together may move per second. */
  readonly movesPerSecond: number;
  readonly paused: boolean;
  /**
   * The weights before the last change of weights, by shard: what `undo` goes back to. In version 0:
   * the weights at bootstrap, which the shards file of a process may no longer have.
   */
  readonly before: Readonly<Record<string, number>>;
  /** The last shards that were removed, oldest first. A later shard may have the same name. */
  readonly removed?: readonly RemovedShard[] | undefined;
  /** When the plan was applied. `by` is the name of the API key that applied it. */
  readonly at: string;
  readonly by: string;
}

interface RemovedShard extends Pick<ShardSettings, 'name' | 'endpoints'> {
  /** The first version without the shard. */
  readonly version: number;
}

/** Returns `next` with a record of the shards that it removes from `before`. */
export function withRemovals(before: ShardsPlan, next: ShardsPlan): ShardsPlan {
  const gone = before.shards
    .filter(({ name }) => !hasShard(next, name))
    .map(({ name, endpoints }) => ({ name, endpoints, version: next.version }));
  if (gone.length === 0) return next;
  return { ...next, removed: [...(before.removed ?? []), ...gone].slice(-LIMITS.shardsMax) };
}

export function hasShard({ shards }: ShardsPlan, name: string): boolean {
  return shards.some((shard) => shard.name === name);
}

/** Whether a shard with this name was removed after that version of the plan. */
export function wasRemoved({ removed = [] }: ShardsPlan, name: string, afterVersion = 0): boolean {
  return removed.some((shard) => shard.name === name && shard.version > afterVersion);
}

/**
 * Whether these settings, from an outdated shards file, lead to a removed shard whose name the plan has given
 * to another.
 *
 * @param copy the copy of the plan at that address; undefined if there is none or it can't be read
 */
export function isPredecessor(shard: ShardSettings, copy: ShardsPlan | undefined, plan: ShardsPlan): boolean {
  const current = plan.shards.find(({ name }) => name === shard.name);
  const overlaps = ({ endpoints }: Pick<ShardSettings, 'endpoints'>): boolean =>
    endpoints.some((endpoint) => shard.endpoints.includes(endpoint));
  if (current === undefined || overlaps(current)) return false;
  // An embedded shard is the folder of its name.
  if (shard.engine !== current.engine || shard.endpoints.length === 0)
    return shard.engine !== current.engine && wasRemoved(plan, shard.name);
  // The last plan that a shard gets is the one that removes it.
  if (copy !== undefined) return !hasShard(copy, shard.name);
  return (plan.removed ?? []).some((old) => old.name === shard.name && overlaps(old));
}

export function encodePlan(plan: ShardsPlan): Uint8Array {
  return Buffer.from(JSON.stringify(plan));
}

/**
 * Precedes the plan in a shard that an upgrade has closed, with the cluster's format. Releases before 0.12.0 fail on
 * any bar, 0.12.0 on one with a number, and later releases on a number above their own.
 */
const BAR = /^upgraded(?: (\d+))?\n/;

function splitBar(value: Uint8Array | undefined): { bar: string; format: number; json: string } {
  const text = Buffer.from(value ?? []).toString('utf8');
  const [bar = '', format = FIRST_GATED_FORMAT] = BAR.exec(text) ?? [];
  return { bar, format: Number(format), json: text.slice(bar.length) };
}

/** Returns undefined if the key holds only the bar. @throws ShardError if the shard is closed to this version */
export function decodePlan(value: Uint8Array): ShardsPlan | undefined {
  const { format, json } = splitBar(value);
  if (format > CLUSTER_FORMAT) throw new ShardError('rejected', 'a newer release has closed the shard');
  return json === '' ? undefined : (JSON.parse(json) as ShardsPlan);
}

/** @param value the stored plan, if there is one */
export function barredPlan(format: number, value: Uint8Array | undefined): Uint8Array {
  return Buffer.from(`upgraded ${format}\n${splitBar(value).json}`);
}

/** Replaces the shard's copy if it is older than `plan`. Returns whether it did. */
export async function storePlan(store: ShardStore, plan: ShardsPlan): Promise<boolean> {
  for (;;) {
    const [copy] = await getMany(store, [PLAN_KEY]);
    const stored = copy && decodePlan(copy.value);
    if (stored !== undefined && stored.version >= plan.version) return false;
    const value = Buffer.concat([Buffer.from(splitBar(copy?.value).bar), encodePlan(plan)]);
    const { succeeded } = await store.txn({
      compares: [{ key: PLAN_KEY, modRevision: copy?.modRevision ?? 0 }],
      changes: [{ put: PLAN_KEY, value }],
    });
    if (succeeded) return true;
  }
}

/** Returns the target assignment of slots to shards under this plan. */
export function targetsOf({ version, shards, places, movesPerSecond, paused }: ShardsPlan): ShardTargets {
  const isMoving = version > 0 && !paused;
  return {
    shards: weightedShards(shards, places),
    movesPerSecond: isMoving ? movesPerSecond : 0,
  };
}

/** Returns the shard settings that determine where slots should be. Slots stay in their place. */
export function weightedShards(
  shards: readonly ShardSettings[],
  places: readonly string[] = [],
): WeightedShard[] {
  return shards.map(({ name, weight, place }) => {
    return { name, weight, ...(place !== undefined && { place: places.indexOf(place.name) }) };
  });
}

/** The name of the shard whose copy decides about the next version. */
export function decidingShard({ shards }: Pick<ShardsPlan, 'shards'>): string {
  return shards.map(({ name }) => name).sort()[0];
}

export function weightsOf({ shards }: { readonly shards: readonly Candidate[] }): Record<string, number> {
  return Object.fromEntries(shards.map(({ name, weight }) => [name, weight]));
}

/** The weights that determine where the slots are, or are moving to. */
export function weightsInEffect(plan: ShardsPlan): Readonly<Record<string, number>> {
  return plan.version === 0 ? plan.before : weightsOf(plan);
}

/** A shard that is absent counts as one with weight 0. */
export function areSameWeights(
  a: Readonly<Record<string, number>>,
  b: Readonly<Record<string, number>>,
): boolean {
  return Object.keys({ ...a, ...b }).every((name) => weightIn(a, name) === weightIn(b, name));
}

export function weightIn(weights: Readonly<Record<string, number>>, shard: string): number {
  return Object.hasOwn(weights, shard) ? weights[shard] : 0;
}

/** The shards over which the slots of all places were spread at bootstrap. */
export function firstShards({ birth, places }: ClusterRecord): ClusterRecord['birth'] {
  return places?.flatMap((place) => place.birth) ?? birth;
}
