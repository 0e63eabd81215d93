/** Checks the etcd shards before a restore. Only `etcdutl`, on each member's machine, can load a snapshot. */
import { setTimeout as pause } from 'node:timers/promises';
import { longestFailureTimes } from '../../../platform/failure-times.ts';
import { LIMITS } from '../../../platform/limits.ts';
import { maintenanceOf } from '../../../storage/maintenance-engines.ts';
import { WAITING_KEY } from '../../../storage/slots/halt.ts';
import { describeProcess, readProcesses } from '../../../storage/slots/processes/running.ts';
import { decodeHalted, HALTED_KEY, JOURNAL_PREFIX, SLOT_PREFIX } from '../../../storage/slots/records.ts';
import { eachEntry, type ShardStore } from '../../../storage/store.ts';
import { shellLine } from '../../dev/processes.ts';
import { CommandError, Exit } from '../../exit.ts';
import type { SavedShard } from '../manifest.ts';

/** The data folder in deploy/systemd/holdfast-etcd.service. */
const ETCD_FOLDER = '/var/lib/holdfast-etcd';

/** A process of the cluster has not stopped yet. */
export class StillRunning extends CommandError {}

/**
 * Fails if an owner or gateway uses the shard, or waits for its halt to end. A snapshot brings back the keys of
 * processes that are long gone, so this waits for their leases to expire.
 * @throws StillRunning, ShardError
 */
export async function checkUnused(store: ShardStore): Promise<void> {
  const until = performance.now() + LIMITS.restoredLeasesMs;
  for (let first: number | undefined; ; await pause(LIMITS.termPollMs)) {
    const running = await readProcesses(store);
    const signs = running.map((process) => ({
      who: describeProcess(process),
      modRevision: process.modRevision,
    }));
    await eachEntry(
      store,
      WAITING_KEY,
      {},
      ({ modRevision }) => void signs.push({ who: 'a process', modRevision }),
    );
    if (signs.length === 0) return;
    const [{ who, modRevision }] = signs.sort((a, b) => b.modRevision - a.modRevision);
    first ??= modRevision;
    if (modRevision <= first && performance.now() < until + longestFailureTimes(running).extraMs) continue;
    throw new StillRunning(
      Exit.unavailable,
      `${who} is still running on shard ${store.name}: stop all Holdfast processes first`,
    );
  }
}

/**
 * Whether the shard has exactly the slots and journals of the snapshot, or had them when an earlier run of
 * the command halted it. Its revision can't tell, because expiring leases and `--bump-revision` raise it.
 * @throws CommandError, ShardError
 */
export async function hasSnapshot(store: ShardStore, path: string, shard: SavedShard): Promise<boolean> {
  const halted = await store.get(HALTED_KEY);
  if (halted !== undefined && decodeHalted(halted.value).backup === shard.sha256) return true;
  const prefixes = [SLOT_PREFIX, JOURNAL_PREFIX];
  const saved = keysOf(shard, path).filter(([key]) => prefixes.some((prefix) => key.startsWith(prefix)));
  const found = new Map<string, number>();
  for (const prefix of prefixes)
    await eachEntry(
      store,
      prefix,
      { keysOnly: true },
      ({ key, modRevision }) => void found.set(key, modRevision),
    );
  return found.size === saved.length && saved.every(([key, modRevision]) => found.get(key) === modRevision);
}

function keysOf(shard: SavedShard, path: string): [string, number][] {
  try {
    return [...maintenanceOf(shard).readCopyKeys!(path)];
  } catch (error) {
    throw new CommandError(Exit.dataError, (error as Error).message, { cause: error });
  }
}

/** The commands that load a snapshot into the members of deploy/systemd/holdfast-etcd.service. */
export function loadingSteps(shard: string, path: string, stamp: string): string {
  const peers = [1, 2, 3].map((i) => `m${i}=\${SCHEME}://\${M${i}}:2380`).join(',');
  return `As root, on all etcd members of shard ${shard}:
  systemctl stop holdfast-etcd
Then copy the snapshot to each of them, and run:
  . /etc/holdfast/etcd.env
  [ ! -e ${ETCD_FOLDER}/member ] || mv ${ETCD_FOLDER}/member ${ETCD_FOLDER}.replaced.${stamp}
  etcdutl snapshot restore ${shellLine([path])} --data-dir ${ETCD_FOLDER} --name "\${NAME}" --initial-cluster "\${MEMBERS:-${peers}}" --initial-cluster-token holdfast --initial-advertise-peer-urls "\${SCHEME}://\${ADDRESS}:2380"
  chown -R holdfast: ${ETCD_FOLDER}
  systemctl start --no-block holdfast-etcd`;
}
