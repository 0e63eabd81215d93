/**
 * No flood or event costs a healthy application a lock or a session, or gives it an error that the manual doesn't
 * allow. HOLDFAST_OVERLOAD_SEEDS sets the number of scenarios, which begin at HOLDFAST_TEST_SEED.
 */
import { expect, test } from 'vitest';
import { TEST_SEED } from '../../../../harness/seed.ts';
import { LIMITS } from '../../../../src/platform/limits.ts';
import { drawScenario, runScenario, type Scenario } from './scenario.ts';

const length = Number(process.env['HOLDFAST_OVERLOAD_SEEDS'] ?? 24);
/** Ends a scenario that hangs. The largest take seven minutes of a slow core. */
const SCENARIO_MS = 2_400_000;
/** In virtual time. The slower worker below needs 1.6 s for the backlog that upkeep may cause. */
const REQUEST_MS_MAX = 2_500;

test.each(Array.from({ length }, (_, i) => TEST_SEED + i))(
  'seed %i',
  { timeout: SCENARIO_MS },
  async (seed) => {
    const scenario = drawScenario(seed);
    expect(await runScenario(scenario), JSON.stringify(scenario)).toEqual({});
  },
);

// Written out, so that a new kind of caller doesn't change them.
test.each<[string, Scenario]>([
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
])('%s', { timeout: SCENARIO_MS }, async (_, scenario) => {
  expect(await runScenario(scenario)).toEqual({});
});

test.each(['unknown release', 'mostly unknown renew'] as const)(
  'behind one proxy and without keys, 2,000 connections flood with "%s" beside a holder that is heavier than each',
  { timeout: SCENARIO_MS },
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
    expect(await runScenario(scenario)).toEqual({});
  },
);

test.each(['acquire, finally release', 'mostly unknown release', 'mostly unknown renew'] as const)(
  'through gateways, a flood of "%s" fills one owner, and has successes at the other',
  { timeout: SCENARIO_MS },
  async (op) => {
    const scenario: Scenario = {
      ...drawScenario(TEST_SEED),
      ...{ owners: 2, hasGateways: true, opsPerMs: 30, othersSpeedup: 5, access: 'open', event: 'none' },
      applications: [
        { transport: 'binary', holds: 'locks', locks: 200, ttlMs: 10_000, waiters: 0, jobRate: 10 },
      ],
      flood: { transport: 'binary', op, connections: 24, frameOps: 64, isOpenLoop: true, backsOff: false },
      // Until the first rebalance, one owner may have all slots. kept.compute.test.ts has a flood during it.
      floodAtMs: LIMITS.rebalanceDelayMs + 1_000,
      leak: undefined,
    };
    expect(await runScenario(scenario, REQUEST_MS_MAX)).toEqual({});
  },
);

test('a wide session survives a flood of renewals at a slow owner', { timeout: SCENARIO_MS }, async () => {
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
  expect(await runScenario(scenario)).toEqual({});
});

test('a stop closes a JSON socket whose releases are still open', { timeout: SCENARIO_MS }, async () => {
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
  expect(await runScenario(scenario)).toEqual({});
});
