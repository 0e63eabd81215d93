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
])('%s', async (_, scenario) => {
  expect(await runScenario({ ...USUAL, ...scenario })).toEqual({});
});
