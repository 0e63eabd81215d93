/** What a starting process does about older releases, before it serves or writes any lock. */
import type { Clock } from '../../platform/clock.ts';
import { UpgradeGate } from '../../platform/upgrade-gate.ts';
import { asUnreachable, readAll } from '../../storage/slots/bootstrap.ts';
import { advanceShard, type Stage } from '../../storage/slots/upgrade.ts';
import type { ShardStore } from '../../storage/store.ts';
import { checkReleases } from './upgrade-survey.ts';

/**
 * This version needs at least the formats of the previous release, which have no gate any more. So it finishes the
 * upgrade to that release if need be, for which all older processes must have stopped. Workers mark the shards that
 * don't respond now.
 * @param mayFinishAlone no other process can use the shards, and this one allows no rollback
 * @throws ClusterMismatch, ClusterUnreachable
 */
export async function startUpgrade(
  stores: readonly ShardStore[],
  clock: Clock,
  mayFinishAlone: boolean,
): Promise<UpgradeGate> {
  const stage = await checkReleases(stores, clock);
  if (stage === 'outdated') {
    await advanceResponding(stores, 'unfinished');
    // An older process may have joined just before.
    await checkReleases(stores, clock);
    await advanceResponding(stores, 'open');
  }
  return stage === 'final' || mayFinishAlone ? UpgradeGate.opened() : new UpgradeGate();
}

async function advanceResponding(stores: readonly ShardStore[], stage: Stage): Promise<void> {
  for (const { store, record } of (await readAll(stores)).found)
    if (record !== undefined) await asUnreachable(store, advanceShard(store, stage));
}
