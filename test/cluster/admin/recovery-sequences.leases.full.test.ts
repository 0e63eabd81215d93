/**
 * Random sequences of backups, repairs, rebalances, losses and restores under constant traffic. Each lock
 * must have one holder and rising fencing tokens throughout. HOLDFAST_RECOVERY_SEEDS sets the number of runs.
 */
import { expect, it } from 'vitest';
import { declareLost } from '../../../src/cluster/admin/lost-shard.ts';
import { acceptCluster } from '../../../src/cluster/admin/restored-cluster.ts';
import { acceptRestored } from '../../../src/cluster/admin/restored-shard.ts';
import { untilFreeMs } from '../../../src/storage/slots/longest-ttl.ts';
import { openCluster } from '../../../src/storage/slots/bootstrap.ts';
import { haltRestored, haltShard } from '../../../src/storage/slots/halt.ts';
import { slotKey } from '../../../src/storage/slots/records.ts';
import { RecoveryRig, SHARDS, SLOTS, TTL_MS } from './recovery-rig.ts';

const SEEDS = Number(process.env['HOLDFAST_RECOVERY_SEEDS'] ?? 16);
const STEPS = 14;

/** For each store, the function that brings its copy back. */
type Backup = (() => void)[];

async function traffic(rig: RecoveryRig): Promise<void> {
  await rig.run(rig.random.between(0, 2 * TTL_MS));
}

/** The next step begins while slots are moving. */
async function rebalance(rig: RecoveryRig): Promise<void> {
  const shards = SHARDS.map((shard) => ({ ...shard, weight: rig.random.pick([1, 10, 100]) }));
  rig.setShardTargets({ shards, movesPerSecond: rig.random.pick([1, 5, 50]) });
  await rig.run(rig.random.between(0, 300));
}

async function backup(rig: RecoveryRig, backups: Backup[]): Promise<void> {
  const copies: Backup = [];
  for (const store of rig.stores) {
    copies.push(store.snapshot());
    await (rig.random.chance(0.3) ? rebalance(rig) : rig.run(rig.random.between(0, 300)));
  }
  backups.push(copies);
}

/** One shard loses its last commits, as after `--force-new-cluster`, and is accepted with `shards restored`. */
async function repair(rig: RecoveryRig): Promise<void> {
  const i = rig.random.below(SHARDS.length);
  const goBack = rig.stores[i].snapshot();
  await traffic(rig);
  rig.kill();
  await rig.run(100);
  goBack();
  const { clock, connections } = rig.connect();
  await rig.finish(haltShard(connections[i], 'repaired'));
  rig.start();
  const options = { waitMs: untilFreeMs(TTL_MS), id: rig.random.hex(8), clock };
  await rig.finish(acceptRestored(connections[i], connections.toSpliced(i, 1), options));
  await rig.untilAllGranted();
}

async function loss(rig: RecoveryRig): Promise<void> {
  const i = rig.random.below(SHARDS.length);
  rig.stores[i].down = true;
  rig.stores[i].lose();
  rig.stores[i].down = false;
  const { clock, connections } = rig.connect();
  const options = { longestTtlMs: TTL_MS, id: rig.random.hex(8), clock };
  await rig.finish(declareLost(connections[i], undefined, connections.toSpliced(i, 1), options));
  await rig.untilAllGranted();
}

/** The command sees nothing but the stores, and may be interrupted several times. */
async function restore(rig: RecoveryRig, backups: Backup[]): Promise<void> {
  const { random } = rig;
  rig.kill();
  await rig.run(100);
  const copies = random.pick(backups);
  for (const goBack of random.chance(0.3) ? [random.pick(copies)] : copies) goBack();
  if (random.chance(0.5)) rig.positions.clear();
  for (let interruptions = random.below(3); interruptions >= 0; interruptions--) {
    const { domain, clock, connections } = rig.connect();
    const shards = connections.map((store, i) => ({ shard: SHARDS[i], store, backup: undefined }));
    const accepted = acceptCluster(shards, TTL_MS, { id: random.hex(8), clock });
    await (interruptions === 0 ? rig.finish(accepted) : rig.run(random.between(0, 100)));
    domain.kill();
    await rig.run(100);
  }
  rig.start();
  await rig.untilAllGranted();
}

/** All shards go back, and are accepted one by one with `shards restored`. */
async function restoreByHand(rig: RecoveryRig, backups: Backup[]): Promise<void> {
  rig.kill();
  await rig.run(100);
  for (const goBack of rig.random.pick(backups)) goBack();
  const { clock, connections } = rig.connect();
  for (const store of connections) await rig.finish(haltRestored(store));
  rig.start();
  for (const [i, store] of connections.entries()) {
    const options = { waitMs: untilFreeMs(TTL_MS), id: rig.random.hex(8), clock };
    await rig.finish(acceptRestored(store, connections.toSpliced(i, 1), options));
    await traffic(rig);
  }
  await rig.untilAllGranted();
}

it.each(Array.from({ length: SEEDS }, (_, i) => i + 1))(
  'one holder and rising tokens, seed %i',
  async (seed) => {
    const rig = new RecoveryRig(seed);
    const file = { slots: SLOTS, shards: SHARDS };
    await rig.finish(openCluster(rig.connect().connections, file, (bytes) => rig.random.hex(bytes)));
    rig.start();
    await rig.untilAllGranted();
    const backups: Backup[] = [];
    const choices = [traffic, rebalance, rebalance, backup, repair, loss, restore, restoreByHand];
    const done: string[] = [];
    for (const step of [backup, ...Array.from({ length: STEPS }, () => rig.random.pick(choices)), restore]) {
      done.push(step.name);
      await step(rig, backups);
      for (let slot = 0; slot < SLOTS; slot++)
        if (rig.stores.filter((store) => store.get(slotKey(slot))).length > 1)
          rig.violations.push(`slot ${slot} is in two shards`);
      expect([...rig.violations, ...rig.scheduler.crashes], done.join(', ')).toEqual([]);
    }
    rig.kill();
  },
);
