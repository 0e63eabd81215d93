/** Finds the shards that a maintenance command works on, from the same sources as `holdfast serve`. */
import { environmentName, readSettings } from '../../platform/config/settings.ts';
import { readShardsFile, type ShardSettings } from '../../platform/config/shards.ts';
import { defaultShardsIn } from '../../storage/default-shards.ts';
import { type Membership, newestPlan } from '../../storage/slots/membership.ts';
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
  readonly clusterId: string | undefined;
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
  const settings = readSettings(given, process.env, ['shards', 'data', 'cluster-id']);
  const file =
    settings.shards === undefined ? defaultShardsIn(settings.data) : readShardsFile(settings.shards);
  return { shards: file.shards, data: settings.data, clusterId: settings.clusterId };
}

/** Applies `--shard`. @throws CommandError */
export function chosen<Shard extends { readonly name: string }>(
  shards: readonly Shard[],
  name: string | undefined,
): Shard[] {
  const found = shards.filter((shard) => name === undefined || shard.name === name);
  if (found.length > 0) return found;
  const names = shards.map((shard) => shard.name).join(', ');
  throw new CommandError(Exit.usage, `--shard is ${JSON.stringify(name)}; allowed: ${names}`);
}

/** Returns the shards that were added with `holdfast shards apply` and are not in `known`. */
export function unlisted(found: readonly Membership[], known: readonly ShardSettings[]): ShardSettings[] {
  return (newestPlan(found)?.shards ?? []).filter(({ name }) => !known.some((shard) => shard.name === name));
}
