/**
 * Runs the code with which `holdfast serve` starts on its data, as a dry run:
 *
 *   join the cluster ─► open the audit log ─► look for older copies ─► load the slots ─► link to the peers
 */
import { statSync } from 'node:fs';
import { AuditLog } from '../../audit/log/log.ts';
import { joinCluster } from '../../cluster/admin/open-shards.ts';
import { loadSlots, readSlotRecords } from '../../worker/ownership/takeover/stored-slots.ts';
import { systemClock } from '../../platform/clock.ts';
import type { Settings } from '../../platform/config/settings.ts';
import type { ShardsFile } from '../../platform/config/shards.ts';
import { Check, type Finding } from '../../platform/finding.ts';
import { SILENT_LOG } from '../../platform/log.ts';
import { dataFileOf } from '../../storage/embedded/data-file.ts';
import { engineOf } from '../../storage/engines.ts';
import { PositionFiles } from '../../storage/position-files.ts';
import { ClusterUnreachable } from '../../storage/slots/bootstrap.ts';
import { isServedIn, slotsInUse } from '../../storage/slots/places.ts';
import {
  type ClusterRecord,
  HALTED_KEY,
  MOVED_PREFIX,
  SLOT_PREFIX,
  TERM_PREFIX,
} from '../../storage/slots/records.ts';
import { eachEntry, prefixEnd, type ShardStore } from '../../storage/store.ts';
import { OlderCopyDetector } from '../../worker/shard/view/older-copy.ts';
import { ShardPositions } from '../../worker/shard/shard-positions.ts';
import { describeDamaged, type OnDamaged } from '../../worker/ownership/takeover/starting-points.ts';
import { DryRunStore } from './dry-run-store.ts';
import { checkPeers } from './peers.ts';
import { checkUpgrade } from './upgrade.ts';

/** The check may wait for the leases of a process with the longest failure timeout. */
const UPGRADE_CHECK_MS = 120_000;
const SEE_RECOVERY = 'see the message, and docs/operating/recovery.md';

/** @param real the stores of all shards in the file, in its order */
export async function checkStart(
  real: readonly ShardStore[],
  file: ShardsFile,
  settings: Settings,
): Promise<Finding[]> {
  const check = new Check('start.cluster');
  const stores = real.map((store) => new DryRunStore(store));
  let record: ClusterRecord;
  try {
    // Other checks report what a start would warn of.
    const { cluster, plan } = await joinCluster(stores, file, settings, SILENT_LOG);
    record = cluster;
    for (const shard of plan.shards) engineOf(shard).checkSettings?.(shard);
    await checkAuditLog(settings.audit, cluster.id);
    const isListed = plan.shards.every(({ name }) => stores.some((store) => store.name === name));
    if (isListed && file.places === undefined) await checkSlotRecords(stores, slotsInUse(cluster));
  } catch (error) {
    const causes = error instanceof ClusterUnreachable ? [...error.failures.values()] : [error];
    return causes.map((cause) => check.failed(cause, SEE_RECOVERY));
  }
  const served = stores.filter((_, i) => isServedIn(file.shards[i], settings.region));
  const positions = new ShardPositions(served, new PositionFiles(settings.data), systemClock, () => 'new');
  const findings = [check.ok('the settings fit the data')];
  for (const store of served) findings.push(...(await checkTakeover(store, positions)));
  findings.push(
    ...(await new Check('cluster.upgrade').run(
      'check the shards',
      () => checkUpgrade(stores, settings),
      UPGRADE_CHECK_MS,
    )),
  );
  const shared = real.filter(({ engine }) => engine.isShared);
  if (shared.length === 0) return findings;
  const links = await new Check('cluster.link').run('check the network', () =>
    checkPeers(shared, record, settings),
  );
  return [...findings, ...links];
}

async function checkAuditLog(folder: string | undefined, cluster: string): Promise<void> {
  if (folder === undefined || !statSync(dataFileOf(folder), { throwIfNoEntry: false })?.size) return;
  await AuditLog.check(folder, cluster);
}

async function checkSlotRecords(stores: readonly ShardStore[], expected: number): Promise<void> {
  const slots = new Set<number>();
  // A slot that moves can escape one pass.
  for (let pass = 0; pass < 2 && slots.size < expected; pass++) {
    for (const store of stores) {
      if (await isHalted(store)) return;
      for (const prefix of [SLOT_PREFIX, MOVED_PREFIX])
        await eachEntry(
          store,
          prefix,
          { keysOnly: true },
          ({ key }) => void slots.add(Number(key.slice(prefix.length))),
        );
    }
  }
  if (slots.size < expected) throw new Error(`${expected - slots.size} of ${expected} slots are in no shard`);
}

async function checkTakeover(store: ShardStore, positions: ShardPositions): Promise<Finding[]> {
  const check = new Check('start.shard', store.name);
  try {
    // The check of the shard's data has reported it.
    if (await isHalted(store)) return [];
    const view = { records: new Map(), moved: new Map(), forget() {} };
    await new OlderCopyDetector(store, view, systemClock, positions).checkBeforeTerm();
    // Owners delete journals while they are being read.
    const terms = await store.range(TERM_PREFIX, prefixEnd(TERM_PREFIX), { limit: 1 });
    if (terms.entries.length > 0) return [check.ok('not an older copy, and in use')];
    const damaged = new Set<string>();
    const onDamaged: OnDamaged = (key, error) => damaged.add(describeDamaged(key, error));
    for await (const { slot } of loadSlots(store, await readSlotRecords(store), systemClock, onDamaged))
      slot.dispose();
    const warnings = [...damaged].map((message) => check.warn(message, "check the shard's disk"));
    return [check.ok('not an older copy, and its locks can be loaded'), ...warnings];
  } catch (error) {
    return [check.fail(`would not be served: ${(error as Error).message}`, SEE_RECOVERY)];
  }
}

async function isHalted(store: ShardStore): Promise<boolean> {
  return (await store.get(HALTED_KEY)) !== undefined;
}
