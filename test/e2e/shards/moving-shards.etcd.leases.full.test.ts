/**
 * Two shards become three, then four, then three again, while two processes serve. No lock is lost or held
 * twice, no waiter loses its position, and no request is rejected. After that, slots move while processes and
 * shards are killed.
 *
 *   HOLDFAST_MOVES_HELD=20000     locks that are held all the time
 *   HOLDFAST_MOVES_WAITERS=200    clients that wait all the time
 *   HOLDFAST_MOVES_RATE=3000      locks acquired and released per second
 *   HOLDFAST_MOVES_SPEED=200      slots moved per second
 */
import { randomUUID } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { env } from 'node:process';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { parse } from 'yaml';
import { LIMITS } from '../../../src/platform/limits.ts';
import { checkClaims } from '../../../harness/chaos/checker.ts';
import { quantile } from '../../../loadtest/results/statistics.ts';
import { Steady } from '../../../harness/chaos/steady.ts';
import { etcdMissing } from '../../servers/missing/etcd.ts';
import { PROVISION_MS } from '../../../harness/servers/etcd.ts';
import { PATIENT_REQUEST_MS } from '../../../harness/servers/failure-timeout.ts';
import { faultsOfMoves } from './moving/faults.ts';
import { MovingShards } from './moving/moving.ts';
import { JsonSocket } from '../../../harness/sockets.ts';

const HELD = Number(env.HOLDFAST_MOVES_HELD ?? 1_000);
const WAITERS = Number(env.HOLDFAST_MOVES_WAITERS ?? 20);
const RATE = Number(env.HOLDFAST_MOVES_RATE ?? 200);
const SPEED = env.HOLDFAST_MOVES_SPEED ?? '2000';
const TTL_MS = 20 * 60_000;
const WAIT_MS = 5 * 60_000;
/** How far a shard's number of slots may deviate from its weighted share. */
const SHARE_SLACK = 0.1;

describe.skipIf(etcdMissing)('shards that are added, weighted and removed under traffic', () => {
  const moving = new MovingShards();
  let steady: Steady;
  let waiting: JsonSocket;
  const granted: number[] = [];
  let waits: Promise<void>[] = [];

  async function apply(...weights: readonly (number | undefined)[]): Promise<void> {
    moving.write(...weights);
    steady.take();
    const startedAt = performance.now();
    const ran = await moving.command('apply', '--rate', SPEED);
    const tookMs = Math.round(performance.now() - startedAt);
    expect(ran, ran.stderr).toMatchObject({ code: 0 });
    const { tookMs: responses, rejected, unknown } = steady.take();
    const times = [0.5, 0.99, 1].map((part) => `${quantile(responses, part).toFixed(1)}`).join(' / ');
    console.log(`weights ${weights.join()}: ${tookMs} ms, latency P50 / P99 / max ${times} ms`);
    console.log(`  slot pauses: ${await pauses()}`);
    expect([rejected, unknown]).toEqual([{}, 0]);
    const all = weights.reduce<number>((sum, weight) => sum + (weight ?? 0), 0);
    const status = JSON.parse((await moving.command('status', '--json')).stdout);
    expect(status.slotsToMove).toBe(0);
    for (const [i, weight] of weights.entries()) {
      const { slots = 0 } = status.shards.find(({ name }: { name: string }) => name === `s${i}`) ?? {};
      const share = ((weight ?? 0) * LIMITS.slots) / all;
      expect(Math.abs(slots - share), `s${i} has ${slots} slots`).toBeLessThanOrEqual(share * SHARE_SLACK);
    }
    await moving.checkHeld();
  }

  /** The moves can outlast the longest wait, so a request with the same token continues it before it ends. */
  async function waitFor(name: string) {
    const request = { op: 'acquire', name, lockToken: randomUUID(), waitMs: WAIT_MS, ttlMs: TTL_MS };
    for (;;) {
      const nearlyOver = sleep(0.8 * WAIT_MS, undefined, { ref: false });
      const claim = await Promise.race([waiting.begin(request, WAIT_MS).response, nearlyOver]);
      if (claim !== undefined) return claim;
    }
  }

  /** The cumulative histogram of slot pauses in both processes, in ms. */
  async function pauses(): Promise<string> {
    const counts = new Map<string, number>();
    for (const process of [0, 1]) {
      const { body } = await moving.http(process).call('GET', '/metrics');
      for (const [, le, count] of body.matchAll(/^holdfast_slot_move_seconds_bucket\{le="(.*?)"\} (\d+)$/gm))
        counts.set(le, (counts.get(le) ?? 0) + Number(count));
    }
    return [...counts].map(([le, count]) => `≤ ${Number(le) * 1_000}: ${count}`).join(', ');
  }

  beforeAll(async () => {
    await moving.start(HELD);
    waiting = await JsonSocket.open(moving.places[0].wsUrl);
    const queue = moving.held.slice(0, Math.ceil(WAITERS / 2)).flatMap((lock) => [lock, lock]);
    waits = queue.slice(0, WAITERS).map(async ({ name }, i) => {
      const claim = await waitFor(name);
      expect(claim.status).toBe(201);
      granted.push(i);
      await moving.http().release(name, claim.lockToken);
    });
    const wsUrls = moving.places.map((place) => place.wsUrl);
    steady = new Steady({
      processes: wsUrls,
      rate: RATE,
      openMax: RATE,
      groups: 64,
      ttlMs: TTL_MS,
      responseMs: 2 * PATIENT_REQUEST_MS,
    });
    steady.start();
  }, PROVISION_MS);

  afterAll(async () => {
    waiting?.terminate();
    await moving.close();
  });

  test('a third and a fourth shard get their share', async () => {
    await apply(1, 1, 1);
    await apply(1, 1, 1, 2);
  });

  test('a shard must get weight 0 before it is removed from the file', async () => {
    moving.write(1, undefined, 1, 2);
    const early = await moving.command('apply');
    expect(early.code).toBe(64);
    expect(early.stderr).toMatch(/shard s1 still has \d+ slots: give it weight 0/);
    await apply(1, 0, 1, 2);
    await apply(1, undefined, 1, 2);
    await moving.shards[1].stop();
    await moving.checkHeld();
  });

  test('one of two concurrent operators wins, and a move can be paused and undone', async () => {
    moving.write(3, undefined, 1, 1);
    const planned = JSON.parse((await moving.command('plan', '--json')).stdout);
    const file = parse(readFileSync(moving.file, 'utf8'));
    const body = { ...file, version: planned.version, movesPerSecond: 20 };
    const both = await Promise.all(
      [0, 1].map((i) => moving.http(i).call('POST', '/v1/shards/apply', { body })),
    );
    expect(both.map(({ status }) => status).sort()).toEqual([200, 409]);
    expect(both.find(({ status }) => status === 409)!.body.code).toBe('shards_changed');
    expect((await moving.command('pause')).stdout).toMatch(/^\d+ slots have yet to move; paused/);
    expect((await moving.command('undo', '--rate', '2000')).stdout).toContain(
      'All slots are where they should be.',
    );
    await moving.checkHeld();
  });

  test('a process that starts with the old file follows what was applied', async () => {
    const [, second] = moving.places;
    await second.stop();
    await second.start();
    expect(second.server.output).toContain('the shards file differs from the plan');
    await moving.checkHeld();
  });

  test('the waiters get the locks in order', async () => {
    expect(granted).toEqual([]);
    for (const { name, lockToken } of moving.held.splice(0, Math.ceil(WAITERS / 2)))
      expect((await moving.http().release(name, lockToken)).status).toBe(204);
    await Promise.all(waits);
    for (let i = 0; i < WAITERS - 1; i += 2) expect(granted.indexOf(i)).toBeLessThan(granted.indexOf(i + 1));
    await steady.stop();
    expect(steady.wrong).toEqual([]);
  });

  describe('with faults', () => faultsOfMoves(moving));

  test('the history has no two holders', async () => {
    const { contenders } = moving;
    await contenders.stop();
    expect([...contenders.wrong, ...checkClaims(contenders.held)]).toEqual([]);
    expect(contenders.held.length).toBeGreaterThan(100);
  });
});
