/** `holdfast shards defrag`: lets the engine of each shard defragment it, one shard after the other. */
import { redact } from '../../platform/config/redact.ts';
import type { ShardSettings } from '../../platform/config/shards.ts';
import { isSharedShard } from '../../storage/engines.ts';
import { maintenanceOf } from '../../storage/maintenance-engines.ts';
import type { DefragResult } from '../../storage/maintenance.ts';
import { openStore } from '../../storage/open.ts';
import { causeOf } from '../../storage/outage.ts';
import { writeJson } from '../client/output.ts';
import { printable } from '../client/text.ts';
import { Exit } from '../exit.ts';
import { type Membership, readMembership } from '../../storage/slots/membership.ts';
import { chosen, type MaintenanceFlags, readTargets, unlisted } from './targets.ts';

interface ShardResult extends DefragResult {
  readonly name: string;
  readonly engine: ShardSettings['engine'];
  error?: string;
}

/** Returns the exit code. A shard that fails does not stop the others. @throws ConfigError, CommandError */
export async function defrag(flags: MaintenanceFlags): Promise<number> {
  const { shards, data } = readTargets(flags);
  const isListed = shards.some(({ name }) => name === flags.shard);
  const added = isListed ? [] : unlisted(await membershipsOf(shards, data), shards);
  const results: ShardResult[] = [];
  for (const shard of chosen([...shards, ...added], flags.shard)) {
    const { name, engine } = shard;
    const result: ShardResult = { name, engine, members: [], alarmCleared: false, warnings: [] };
    const say = (line: string): void =>
      void (flags.json || process.stdout.write(`${name}: ${printable(line)}\n`));
    results.push(result);
    try {
      await maintenanceOf(shard).defragment(shard, result, say);
    } catch (error) {
      result.error = redact(causeOf(error));
      if (!flags.json) process.stderr.write(`holdfast: shard ${name}: ${printable(result.error)}\n`);
    }
    for (const warning of result.warnings) say(warning);
  }
  if (flags.json) writeJson({ shards: results });
  return results.some(({ error }) => error !== undefined) ? Exit.unavailable : 0;
}

/**
 * Leaves out local shards, which the server may have open, and shards that don't respond: their
 * defragmentation reports why.
 */
async function membershipsOf(shards: readonly ShardSettings[], data: string): Promise<Membership[]> {
  const stores = shards.filter(isSharedShard).map((shard) => openStore(shard, data));
  const reads = await Promise.allSettled(stores.map(readMembership));
  await Promise.all(stores.map((store) => store.close()));
  return reads.flatMap((read) => (read.status === 'fulfilled' ? [read.value] : []));
}
