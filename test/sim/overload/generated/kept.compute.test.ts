/** Known hard scenarios. They are written out, so that a new kind of caller doesn't change them. */
import { expect, test } from 'vitest';
import type { ApplicationKind, FloodKind } from './kinds.ts';
import { runScenario, type Scenario } from './scenario.ts';

const HOLDER: ApplicationKind = {
  transport: 'binary',
  holds: 'locks',
  locks: 4_000,
  ttlMs: 10_000,
  waiters: 0,
  jobRate: 0,
};
const SMALL: readonly ApplicationKind[] = [
  { ...HOLDER, locks: 20, jobRate: 10 },
  { ...HOLDER, holds: 'session', locks: 100 },
];
const FLOOD: FloodKind = {
  transport: 'binary',
  op: 'get',
  connections: 400,
  frameOps: 64,
  isOpenLoop: false,
  backsOff: false,
};
const USUAL: Scenario = {
  seed: 1,
  owners: 1,
  hasGateways: false,
  access: 'open',
  applications: [HOLDER],
  flood: FLOOD,
  floodAtMs: 2_000,
  event: 'none',
  eventAtMs: 3_000,
  opsPerMs: 30,
  othersSpeedup: 1,
};

test.each<[string, Partial<Scenario>]>([
  [
    'many locks are renewed beside many small connections',
    { opsPerMs: 150, applications: [HOLDER, { ...HOLDER, ttlMs: 5_000 }] },
  ],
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
    'a leak fills three owners, and one of them stops',
    {
      leak: 'binary',
      owners: 3,
      event: 'stop',
      eventAtMs: 8_000,
      applications: [
        { ...HOLDER, locks: 100, waiters: 3 },
        { ...HOLDER, holds: 'session', locks: 100 },
      ],
      flood: { ...FLOOD, connections: 0 },
    },
  ],
  ['a flood renews its locks in a loop', { flood: { ...FLOOD, op: 'renew', isOpenLoop: true } }],
  [
    'each of many connections begins with releases of unknown locks',
    { flood: { ...FLOOD, op: 'unknown release', connections: 2_000, frameOps: 256 } },
  ],
  [
    'a flood of light connections goes through gateways, while its slots are handed over',
    {
      ...{ seed: 29873036, owners: 2, hasGateways: true, othersSpeedup: 5 },
      applications: [{ ...HOLDER, locks: 200, jobRate: 10 }],
      flood: { ...FLOOD, op: 'mostly unknown renew', connections: 24, isOpenLoop: true },
    },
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
    'a flood of keep-alives takes 17 ops for each',
    {
      applications: SMALL,
      flood: { ...FLOOD, op: 'session.keepalive', connections: 4, frameOps: 256, isOpenLoop: true },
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
])('%s', async (_, scenario) => {
  expect(await runScenario({ ...USUAL, ...scenario })).toEqual({});
});
