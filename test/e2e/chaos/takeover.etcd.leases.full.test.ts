/**
 * Kills or stops one of two processes on the same shards. The other must soon
 * serve all slots. fencing.etcd.leases.test.ts tests a process that only hangs.
 */
import { randomBytes } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { LIMITS } from '../../../src/platform/limits.ts';
import { BinarySocket } from '../../../harness/sockets.ts';
import { HttpClient } from '../http.ts';
import { Stage } from '../stores.ts';
import { until } from '../../../harness/patience.ts';
import { pause, ROOT, type HoldfastServer } from '../../../harness/servers/holdfast.ts';
import { checkLinearizable } from '../../../harness/proofs/porcupine.ts';
import { checkClaims } from '../../../harness/chaos/checker.ts';
import { Contenders } from '../../../harness/chaos/contenders.ts';
import { LONG_FAILURE_TIMEOUT } from '../../../harness/servers/failure-timeout.ts';
import { etcdMissing } from '../../servers/missing/etcd.ts';

/**
 * No request times out, however slow the machine is. test/worker/ownership/takeover/takeover-time.test.ts checks
 * on a virtual clock how long a takeover takes, and `npm run bench -- faults` measures it.
 */
const PATIENT = { args: ['--request-timeout-ms', String(LIMITS.requestTimeoutMsMax)] };
const PRELOAD = pathToFileURL(join(ROOT, 'test/e2e/chaos/thread-faults.js')).href;
const NAMES = Array.from({ length: 64 }, (_, i) => `takeover/${i}`);

let stage: Stage;
let first: HoldfastServer;
let second: HoldfastServer;

beforeEach(async () => {
  stage = new Stage('etcd');
  await stage.open();
});

async function startBoth(): Promise<void> {
  first = await stage.start({ ...PATIENT, env: LONG_FAILURE_TIMEOUT });
  second = await stage.spawn({ ...PATIENT, env: LONG_FAILURE_TIMEOUT });
  await second.listening();
}
afterEach(() => stage.close());

/** The server's process id, and each owner with its standby. */
async function standbysAt({ url }: HoldfastServer): Promise<{ id: string; pairs: Set<string> }> {
  const { process, shards } = (await (await fetch(`${url}/v1/cluster`)).json()) as {
    process: { id: string };
    shards: { owners: { process: string; standby: string | null }[] }[];
  };
  const pairs = shards.flatMap(({ owners }) => owners.map((owner) => `${owner.process}: ${owner.standby}`));
  return { id: process.id, pairs: new Set(pairs) };
}

/**
 * Waits until every name can be acquired at `server`. Returns the time, and how
 * many requests were rejected or had an unknown outcome before.
 */
async function timeToServe(
  server: HoldfastServer,
  tag: string,
): Promise<{ tookMs: number; rejected: number; unknown: number }> {
  const counts = { rejected: 0, unknown: 0 };
  const startedAt = performance.now();
  const socket = await BinarySocket.open(server.wsUrl);
  let open = NAMES.map((name) => ({ name: `${name}/${tag}`, token: randomBytes(16) }));
  while (open.length > 0) {
    const responses = await socket.askAll(open.map((one) => ({ op: 'acquire', ...one })));
    for (const { status } of responses) expect([200, 201, 503, 504]).toContain(status);
    counts.rejected += responses.filter(({ status }) => status === 503).length;
    counts.unknown += responses.filter(({ status }) => status === 504).length;
    open = open.filter((_, i) => responses[i].status > 201);
  }
  socket.close();
  return { tookMs: performance.now() - startedAt, ...counts };
}

async function expectCurrent(
  server: HoldfastServer,
  claims: readonly { name: string; lockToken: string }[],
): Promise<void> {
  const ops = claims.map(({ name, lockToken }) => ({ op: 'verify', name, lockToken }));
  const verified = (await new HttpClient(server.url).batch(ops)).body.results;
  expect(verified.filter(({ current }: { current: boolean }) => !current)).toEqual([]);
}

test.skipIf(etcdMissing)(
  'after kill -9 the other serves without a rejection, under load, and nothing acknowledged is lost',
  async () => {
    await startBoth();
    let serving = first;
    const contenders = new Contenders({
      wsUrl: () => serving.wsUrl,
      names: NAMES,
      sockets: 8,
      clientsPerSocket: 20,
      ttlMs: 10_000,
    });
    contenders.start();
    const http = new HttpClient(first.url);
    const held = await http.batch(
      Array.from({ length: 500 }, (_, i) => ({ op: 'acquire', name: `kept/${i}`, ttlMs: 120_000 })),
    );
    await until(() => contenders.held.length > NAMES.length);
    first.signal('SIGKILL');
    serving = second;
    const { tookMs, rejected } = await timeToServe(second, 'killed');
    const claims = contenders.held.length;
    await until(() => contenders.held.length > claims + NAMES.length);
    await contenders.stop();
    console.log(`takeover after kill -9: every slot served after ${tookMs.toFixed(0)} ms`);
    // A failover causes a delay but no errors, except for requests that were on their way to the killed
    // process.
    expect(rejected).toBe(0);
    expect(contenders.wrong.slice(0, 5)).toEqual([]);
    expect(checkClaims(contenders.held).slice(0, 5)).toEqual([]);
    expect(await checkLinearizable(contenders.history)).toEqual([]);
    await expectCurrent(second, held.body.results);
  },
);

test.skipIf(etcdMissing)(
  'while a stalled process waits for its lease to end, the other copies its slots, and nothing is lost',
  async () => {
    first = await stage.start(PATIENT);
    second = await stage.spawn({ ...PATIENT, env: { NODE_OPTIONS: `--import ${PRELOAD}` } });
    await second.listening();
    const acquires = NAMES.map((name) => ({ op: 'acquire', name, ttlMs: 600_000 }));
    const { results } = (await new HttpClient(first.url).batch(acquires)).body;
    // A handover leaves checkpoints.
    await first.stop();
    await second.serving();
    const third = await stage.spawn({ env: LONG_FAILURE_TIMEOUT });
    await third.listening();
    await until(async () => ![...(await standbysAt(second)).pairs].join().includes('null'));
    // Its workers still rebut every vote, so it is not evicted.
    writeFileSync(join(stage.folder, 'fault.json'), JSON.stringify({ fault: 'block', threads: 'main' }));
    second.signal('SIGUSR2');
    await until(() => second.output.includes('fault begins'));
    await third.serving();
    await second.kill();
    expect(third.output).not.toContain('evicted a process');
    // Slots are served step by step, and the line is logged after the last step.
    await until(() => expect(third.output).toMatch(/taken over.*"fromStandby":\d/));
    await expectCurrent(third, results);
  },
);

test.skipIf(etcdMissing)(
  '/v1/cluster shows a standby unless it is off, and kill -9 promotes it',
  async () => {
    first = await stage.start({ args: [...PATIENT.args, '--standby', 'off'], env: LONG_FAILURE_TIMEOUT });
    second = await stage.spawn({ ...PATIENT, env: LONG_FAILURE_TIMEOUT });
    await second.listening();
    const acquires = NAMES.map((name) => ({ op: 'acquire', name, ttlMs: 600_000 }));
    const { results } = (await new HttpClient(first.url).batch(acquires)).body;
    const [{ id: owner }, { id: standby }] = [await standbysAt(first), await standbysAt(second)];
    const expected = new Set([`${owner}: ${standby}`, `${standby}: null`]);
    for (const server of [first, second])
      await until(async () => expect((await standbysAt(server)).pairs).toEqual(expected));
    expect(await (await fetch(`${second.url}/metrics`)).text()).toMatch(/^holdfast_standby_slots.* [1-9]/m);
    await first.kill();
    await until(() => expect(second.output).toMatch(/taken over.*"fromStandby":\d/));
    await expectCurrent(second, results);
  },
);

test.skipIf(etcdMissing)('after SIGTERM the other serves at once', async () => {
  await startBoth();
  const http = new HttpClient(first.url);
  const { lockToken, fencingToken } = (await http.acquire('handed-over', { ttlMs: 60_000 })).body;
  const ended = first.stop();
  const { tookMs, rejected, unknown } = await timeToServe(second, 'stopped');
  expect((await ended).code).toBe(0);
  console.log(`takeover after SIGTERM: every slot served after ${tookMs.toFixed(0)} ms`);
  expect([rejected, unknown]).toEqual([0, 0]);
  const verified = await new HttpClient(second.url).verify('handed-over', { lockToken });
  expect(verified.body).toMatchObject({ current: true, fencingToken });
});

// A forward that crosses the closing of its link has an unknown outcome.
test.skipIf(etcdMissing)('a stopping process lets its peer close their link', async () => {
  first = await stage.start({ ...PATIENT, env: LONG_FAILURE_TIMEOUT });
  second = await stage.start({ ...PATIENT, env: LONG_FAILURE_TIMEOUT });
  await until(() => expect(second.output).toContain('connected to a peer'));
  const before = second.output.length;
  let isStopped = false;
  const ended = first.stop().finally(() => (isStopped = true));
  for (let round = 0; !isStopped; round++) {
    expect(await timeToServe(second, `round-${round}`)).toMatchObject({ rejected: 0, unknown: 0 });
  }
  expect((await ended).code).toBe(0);
  await pause(LIMITS.termPollMs);
  expect(second.output.slice(before)).not.toContain('not connected to a peer');
});
