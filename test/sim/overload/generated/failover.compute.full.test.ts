/** A caller whose renewals fit within its TTL keeps all its locks, also if it sends them at once after a failover. */
import { expect, test } from 'vitest';
import { runFor } from '../../growth/calm-cluster.ts';
import { Application } from './application.ts';
import type { ApplicationKind } from './kinds.ts';
import { STEP_MS, World } from './scenario.ts';

const LOCKS = 500_000;
const TTL_MS = 20_000;
/** The holder has all its locks by then. */
const KILL_AT_MS = 6_500;
const SMALL: ApplicationKind = {
  transport: 'binary',
  holds: 'locks',
  locks: 20,
  ttlMs: 10_000,
  waiters: 0,
  jobRate: 0,
};

test('500,000 renewed locks survive the death of an owner, and so do those of a small application', async () => {
  // The survivor serves 100,000 ops/s, and the renewals need 75,000.
  const world = await World.start({ seed: 1, owners: 2, hasGateways: true, opsPerMs: 200, othersSpeedup: 1 });
  const kinds = [
    { ...SMALL, locks: LOCKS, ttlMs: TTL_MS, workRate: 100_000 },
    SMALL,
    { ...SMALL, holds: 'session', locks: 100 } as const,
  ];
  const applications = kinds.map((kind, i) => {
    const wire = world.connect({ transport: 'binary', principal: '', address: 'proxy', rate: undefined });
    return new Application(kind, `app${i}`, wire);
  });
  for (let now = 0; now <= KILL_AT_MS + TTL_MS + 1_000; now += STEP_MS) {
    if (now === KILL_AT_MS) {
      expect(applications.map(({ claims }) => claims.length)).toEqual([LOCKS, 20, 100]);
      world.cluster.kill(0);
      applications[0].renewAll();
    }
    for (const application of applications) application.step(now, STEP_MS);
    await runFor(world.cluster, STEP_MS);
  }
  const retried = ['overloaded', 'outcome_unknown', 'shard_unavailable'];
  const losses = applications.map(({ failures }) =>
    failures.filter(({ outcome }) => !retried.includes(outcome)),
  );
  expect(losses.map(({ length }) => length)).toEqual([0, 0, 0]);
});
