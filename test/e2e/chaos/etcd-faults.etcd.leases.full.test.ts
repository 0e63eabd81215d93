/**
 * Tests an etcd that is killed, frozen or without a quorum. Requests to it must complete during the outage,
 * the other shard must keep working, and once etcd is back everything must work without a restart of
 * Holdfast.
 */
import { randomBytes } from 'node:crypto';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { CODES } from '../../../src/platform/errors.ts';
import { BinarySocket, type BinaryResponse } from '../../../harness/sockets.ts';
import { Stage } from '../stores.ts';
import { until } from '../../../harness/patience.ts';
import { pause } from '../../../harness/servers/holdfast.ts';
import { PROVISION_MS } from '../../../harness/servers/etcd.ts';
import { checkLinearizable } from '../../../harness/proofs/porcupine.ts';
import { checkClaims } from '../../../harness/chaos/checker.ts';
import { Contenders } from '../../../harness/chaos/contenders.ts';
import { etcdMissing } from '../../servers/missing/etcd.ts';

const REQUEST_TIMEOUT_MS = 2_000;
const OUTAGE_MS = 6_000;
const LONG_TIMEOUT_MS = 60_000;

interface Attempt {
  readonly name: string;
  readonly token: Buffer;
  readonly response: BinaryResponse;
}

/** Acquires each name. */
async function acquireEach(socket: BinarySocket, names: readonly string[]): Promise<Attempt[]> {
  return Promise.all(
    names.map(async (name) => {
      const token = randomBytes(16);
      const response = await socket.ask({ op: 'acquire', name, token, ttlMs: 60_000 });
      return { name, token, response };
    }),
  );
}

function namesOf(round: string): string[] {
  return Array.from({ length: 60 }, (_, i) => `fault/${round}/${i}`);
}

/** Separates served from failed requests, and checks the errors of the failed ones. */
function judge(results: readonly Attempt[]): { served: Attempt[]; failed: Attempt[] } {
  const served = results.filter(({ response }) => response.status === 201);
  const failed = results.filter(({ response }) => response.status !== 201);
  for (const { response } of failed) {
    expect([CODES.shard_unavailable.wire, CODES.outcome_unknown.wire]).toContain(response.code);
  }
  return { served, failed };
}

/** Retries each request with the same token until every name is acquired. */
async function retryUntilAcquired(socket: BinarySocket, failed: readonly Attempt[]): Promise<number> {
  const startedAt = performance.now();
  for (const { name, token } of failed) {
    for (;;) {
      const response = await socket.ask({ op: 'acquire', name, token, ttlMs: 60_000 });
      if (response.status === 200 || response.status === 201) {
        const again = await socket.ask({ op: 'acquire', name, token, ttlMs: 60_000 });
        expect(again).toMatchObject({ status: 200, fencingToken: response.fencingToken });
        break;
      }
      expect([503, 504]).toContain(response.status);
      await pause(50);
    }
  }
  const tookMs = performance.now() - startedAt;
  for (const { name, token } of failed) {
    expect((await socket.ask({ op: 'release', name, token })).status).toBe(204);
    expect((await socket.ask({ op: 'get', name })).held).toBe(false);
  }
  return tookMs;
}

describe.skipIf(etcdMissing)('one of two shards', () => {
  const stage = new Stage('etcd');
  beforeAll(async () => {
    await stage.open();
    await stage.start({ args: ['--request-timeout-ms', String(REQUEST_TIMEOUT_MS)] });
  }, PROVISION_MS);
  afterAll(() => stage.close());

  const faults: [string, () => Promise<void> | void, () => Promise<void> | void][] = [
    [
      'killed and started again',
      () => stage.etcd[1].members[0].kill(),
      () => stage.etcd[1].members[0].start(),
    ],
    ['frozen and resumed', () => stage.etcd[1].members[0].pause(), () => stage.etcd[1].members[0].resume()],
  ];
  test.each(faults)('%s', async (title, begin, end) => {
    const socket = await BinarySocket.open(stage.server.wsUrl);
    await begin();
    const first = await acquireEach(socket, namesOf(`${title}/1`));
    await pause(OUTAGE_MS / 2);
    const second = await acquireEach(socket, namesOf(`${title}/2`));
    for (const results of [first, second]) {
      const { served, failed } = judge(results);
      expect(served.length).toBeGreaterThan(10);
      expect(failed.length).toBeGreaterThan(10);
    }
    const up = (await stage.http.call('GET', '/metrics')).body.match(
      /^holdfast_shard_up\{shard="s1"\} (\d)$/m,
    );
    expect(up?.[1]).toBe('0');
    expect((await stage.http.call('GET', '/readyz')).status).toBe(200);
    expect((await stage.http.call('GET', '/v1/locks')).status).toBe(503);
    await end();
    const failed = [...judge(first).failed, ...judge(second).failed];
    const tookMs = await retryUntilAcquired(socket, failed);
    console.log(
      `shard ${title}: ${failed.length} requests rejected, all acquired ${tookMs.toFixed(0)} ms after it was back`,
    );
    for (const { response } of await acquireEach(socket, namesOf(`${title}/3`)))
      expect(response.status).toBe(201);
    socket.close();
  });

  test('frozen repeatedly under load: one holder, rising tokens, nothing acknowledged lost', async () => {
    const contenders = new Contenders({
      wsUrl: () => stage.server.wsUrl,
      names: Array.from({ length: 40 }, (_, i) => `fault/load/${i}`),
      sockets: 8,
      clientsPerSocket: 20,
      ttlMs: 15_000,
    });
    contenders.start();
    for (const [shard, ms] of [
      [0, 300],
      [1, 1_200],
      [0, 2_600],
      [1, 5_500],
    ] as const) {
      await pause(700);
      stage.etcd[shard].members[0].pause();
      await pause(ms);
      stage.etcd[shard].members[0].resume();
    }
    const claims = contenders.held.length;
    await until(() => contenders.held.length > claims + 200);
    await contenders.stop();
    expect(contenders.wrong.slice(0, 5)).toEqual([]);
    expect(checkClaims(contenders.held).slice(0, 5)).toEqual([]);
    expect(contenders.earlyReleases).toBeGreaterThan(0);
    expect(await checkLinearizable(contenders.history)).toEqual([]);
  });
});

describe.skipIf(etcdMissing)('a process with a long request timeout', () => {
  const stage = new Stage('etcd', [1]);
  beforeAll(() => stage.open(), PROVISION_MS);
  afterAll(() => stage.close());

  test('lets requests wait while etcd is frozen for a moment, and none fails', async () => {
    const server = await stage.start({ args: ['--request-timeout-ms', String(LONG_TIMEOUT_MS)] });
    const socket = await BinarySocket.open(server.wsUrl);
    const [member] = stage.etcd[0].members;
    member.pause();
    const results = acquireEach(socket, namesOf('moment'));
    await pause(600);
    member.resume();
    expect(judge(await results).failed).toEqual([]);
    socket.close();
    await server.stop();
  });

  test.each(['kill', 'pause'] as const)('stops without waiting long for etcd (%s)', async (fault) => {
    const server = await stage.start({ args: ['--request-timeout-ms', String(LONG_TIMEOUT_MS)] });
    const [member] = stage.etcd[0].members;
    await member[fault]();
    // `stop` kills the process if it waits for a full request timeout.
    expect(await server.stop(LONG_TIMEOUT_MS)).toMatchObject({ code: 0 });
    if (fault === 'kill') await member.start();
    else member.resume();
  });
});

describe.skipIf(etcdMissing)('a shard of three members', () => {
  const stage = new Stage('etcd', [3, 1]);
  beforeAll(async () => {
    await stage.open();
    await stage.start({ args: ['--request-timeout-ms', String(REQUEST_TIMEOUT_MS)] });
  }, PROVISION_MS);
  afterAll(() => stage.close());

  test('keeps serving when any one member is killed, and recovers when a lost quorum returns', async () => {
    const socket = await BinarySocket.open(stage.server.wsUrl);
    const { members } = stage.etcd[0];
    for (const [i, member] of members.entries()) {
      await member.kill();
      const results = await acquireEach(socket, namesOf(`one/${i}`));
      const tookMs = await retryUntilAcquired(socket, judge(results).failed);
      console.log(`member ${i} of three killed: all acquired after ${tookMs.toFixed(0)} ms`);
      await member.start();
    }
    await members[0].kill();
    await members[1].kill();
    await pause(1_000);
    const results = await acquireEach(socket, namesOf('quorum'));
    const { served, failed } = judge(results);
    expect(served.length).toBeGreaterThan(10);
    expect(failed.length).toBeGreaterThan(10);
    await pause(OUTAGE_MS);
    await members[1].start();
    const tookMs = await retryUntilAcquired(socket, failed);
    console.log(`quorum lost for ${OUTAGE_MS} ms: all acquired ${tookMs.toFixed(0)} ms after it was back`);
    await members[0].start();
    socket.close();
  });
});
