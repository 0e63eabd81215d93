/** Known hard floods during which an owner stops. */
import { test } from 'vitest';
import { expectNoHarm } from './kept.ts';
import type { Scenario } from './scenario.ts';

test.each<[string, Partial<Scenario>]>([
  [
    'a flood of unknown releases begins beside a bulk job, and an owner stops',
    {
      ...{ seed: 789261730, owners: 3, hasGateways: false, access: 'open', opsPerMs: 30, othersSpeedup: 1 },
      ...{ floodAtMs: 5_000, event: 'stop', eventAtMs: 8_200, leak: 'http' },
      applications: [
        { transport: 'json', holds: 'session', locks: 1, ttlMs: 10_000, waiters: 0, jobRate: 5_000 },
        { transport: 'binary', holds: 'locks', locks: 20_000, ttlMs: 10_000, waiters: 0, jobRate: 0 },
      ],
      flood: {
        transport: 'http',
        op: 'unknown release',
        connections: 2_000,
        frameOps: 129,
        isOpenLoop: false,
        backsOff: false,
      },
    },
  ],
  [
    'a stop finds a queue',
    {
      ...{ seed: 319917971, owners: 3, hasGateways: false, access: 'open', opsPerMs: 50, othersSpeedup: 5 },
      ...{ floodAtMs: 5_000, event: 'stop', eventAtMs: 9_200, leak: 'binary' },
      applications: [
        { transport: 'binary', holds: 'permits', locks: 1, ttlMs: 10_000, waiters: 3, jobRate: 5_000 },
        { transport: 'binary', holds: 'locks', locks: 1, ttlMs: 10_000, waiters: 3, jobRate: 5_000 },
      ],
      flood: {
        transport: 'binary',
        op: 'permit',
        connections: 581,
        frameOps: 256,
        isOpenLoop: false,
        backsOff: false,
      },
    },
  ],
  [
    'a bulk job and a flood begin at the start, and an owner stops',
    {
      ...{ seed: 100625555, owners: 3, hasGateways: true, access: 'open', opsPerMs: 30, othersSpeedup: 1 },
      ...{ floodAtMs: 0, event: 'stop', eventAtMs: 1_200 },
      applications: [
        { transport: 'binary', holds: 'locks', locks: 20_000, ttlMs: 10_000, waiters: 3, jobRate: 0 },
        { transport: 'binary', holds: 'permits', locks: 42, ttlMs: 10_000, waiters: 0, jobRate: 10 },
      ],
      flood: {
        transport: 'binary',
        op: 'new sessions of 4 locks',
        connections: 16,
        frameOps: 106,
        isOpenLoop: true,
        backsOff: false,
      },
    },
  ],
])('%s', (_, scenario) => expectNoHarm(scenario));

test('a stop closes a JSON socket whose releases are still open', async () => {
  const holder = { holds: 'locks', ttlMs: 10_000, waiters: 0 } as const;
  const scenario: Scenario = {
    ...{ seed: 1, owners: 3, hasGateways: false, access: 'open', opsPerMs: 30, othersSpeedup: 1 },
    ...{ floodAtMs: 5_000, event: 'stop', eventAtMs: 8_200 },
    applications: [
      { ...holder, transport: 'json', locks: 1, jobRate: 5_000 },
      { ...holder, transport: 'binary', locks: 20_000, jobRate: 0 },
    ],
    flood: {
      transport: 'http',
      op: 'unknown release',
      connections: 2_000,
      frameOps: 129,
      isOpenLoop: false,
      backsOff: false,
    },
  };
  await expectNoHarm(scenario);
});
