/** Known hard floods while a shard pauses or is slow. */
import { test } from 'vitest';
import { expectNoHarm, FLOOD, HOLDER } from './kept.ts';
import type { Scenario } from './scenario.ts';

test.each<[string, Partial<Scenario>]>([
  [
    'a caller within its rate limit waits through a pause of etcd',
    {
      access: 'rates',
      event: 'pause',
      applications: [{ ...HOLDER, locks: 1, jobRate: 5_000 }],
      flood: { ...FLOOD, connections: 0 },
    },
  ],
  [
    'renewals in a loop meet a pause of etcd, beside many sessions',
    {
      ...{ seed: 319917937, owners: 2, hasGateways: true, access: 'rates', opsPerMs: 30, othersSpeedup: 1 },
      ...{ floodAtMs: 0, event: 'pause', eventAtMs: 1_400 },
      applications: [
        { transport: 'json', holds: 'sessions', locks: 2_000, ttlMs: 10_000, waiters: 0, jobRate: 0 },
        { transport: 'http', holds: 'locks', locks: 629, ttlMs: 10_000, waiters: 0, jobRate: 10 },
      ],
      flood: {
        transport: 'binary',
        op: 'renew',
        connections: 520,
        frameOps: 141,
        isOpenLoop: false,
        backsOff: true,
      },
    },
  ],
  [
    '2,000 connections renew mostly unknown locks on a slow shard',
    {
      ...{ seed: 319918067, owners: 1, hasGateways: false, access: 'rates', opsPerMs: 30, othersSpeedup: 5 },
      ...{ floodAtMs: 0, event: 'slow shard', eventAtMs: 400, leak: 'http' },
      applications: [
        { transport: 'json', holds: 'permits', locks: 495, ttlMs: 10_000, waiters: 0, jobRate: 10 },
        { transport: 'binary', holds: 'session', locks: 1, ttlMs: 10_000, waiters: 0, jobRate: 5_000 },
      ],
      flood: {
        transport: 'binary',
        op: 'mostly unknown renew',
        connections: 2_000,
        frameOps: 256,
        isOpenLoop: true,
        backsOff: false,
      },
    },
  ],
  [
    'a flood of short jobs begins beside a bulk job and a wide session',
    {
      ...{ seed: 789261717, owners: 2, hasGateways: false, access: 'open', opsPerMs: 30, othersSpeedup: 1 },
      ...{ floodAtMs: 5_000, event: 'slow shard', eventAtMs: 6_500 },
      applications: [
        { transport: 'http', holds: 'locks', locks: 1, ttlMs: 15_000, waiters: 3, jobRate: 5_000 },
        { transport: 'json', holds: 'session', locks: 20_000, ttlMs: 15_000, waiters: 0, jobRate: 10 },
      ],
      flood: {
        transport: 'binary',
        op: 'acquire and release',
        connections: 1_908,
        frameOps: 256,
        isOpenLoop: false,
        backsOff: false,
      },
    },
  ],
  [
    'a slow shard takes over 2 s for the acquires after a leak',
    {
      ...{ seed: 315963440, owners: 2, hasGateways: false, access: 'keys', opsPerMs: 30, othersSpeedup: 1 },
      ...{ floodAtMs: 5_000, event: 'slow shard', eventAtMs: 8_800, leak: 'json' },
      applications: [
        { transport: 'binary', holds: 'permits', locks: 1, ttlMs: 15_000, waiters: 0, jobRate: 5_000 },
        { transport: 'binary', holds: 'permits', locks: 46, ttlMs: 10_000, waiters: 3, jobRate: 10 },
      ],
      flood: {
        transport: 'http',
        op: 'mostly unknown release',
        connections: 6,
        frameOps: 231,
        isOpenLoop: false,
        backsOff: false,
      },
    },
  ],
])('%s', (_, scenario) => expectNoHarm(scenario));
