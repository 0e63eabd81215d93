/** Lets the engine of each shared shard check its servers, and checks that the shards' data fit together. */
import type { Settings } from '../../platform/config/settings.ts';
import type { ShardSettings } from '../../platform/config/shards.ts';
import { all, Check, type Finding } from '../../platform/finding.ts';
import { maintenanceOf } from '../../storage/maintenance/engines.ts';
import { openStore } from '../../storage/open.ts';
import { decodeHalted, HALTED_KEY, probeKey } from '../../storage/slots/records.ts';
import { memberNames, type Membership, newestPlan, readMembership } from '../../storage/slots/membership.ts';

interface Stored extends Membership {
  readonly shard: ShardSettings;
  readonly halted: Uint8Array | undefined;
}

/** Loads the code of the engines, and returns the function that runs the checks. */
export async function loadShardChecks(
  shards: readonly ShardSettings[],
  { workers, data }: Settings,
): Promise<() => Promise<Finding[]>> {
  const checks = await Promise.all(shards.map(async (shard) => maintenanceOf(shard).loadServerCheck?.()));
  return async () => {
    const stored: Stored[] = [];
    const read = async (shard: ShardSettings): Promise<void> => {
      const store = openStore(shard, data);
      stored.push({ shard, ...(await readMembership(store)), halted: (await store.get(HALTED_KEY))?.value });
    };
    const findings = await all(
      shards.flatMap(
        (shard, i) =>
          checks[i]?.(shard, { workers, probeKey: probeKey('doctor'), readData: () => read(shard) }) ?? [],
      ),
    );
    stored.sort((a, b) => shards.indexOf(a.shard) - shards.indexOf(b.shard));
    return [...findings, ...stored.map((one) => checkData(one, stored)), ...checkListed(stored, shards)];
  };
}

function checkData({ shard, cluster, halted }: Stored, stored: readonly Stored[]): Finding {
  const { name, engine } = shard;
  const check = new Check(`${engine}.data`, name);
  if (halted !== undefined) {
    const { reason, waitMs, emptyWaitMs } = decodeHalted(halted);
    if ((waitMs ?? emptyWaitMs) !== undefined)
      return check.warn('recovered, but not served until its lost locks have expired', 'wait');
    const command = cluster === undefined ? `apply --lost ${name}` : `restored ${name}`;
    return check.fail(
      `halted: ${reason}`,
      `start ${engine} on its newest data, or run holdfast shards ${command}`,
    );
  }
  if (cluster === undefined) {
    if (!memberNames(stored).includes(name)) return check.ok('empty, ready for its first use');
    return check.fail(
      'empty, although it belongs to the cluster',
      'correct its endpoints, or restore a backup',
    );
  }
  if (cluster.shard !== name)
    return check.fail(`has the data of shard ${cluster.shard}`, 'correct its endpoints');
  const other = stored.find((one) => one.cluster !== undefined && one.cluster.id !== cluster.id);
  if (other === undefined) return check.ok(`belongs to cluster ${cluster.id}`);
  return check.fail(`belongs to another cluster than shard ${other.shard.name}`, 'correct the endpoints');
}

function checkListed(stored: readonly Stored[], shards: readonly ShardSettings[]): Finding[] {
  const missing = memberNames(stored).filter((name) => !shards.some((shard) => shard.name === name));
  // The server follows an applied plan, and does not start without one.
  const status = newestPlan(stored) === undefined ? 'fail' : 'warn';
  return missing.map((name) =>
    new Check(`${stored[0].shard.engine}.data`, name)[status](
      'belongs to the cluster, but has no usable entry in the shards file',
      'use the shards file that was applied last',
    ),
  );
}
