/** Known hard floods through gateways, at owners of unequal speed. */
import { test } from 'vitest';
import { LIMITS } from '../../../../src/platform/limits.ts';
import { expectNoHarm, FLOOD, HOLDER } from './kept.ts';
import type { Scenario } from './scenario.ts';

test.each<[string, Partial<Scenario>]>([
  [
    'a flood of light connections goes through gateways, while its slots are handed over',
    {
      ...{ seed: 29873036, owners: 2, hasGateways: true, othersSpeedup: 5 },
      applications: [{ ...HOLDER, locks: 200, jobRate: 10 }],
      flood: { ...FLOOD, op: 'mostly unknown renew', connections: 24, isOpenLoop: true },
    },
  ],
])('%s', (_, scenario) => expectNoHarm(scenario));

/** In virtual time. The slower worker needs 1.6 s for the backlog that upkeep may cause. */
const REQUEST_MS_MAX = 2_500;

test.each(['acquire, finally release', 'mostly unknown release', 'mostly unknown renew'] as const)(
  'through gateways, a flood of "%s" fills one owner, and has successes at the other',
  async (op) => {
    const scenario: Partial<Scenario> = {
      ...{ owners: 2, hasGateways: true, opsPerMs: 30, othersSpeedup: 5, access: 'open', event: 'none' },
      applications: [
        { transport: 'binary', holds: 'locks', locks: 200, ttlMs: 10_000, waiters: 0, jobRate: 10 },
      ],
      flood: { transport: 'binary', op, connections: 24, frameOps: 64, isOpenLoop: true, backsOff: false },
      // Until the first rebalance, one owner may have all slots. The first test has a flood during it.
      floodAtMs: LIMITS.rebalanceDelayMs + 1_000,
    };
    await expectNoHarm(scenario, REQUEST_MS_MAX);
  },
);

test('a wide session survives a flood of renewals at a slow owner', async () => {
  const scenario: Scenario = {
    ...{ seed: 12, owners: 2, hasGateways: true, access: 'rates', opsPerMs: 30, othersSpeedup: 5 },
    ...{ floodAtMs: 5_000, event: 'none', eventAtMs: 10_000 },
    applications: [
      { transport: 'http', holds: 'sessions', locks: 1, ttlMs: 15_000, waiters: 0, jobRate: 0 },
      { transport: 'binary', holds: 'session', locks: 2_772, ttlMs: 10_000, waiters: 3, jobRate: 0 },
    ],
    flood: {
      transport: 'http',
      op: 'renew',
      connections: 658,
      frameOps: 154,
      isOpenLoop: false,
      backsOff: false,
    },
  };
  await expectNoHarm(scenario);
});
