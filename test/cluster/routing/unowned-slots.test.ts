/**
 * Slots that stay without an owner are reported with their cause: in the log, `/readyz` and `/v1/cluster`.
 */
import { expect, it } from 'vitest';
import { Collector } from '../../../src/worker/channel/pool/collector.ts';
import { systemClock } from '../../../src/platform/clock.ts';
import { ClusterView } from '../../../src/api/health/cluster.ts';
import { Outages } from '../../../src/cluster/routing/outages.ts';
import { LIMITS } from '../../../src/platform/limits.ts';
import { Routing } from '../../../src/cluster/routing/routing.ts';
import { Buffers } from '../../../src/worker/channel/buffers.ts';
import { StallDetector } from '../../../src/platform/stall-detector.ts';
import { UpgradeGate } from '../../../src/platform/upgrade-gate.ts';

const NAMES = ['s0', 's1'];
const OVERDUE_MS = LIMITS.unownedAfterMs + 2 * LIMITS.unownedCheckMs;

/** A process with 8 slots: 0 to 3 are in s0, the others in s1. Both shards respond. */
function start() {
  let now = 0;
  const clock = { ...systemClock, now: () => now };
  const workers = { send: () => undefined, connectionClosed: () => undefined };
  const settings = { slots: 8, hashKey: { k0: 1, k1: 2 }, shards: NAMES, requestTimeoutMs: 1_000 };
  const routing = new Routing(new Collector(1, workers, new Buffers()), {
    upgrade: UpgradeGate.opened(),
    ...settings,
    process: 'me',
    clock,
  });
  const log: string[] = [];
  routing.unowned.log = {
    info: (_, message) => log.push(`info: ${message}`),
    error: (_, message) => log.push(`error: ${message}`),
  };
  const shards = NAMES.map((name) => ({ name, engine: 'etcd' as const, endpoints: [], weight: 1 }));
  const outages = new Outages({ info: () => undefined, warn: () => undefined }, clock);
  const identity = { id: 'me', address: 'me:1', version: 'test' };
  const access = { cutOff: undefined, isConnecting: false, update() {}, lost: { list: () => [] } };
  const view = new ClusterView(identity, shards, 1, routing, outages, clock, () => [], access);
  const report = (shard: string, reason = '', detail = '', endsAt?: number): void =>
    view.shardState(0, { kind: 'shard', shard, up: reason === '', reason, detail, endsAt });
  for (const name of NAMES) report(name);
  view.readiness();
  const stalls = new StallDetector();
  const slotsIn = (shard: string) => Uint16Array.from([0, 1, 2, 3], (i) => 4 * NAMES.indexOf(shard) + i);
  return {
    log,
    report,
    unowned: routing.unowned,
    readiness: () => JSON.parse(view.readiness().body),
    problems: () => view.problems().map(({ code, message }) => `${code}: ${message}`),
    pass(ms: number, stepMs = 100): void {
      for (const end = now + ms; now < end;) {
        stalls.tick((now += stepMs));
        routing.sweep(now, stalls.stalledMs);
      }
    },
    /** The records of the shard's slots name a live term of `process`. */
    take(shard: string, process: string): void {
      const id = `${process} in ${shard}`;
      const term = { id, process, address: '', version: '', worker: 0, state: 'serving' } as const;
      routing.terms({ kind: 'terms', shard, terms: [term] });
      const owners = { epochs: new Uint32Array(4), owners: new Uint16Array(4), terms: [id] };
      routing.owners({ kind: 'owners', shard, slots: slotsIn(shard), ...owners });
    },
    endTerms: (shard: string) => routing.terms({ kind: 'terms', shard, terms: [] }),
    serve: (shard: string) =>
      routing.workerOwnership(0, {
        kind: 'owned',
        announcement: 1,
        shard,
        term: 'own',
        slots: slotsIn(shard),
      }),
  };
}

it('reports nothing for failovers, however many follow each other', () => {
  const process = start();
  process.serve('s0');
  for (let i = 0; i < 5; i++) {
    process.endTerms('s1');
    process.pass(LIMITS.unownedAfterMs - 2 * LIMITS.unownedCheckMs);
    process.take('s1', `other ${i}`);
    process.pass(LIMITS.unownedCheckMs);
  }
  expect(process.log).toEqual([]);
  expect(process.readiness()).not.toHaveProperty('unowned');
});

it('calls a failover bad from its first moment, but not a slot that is in no shard for a moment', () => {
  const process = start();
  process.serve('s0');
  expect(process.problems()).toEqual([expect.stringMatching(/^slots_changing_owner: .* 4 slots/)]);
  process.take('s1', 'other');
  expect(process.problems()).toEqual([]);
  process.endTerms('s1');
  expect(process.problems()).toEqual([expect.stringMatching(/^slots_in_failover: .* 4 slots/)]);
});

it('does not count the time for which the process was paused', () => {
  const process = start();
  process.pass(1_000);
  process.pass(60_000, 60_000);
  expect(process.unowned.count).toBe(0);
});

it('reports slots that nobody takes over, once a minute, until they are served', () => {
  const process = start();
  process.serve('s0');
  process.take('s1', 'other');
  process.endTerms('s1');
  process.pass(OVERDUE_MS);
  const reason = 'their owner in shard s1 has ended, and no worker has taken them over';
  expect(process.log).toEqual([
    expect.stringMatching(`^error: 4 of 8 slots have had no owner for 10 s.*${reason}`),
  ]);
  expect(process.readiness()).toMatchObject({ ready: true, unowned: [{ shard: 's1', slots: 4, reason }] });
  expect(process.problems()).toEqual([
    expect.stringContaining(`slots_unowned: No owner for 10 s: requests for 4 slots fail. Cause: ${reason}.`),
  ]);
  process.pass(LIMITS.outageLogIntervalMs);
  expect(process.log).toHaveLength(2);
  process.serve('s1');
  process.pass(2 * LIMITS.unownedCheckMs);
  expect(process.log.slice(2)).toEqual(['info: the slots that had no owner are served again']);
  expect([process.unowned.count, process.problems()]).toEqual([0, []]);
});

it('gives the error of a worker that fails to load its slots, but not to callers without a key', () => {
  const process = start();
  process.serve('s0');
  process.take('s1', 'me');
  process.pass(OVERDUE_MS / 2);
  process.report('s1', 'it fails', 'entry 7 is malformed');
  process.report('s1');
  process.pass(OVERDUE_MS / 2);
  expect(process.log[0]).toContain('has not loaded them; the last error: entry 7 is malformed');
  expect(JSON.stringify(process.readiness())).not.toContain('malformed');
});

it('blames a shard that is down, and otherwise the shards file, for slots that it has never seen', () => {
  const process = start();
  process.serve('s0');
  process.report('s1', 'connection refused', 'http://10.0.0.7:2379: connection refused');
  process.pass(OVERDUE_MS);
  expect(process.log[0]).toContain("shard s1 can't be used: http://10.0.0.7:2379: connection refused");
  expect(JSON.stringify(process.readiness())).not.toContain('10.0.0.7');
  process.report('s1');
  process.pass(LIMITS.unownedCheckMs);
  expect(process.log[1]).toContain('missing from the shards file');
});

it('logs no error for the wait after a recovery, unless the slots stay without an owner after it', () => {
  const process = start();
  process.serve('s0');
  process.report('s1', 'waiting until noon', 'waiting until noon', OVERDUE_MS);
  process.pass(OVERDUE_MS);
  expect(process.readiness().unowned).toMatchObject([{ reason: 'shard s1 is waiting until noon' }]);
  process.report('s1');
  process.pass(OVERDUE_MS / 2);
  expect([process.log, process.unowned.count]).toEqual([[], 0]);
  process.pass(OVERDUE_MS / 2);
  expect(process.log).toHaveLength(1);
});

it('is not ready while no slot at all has an owner', () => {
  const process = start();
  process.pass(LIMITS.awaitOwnersMs);
  expect(process.readiness().ready).toBe(true);
  process.pass(OVERDUE_MS);
  expect(process.readiness()).toMatchObject({ ready: false, unowned: [{ slots: 8 }] });
});
