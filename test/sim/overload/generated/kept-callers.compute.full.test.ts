/** Known hard floods at one owner, by what their callers send. */
import { test } from 'vitest';
import { expectNoHarm, FLOOD, HOLDER, SMALL } from './kept.ts';
import type { Scenario } from './scenario.ts';

test.each<[string, Partial<Scenario>]>([
  [
    'many locks are renewed beside many small connections',
    { opsPerMs: 150, applications: [HOLDER, { ...HOLDER, ttlMs: 5_000 }] },
  ],
  [
    'each of many connections begins with releases of unknown locks',
    { flood: { ...FLOOD, op: 'unknown release', connections: 2_000, frameOps: 256 } },
  ],
  [
    'a flood renews many different locks on a few sockets',
    {
      applications: SMALL,
      flood: { ...FLOOD, op: 'renew many', connections: 4, frameOps: 1_000, isOpenLoop: true },
      sharesAddress: true,
    },
  ],
  [
    'keep-alives come in HTTP batches',
    {
      applications: SMALL,
      flood: { ...FLOOD, transport: 'http', op: 'session.keepalive', connections: 50, frameOps: 1_000 },
    },
  ],
  [
    'a client sends all acquires of its new sessions at once',
    {
      applications: SMALL,
      flood: { ...FLOOD, op: 'new sessions of 2,000 locks', connections: 4, frameOps: 256, isOpenLoop: true },
    },
  ],
])('%s', (_, scenario) => expectNoHarm(scenario));

test.each(['unknown release', 'mostly unknown renew'] as const)(
  'behind one proxy and without keys, 2,000 connections flood with "%s" beside a holder that is heavier than each',
  async (op) => {
    const scenario: Scenario = {
      ...{ seed: 1, owners: 1, hasGateways: false, access: 'open', opsPerMs: 30, othersSpeedup: 1 },
      ...{ floodAtMs: 5_000, event: 'none', eventAtMs: 0, sharesAddress: true },
      applications: [
        { transport: 'binary', holds: 'locks', locks: 10_000, ttlMs: 10_000, waiters: 0, jobRate: 0 },
        { transport: 'json', holds: 'session', locks: 100, ttlMs: 10_000, waiters: 0, jobRate: 10 },
      ],
      flood: { transport: 'binary', op, connections: 2_000, frameOps: 64, isOpenLoop: true, backsOff: false },
    };
    await expectNoHarm(scenario);
  },
);
