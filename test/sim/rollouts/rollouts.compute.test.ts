/**
 * Planned stops cost no lock. Each seed draws starts and stops that overlap, and handovers that outlast the request
 * timeout. HOLDFAST_SIM_SEEDS sets the number of runs.
 */
import { env } from 'node:process';
import { expect, it } from 'vitest';
import { LIMITS } from '../../../src/platform/limits.ts';
import { decodeSlotRecord, SLOT_PREFIX, type SlotRecord } from '../../../src/storage/slots/records.ts';
import { TEST_SEED } from '../../../harness/seed.ts';
import { setLimits } from '../../worker/rig.ts';
import { CALM_CLIENTS, Cluster } from '../cluster.ts';
import { runFor, writersOf } from '../growth/calm-cluster.ts';
import { CALM } from '../world/model-connection.ts';
import { CALM_PEERS } from '../world/peer-network.ts';
import { Random } from '../../../harness/random.ts';
import { Scheduler } from '../world/scheduler.ts';
import { Holders } from './holders.ts';

const SEEDS = Array.from({ length: Number(env.HOLDFAST_SIM_SEEDS ?? 3) }, (_, i) => TEST_SEED + i);
const SLOTS = 512;
const STEPS = 6;
const BUSY_MS = 100;
const PLAIN_LOCKS = 40;
const SESSION_LOCKS = [3, 3 * LIMITS.narrowSessionSlotsMax];

class Rollout {
  readonly cluster: Cluster;
  /** The machines that have got no signal. */
  readonly running: number[];
  private started: number;

  constructor(random: Random, owners: number, shape: { shards: number; workers: number }) {
    this.cluster = new Cluster(new Scheduler(random.fork('scheduler')), random, {
      ...shape,
      features: random.chance(0.7) ? ['standby'] : [],
      machines: owners + STEPS,
      machinesAtFirst: owners,
      slots: SLOTS,
      requestTimeoutMs: 4_000,
      storeFaults: { ...CALM, delayMs: random.between(5, 15) },
      clientNetwork: CALM_CLIENTS,
      peerFaults: CALM_PEERS,
      slowHop: 0,
      honestClocks: true,
      places: undefined,
    });
    this.delayPeersWhileSlotsMove(random.pick([0.3, 20, 40]));
    this.running = Array.from({ length: owners }, (_, machine) => machine);
    this.started = owners;
  }

  /** Handovers keep the owners busy. At other times, such delays would rightly be taken for a failing link. */
  private delayPeersWhileSlotsMove(delayMs: number): void {
    const { network, scheduler, stores } = this.cluster;
    const since = scheduler.now - BUSY_MS;
    const areMoving = stores.some(({ log }) =>
      log
        .slice(log.findLastIndex(({ at }) => at < since) + 1)
        .some(({ changes }) => changes.some(({ key }) => key.startsWith(SLOT_PREFIX))),
    );
    network.faults = areMoving ? { ...CALM_PEERS, delayMs } : CALM_PEERS;
    scheduler.after(BUSY_MS, 'the delay of peers changes', () => this.delayPeersWhileSlotsMove(delayMs));
  }

  get pending() {
    return this.cluster.machines[this.running[0]]!.front.core.cluster.pending.report();
  }

  async begin(): Promise<void> {
    await this.cluster.begin();
    await this.settle();
  }

  async start(): Promise<void> {
    this.running.push(this.started);
    this.cluster.start(this.started++);
    await runFor(this.cluster, 1_000);
  }

  /** As in src/main.ts, the handover begins when the clients have been sent away. */
  stop(machine: number): void {
    const { cluster } = this;
    this.running.splice(this.running.indexOf(machine), 1);
    cluster.machines[machine]!.front.core.announceStop();
    const dismissalMs = cluster.random.between(LIMITS.balancerCheckMs, LIMITS.dismissMsMax);
    cluster.scheduler.after(dismissalMs, 'the clients have left', () => cluster.stop(machine, () => {}));
  }

  async settle(): Promise<void> {
    const { cluster } = this;
    const deadline = cluster.scheduler.now + LIMITS.stopTimeoutMsDefault;
    do {
      await runFor(cluster, 2_000);
      expect(cluster.scheduler.now).toBeLessThan(deadline);
    } while (
      cluster.processes.length > this.running.length ||
      this.pending.handovers + this.pending.takeovers > 0
    );
  }

  /** One entry for each change of a slot's owner, by whether the old owner had a part in it. */
  movesSince(since: number): { handedOver: number[]; takenOver: number[] } {
    const moves = { handedOver: [] as number[], takenOver: [] as number[] };
    const last = new Map<number, SlotRecord>();
    for (const { at, changes } of this.cluster.stores.flatMap(({ log }) => log))
      for (const { key, value } of changes) {
        if (!key.startsWith(SLOT_PREFIX) || !value) continue;
        const slot = Number(key.slice(SLOT_PREFIX.length));
        const [before, after] = [last.get(slot), decodeSlotRecord(value)];
        last.set(slot, after);
        if (at <= since || after.owner === null || after.owner === before?.owner) continue;
        (after.owner === before?.next ? moves.handedOver : moves.takenOver).push(slot);
      }
    return moves;
  }
}

it.each(SEEDS)('overlapping starts and stops cost no lock, with seed %d', async (seed) => {
  const random = new Random(seed);
  const shape = { shards: random.pick([1, 2]), workers: random.pick([1, 1, 2]) };
  const rollout = new Rollout(random, random.pick([2, 3, 4]), shape);
  const { cluster, running } = rollout;
  await rollout.begin();
  const holders = new Holders(cluster);
  for (let i = 0; i < PLAIN_LOCKS; i++) holders.holdLock(`plain/${i}`);
  for (const locks of SESSION_LOCKS) holders.holdSession(`session-${random.hex(12)}`, locks);
  await runFor(cluster, 5_000);
  setLimits({ handoversStoppingMax: 1, handoversOpenMax: random.pick([2, 32]) });

  const since = cluster.scheduler.now;
  for (let step = 0; step < STEPS; step++) {
    if (running.length === 1 || (running.length < 5 && random.chance(0.4))) await rollout.start();
    else rollout.stop(random.pick(running));
    await runFor(cluster, random.pick([0, 500, 5_000]) * random.next());
  }
  await rollout.settle();
  const settledAt = cluster.scheduler.now;
  await runFor(cluster, 2 * LIMITS.rebalanceDelayMs);

  expect([...holders.harm, ...holders.overdue]).toEqual([]);
  expect(holders.granted).toBe(SESSION_LOCKS.reduce((sum, locks) => sum + locks, PLAIN_LOCKS));
  expect(holders.slowestMs).toBeLessThan(1_500);
  expect(rollout.movesSince(since).takenOver).toEqual([]);
  // The last claim may follow the report.
  expect(rollout.movesSince(settledAt + 500).handedOver).toEqual([]);
});

it('moves each slot only once when two of four owners stop together', async () => {
  const rollout = new Rollout(new Random(TEST_SEED), 4, { shards: 1, workers: 1 });
  await rollout.begin();
  await runFor(rollout.cluster, 500);
  const since = rollout.cluster.scheduler.now;
  const leaving = writersOf(rollout.cluster).flatMap(({ machine, slots }) => (machine < 2 ? [...slots] : []));
  for (const machine of [0, 1]) rollout.stop(machine);
  await rollout.settle();
  expect(rollout.movesSince(since).handedOver.sort()).toEqual(leaving.sort());
});

it('reports the handovers to a newcomer before they begin', async () => {
  const rollout = new Rollout(new Random(TEST_SEED), 2, { shards: 3, workers: 2 });
  await rollout.begin();
  await rollout.start();
  await runFor(rollout.cluster, 500);
  const [since, { handovers }] = [rollout.cluster.scheduler.now, rollout.pending];
  await runFor(rollout.cluster, 3 * LIMITS.rebalanceDelayMs);
  expect(handovers).toBeGreaterThan(0);
  expect(rollout.movesSince(since).handedOver).toHaveLength(handovers);
});
