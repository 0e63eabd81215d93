/** Finds the shards that a maintenance command works on, from the same sources as `holdfast serve`. */
import { environmentName, readSettings } from '../../platform/config/settings.ts';
import { defaultShards, readShardsFile, type ShardSettings } from '../../platform/config/shards.ts';
import {
  CLUSTER_KEY,
  type ClusterRecord,
  decodeClusterRecord,
  PLAN_KEY,
} from '../../storage/slots/records.ts';
import { decodePlan, firstShards, type ShardsPlan } from '../../storage/slots/shards-plan.ts';
import type { ShardStore } from '../../storage/store.ts';
import { CommandError, Exit } from '../exit.ts';

export interface MaintenanceFlags {
  readonly shards?: string;
  readonly data?: string;
  readonly config?: string;
  readonly shard?: string;
  readonly url?: string;
  readonly json?: boolean;
}

export interface Targets {
  /** The shards of the shards file, or the default ones. */
  readonly shards: readonly ShardSettings[];
  readonly data: string;
}

/** What a shard says about its cluster. */
export interface Membership {
  /** Undefined if the shard is empty. */
  readonly cluster: ClusterRecord | undefined;
  readonly plan: ShardsPlan | undefined;
}

/** @throws ConfigError, CommandError */
export function readTargets(flags: MaintenanceFlags): Targets {
  const { shards, data, config } = flags;
  const given = { shards, data, config };
  const isGiven = Object.entries(given).some(([name, value]) => value ?? process.env[environmentName(name)]);
  if (flags.url !== undefined && !isGiven) {
    throw new CommandError(
      Exit.usage,
      'this command works on the shards directly, not through --url. Pass what holdfast serve gets: ' +
        '--shards FILE for etcd, or --data FOLDER for embedded shards, on the machine that has them',
    );
  }
  const settings = readSettings(given, process.env, ['shards', 'data']);
  const file = settings.shards === undefined ? defaultShards() : readShardsFile(settings.shards);
  return { shards: file.shards, data: settings.data };
}

/** Applies `--shard`. @throws CommandError */
export function chosen(shards: readonly ShardSettings[], name: string | undefined): readonly ShardSettings[] {
  const found = shards.filter((shard) => name === undefined || shard.name === name);
  if (found.length > 0) return found;
  const names = shards.map((shard) => shard.name).join(', ');
  throw new CommandError(Exit.usage, `--shard is ${JSON.stringify(name)}; allowed: ${names}`);
}

/** Only reads. @throws ShardError */
export async function readMembership(store: Pick<ShardStore, 'get'>): Promise<Membership> {
  const [cluster, plan] = await Promise.all([store.get(CLUSTER_KEY), store.get(PLAN_KEY)]);
  return { cluster: cluster && decodeClusterRecord(cluster.value), plan: plan && decodePlan(plan.value) };
}

export function newestPlan(found: readonly Membership[]): ShardsPlan | undefined {
  return found.flatMap(({ plan }) => plan ?? []).sort((a, b) => b.version - a.version)[0];
}

/** Returns the shards that were added with `holdfast shards apply` and are not in `known`. */
export function unlisted(found: readonly Membership[], known: readonly ShardSettings[]): ShardSettings[] {
  return (newestPlan(found)?.shards ?? []).filter(({ name }) => !known.some((shard) => shard.name === name));
}

/** Returns the names of the shards that may have slots. */
export function memberNames(found: readonly Membership[]): string[] {
  const first = found.flatMap(({ cluster }) => (cluster?.born ? firstShards(cluster) : []));
  const members = newestPlan(found)?.shards ?? first.filter(({ weight }) => weight > 0);
  return [...new Set(members.map(({ name }) => name))];
}
