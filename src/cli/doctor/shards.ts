/** Lets the engine of each shared shard check its servers, and checks that the shards' data fit together. */
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import type { Settings } from '../../platform/config/settings.ts';
import type { ShardSettings } from '../../platform/config/shards.ts';
import { all, Check, type Finding } from '../../platform/finding.ts';
import { maintenanceOf } from '../../storage/maintenance-engines.ts';
import { openStore } from '../../storage/open.ts';
import { decodeHalted, HALTED_KEY, probeKey } from '../../storage/slots/records.ts';
import { memberNames, type Membership, newestPlan, readMembership } from '../../storage/slots/membership.ts';
import type { ShardStore } from '../../storage/store.ts';
import { scratchFolder } from './disk.ts';
import type { CheckedFiles } from './files.ts';
import { checkStart } from './start.ts';

interface Stored extends Membership {
  readonly store: ShardStore;
  readonly shard: ShardSettings;
  readonly halted: Uint8Array | undefined;
}

/**
 * Loads the code of the engines, and returns the function that runs the checks.
 * @param mayOpenFolders false if a local store is damaged, or in use by a server
 */
export async function loadShardChecks(
  { shards, file }: CheckedFiles,
  settings: Settings,
  mayOpenFolders: boolean,
): Promise<() => Promise<Finding[]>> {
  const { workers, data } = settings;
  const checks = await Promise.all(shards.map(async (shard) => maintenanceOf(shard).loadServerCheck?.()));
  const stored: Stored[] = [];
  const scratches: string[] = [];
  const read = async (shard: ShardSettings, store: ShardStore): Promise<void> => {
    stored.push({
      shard,
      store,
      ...(await readMembership(store)),
      halted: (await store.get(HALTED_KEY))?.value,
    });
  };
  const checkShard = async (shard: ShardSettings, i: number): Promise<Finding[]> => {
    const readData = (): Promise<void> => read(shard, openStore(shard, data));
    if (checks[i] !== undefined) return checks[i](shard, { workers, probeKey: probeKey('doctor'), readData });
    if (!mayOpenFolders) return [];
    return new Check(`${shard.engine}.data`, shard.name).run(
      'correct --data, or restore a backup',
      async () => {
        const scratch = await scratchFolder(data);
        scratches.push(scratch);
        await read(shard, maintenanceOf(shard).openToRead!(shard.name, join(data, shard.name), scratch));
        return [];
      },
    );
  };
  return async () => {
    try {
      const servers = await all(shards.map(checkShard));
      stored.sort((a, b) => shards.indexOf(a.shard) - shards.indexOf(b.shard));
      const contents = [...stored.map((one) => checkData(one, stored)), ...checkListed(stored, shards)];
      const canStart =
        mayOpenFolders &&
        stored.length === file?.shards.length &&
        !contents.some(({ status }) => status === 'fail');
      const start = canStart
        ? await checkStart(
            stored.map(({ store }) => store),
            file,
            settings,
          )
        : [];
      return [...servers, ...contents, ...start];
    } finally {
      await Promise.all(stored.map(({ store }) => store.close()));
      for (const scratch of scratches) await rm(scratch, { recursive: true, force: true });
    }
  };
}

function checkData({ shard, cluster, halted }: Stored, stored: readonly Stored[]): Finding {
  const { name, engine } = shard;
  const check = new Check(`${engine}.data`, name);
  const correct = shard.endpoints.length > 0 ? 'correct its endpoints' : 'correct --data';
  if (halted !== undefined) {
    const { reason, waitMs, emptyWaitMs } = decodeHalted(halted);
    if ((waitMs ?? emptyWaitMs) !== undefined)
      return check.warn('recovered, but not served until its lost locks have expired', 'wait');
    const command = cluster === undefined ? `apply --lost ${name}` : `restored ${name}`;
    return check.fail(
      `halted: ${reason}`,
      `bring its newest data back, or run holdfast shards ${command}; for a backup, run holdfast shards restore`,
    );
  }
  if (cluster === undefined) {
    if (!memberNames(stored).includes(name)) return check.ok('empty, ready for its first use');
    return check.fail('empty, although it belongs to the cluster', `${correct}, or restore a backup`);
  }
  if (cluster.shard !== name) return check.fail(`has the data of shard ${cluster.shard}`, correct);
  const other = stored.find((one) => one.cluster !== undefined && one.cluster.id !== cluster.id);
  if (other === undefined) return check.ok(`belongs to cluster ${cluster.id}`);
  return check.fail(`belongs to another cluster than shard ${other.shard.name}`, correct);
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
