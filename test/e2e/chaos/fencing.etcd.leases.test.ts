/**
 * Tests an owner that hangs longer than its lease (process frozen, main thread
 * blocked, or workers blocked) while others take over its slots. When it
 * continues, it must commit nothing, return no stale responses, and own slots
 * again. Also tests clocks that jump: no lock may be freed early, and nothing
 * may stall.
 */
import { randomBytes } from 'node:crypto';
import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, test } from 'vitest';
import { CODES } from '../../../src/platform/errors.ts';
import { LIMITS } from '../../../src/platform/limits.ts';
import { BinarySocket, CutError, type BinaryResponse, type BinaryRequest } from '../../../harness/sockets.ts';
import { etcdMissing } from '../../servers/missing/etcd.ts';
import { PROVISION_MS, startTestShards, type EtcdCluster } from '../../../harness/servers/etcd.ts';
import { pause, ROOT, temporaryFolder } from '../../../harness/servers/holdfast.ts';
import { Owners } from '../../../harness/servers/owners.ts';
import { Processes, type ManagedProcess } from '../../../harness/servers/processes.ts';
import { checkLinearizable } from '../../../harness/proofs/porcupine.ts';
import { checkClaims } from '../../../harness/chaos/checker.ts';
import { Contenders } from '../../../harness/chaos/contenders.ts';
import { LONG_FAILURE_TIMEOUT } from '../../../harness/servers/failure-timeout.ts';
import { Steady } from '../../../harness/chaos/steady.ts';
import { until } from '../../../harness/patience.ts';

const HOUR_MS = 3_600_000;
/** TTL of the locks acquired before a clock jumps, and how much later they may be free. */
const TTL_MS = 4_000;
const FREED_LATE_MS = 100;
const PRELOAD = pathToFileURL(join(ROOT, 'test/e2e/chaos/thread-faults.js')).href;

/** The name of a fault, how it starts, and how it ends. */
type Case = [string, (place: ManagedProcess) => Promise<void>, (place: ManagedProcess) => Promise<void>];

// Renewals and reads need no commit, only the round trip that proves the term. This case tests them alone.
const READS_ONLY = 'frozen, with only renewals and reads';

/**
 * Sends each request with its token until the status is one of `wanted`. Retries after a rejection or an
 * unknown outcome.
 */
async function insist(
  socket: BinarySocket,
  requests: readonly BinaryRequest[],
  wanted: readonly number[],
): Promise<BinaryResponse[]> {
  const responses = await socket.askAll(requests);
  const again: number[] = [];
  for (const [i, { status }] of responses.entries()) {
    if (status === 503 || status === 504) again.push(i);
    else expect(wanted, `${requests[i].op} of ${requests[i].name}`).toContain(status);
  }
  if (again.length === 0) return responses;
  const retried = await insist(
    socket,
    again.map((i) => requests[i]),
    [...wanted, 200, 410],
  );
  for (const [n, i] of again.entries()) responses[i] = retried[n];
  return responses;
}

/** Two locks in one slot. */
interface Pair {
  readonly name: string;
  readonly other: string;
}

/**
 * Acquires each pair at another owner. The first lock of each pair was held with
 * a token and is released first. Returns the claims on the first locks.
 */
async function takeAll(
  place: ManagedProcess,
  pairs: readonly Pair[],
  tokens: readonly Uint8Array[],
): Promise<{ claims: BinaryResponse[]; tookMs: number }> {
  const socket = await BinarySocket.open(place.wsUrl);
  const from = performance.now();
  await insist(
    socket,
    pairs.map(({ name }, i) => ({ op: 'release', name, token: tokens[i] })),
    [204],
  );
  const tookMs = performance.now() - from;
  const take = (all: readonly string[]): Promise<BinaryResponse[]> => {
    const claim = { op: 'acquire', ttlMs: 120_000, owner: 'new' } as const;
    const requests = all.map((name) => ({ ...claim, name, token: randomBytes(16) }));
    return insist(socket, requests, [201]);
  };
  const claims = await take(pairs.map(({ name }) => name));
  await take(pairs.map(({ other }) => other));
  socket.close();
  return { claims, tookMs };
}

/** Checks that the process reports the new owner of the names. */
async function expectNew(
  place: ManagedProcess,
  pairs: readonly Pair[],
  claims: readonly BinaryResponse[],
): Promise<void> {
  const socket = await BinarySocket.open(place.wsUrl);
  const shown = await insist(
    socket,
    pairs.map(({ name }) => ({ op: 'get', name })),
    [200],
  );
  for (const [i, response] of shown.entries()) {
    expect(response).toMatchObject({ held: true, owner: 'new', fencingToken: claims[i].fencingToken });
  }
  socket.close();
}

type Late = readonly [BinaryResponse, BinaryResponse, BinaryResponse, BinaryResponse | undefined];

/**
 * The server closes a socket with 1011 if requests get no response long after their timeout. That outcome is
 * correct too.
 */
const NO_RESPONSE = 1_011;

async function sendOne(socket: BinarySocket, request: BinaryRequest): Promise<BinaryResponse> {
  try {
    return await socket.ask(request);
  } catch (error) {
    if (!(error instanceof CutError) || error.closeCode !== NO_RESPONSE) throw error;
    return UNKNOWN;
  }
}

const UNKNOWN: BinaryResponse = {
  status: 504,
  code: CODES.outcome_unknown.wire,
  fencingToken: 0,
  ttlMs: 0,
  waitedMs: 0,
  expiresInMs: 0,
  current: false,
  held: false,
  token: undefined,
  owner: '',
  detail: '',
};

/** Sends requests of the former holder and of a new client to the hanging owner. */
function sendToOldOwner(
  socket: BinarySocket,
  pairs: readonly Pair[],
  tokens: readonly Uint8Array[],
  old: readonly BinaryResponse[],
  withAcquires: boolean,
): Promise<Late[]> {
  const pending = pairs.map(({ name, other }, i) =>
    Promise.all([
      sendOne(socket, { op: 'renew', name, token: tokens[i] }),
      sendOne(socket, { op: 'get', name }),
      sendOne(socket, { op: 'verify', name, fencingToken: old[i].fencingToken }),
      withAcquires ? sendOne(socket, { op: 'acquire', name: other, owner: 'late' }) : undefined,
    ]),
  );
  const all = Promise.all(pending);
  // Prevents an unhandled rejection; the result is checked later.
  all.catch(() => undefined);
  return all;
}

/** Checks that the responses match the current state: the other owner has both locks. */
function judge(pairs: readonly Pair[], claims: readonly BinaryResponse[], responses: readonly Late[]): void {
  for (const [i, [renewed, shown, verified, acquired]] of responses.entries()) {
    const { name } = pairs[i];
    expect([410, 503, 504], `renew of ${name}`).toContain(renewed.status);
    expect([200, 503, 504], `get of ${name}`).toContain(shown.status);
    const { fencingToken } = claims[i];
    if (shown.status === 200) expect(shown).toMatchObject({ owner: 'new', fencingToken });
    expect([200, 503, 504], `verify of ${name}`).toContain(verified.status);
    expect(verified.current).toBe(false);
    if (acquired !== undefined) expect([409, 503, 504], `acquire beside ${name}`).toContain(acquired.status);
  }
}

describe.skipIf(etcdMissing)('an owner that stalled', () => {
  let folder: Awaited<ReturnType<typeof temporaryFolder>>;
  let shards: EtcdCluster[] = [];
  let processes: Processes;

  beforeAll(async () => {
    folder = await temporaryFolder();
    shards = await startTestShards([1, 1]);
    const etcd = shards.map((shard) => shard.endpoints);
    const env = { ...LONG_FAILURE_TIMEOUT, NODE_OPTIONS: `--import ${PRELOAD}` };
    processes = await Processes.start({ count: 3, etcd, folder: folder.path, env });
  }, PROVISION_MS);

  afterAll(async () => {
    await processes?.kill();
    await Promise.all(shards.map((shard) => shard.stop()));
    await folder.remove();
  });

  /** Triggers a fault of test/e2e/chaos/thread-faults.js in the threads of the process. */
  function fault(place: ManagedProcess, command: object): void {
    writeFileSync(join(place.folder, 'fault.json'), JSON.stringify(command));
    place.server.signal('SIGUSR2');
  }

  function logged(place: ManagedProcess, words: string): Promise<void> {
    return until(() => expect(place.server.output).toContain(words), { interval: 10 });
  }

  function evictions(): number {
    return processes.places.flatMap(({ server }) => server.output.match(/evicted a process/g) ?? []).length;
  }

  let contenders: Contenders | undefined;
  beforeEach(async () => {
    contenders = undefined;
    await processes.settled();
  });
  afterEach(() => contenders?.stop());

  function contend(tag: string): void {
    const urls = processes.places.map((place) => place.wsUrl);
    contenders = new Contenders({
      wsUrl: (socket, tries) => urls[(socket + tries) % urls.length],
      names: Array.from({ length: 40 }, (_, i) => `${tag}/contended/${i}`),
      sockets: 6,
      clientsPerSocket: 8,
      ttlMs: 10_000,
      responseMs: LIMITS.requestTimeoutMsDefault + 4_000,
    });
    contenders.start();
  }

  const frozen = (title: string): Case => [
    title,
    async (place) => place.freeze(),
    async (place) => place.wake(),
  ];
  const blocked = (threads: 'main' | 'workers'): Case => [
    `its ${threads} blocked`,
    async (place) => {
      fault(place, { fault: 'block', threads });
      await logged(place, `fault begins: block in ${threads}`);
    },
    (place) => {
      rmSync(join(place.folder, 'fault.json'));
      return logged(place, `fault done: block in ${threads}`);
    },
  ];

  test.each([frozen('frozen'), frozen(READS_ONLY), blocked('main'), blocked('workers')])(
    '%s: commits nothing, returns nothing stale, and rejoins',
    async (title, stop, goOn) => {
      const [stalled, other, third] = processes.places;
      const isLoaded = title !== READS_ONLY;
      if (isLoaded) contend(title);
      const pairs = await pairsOf(stalled, title);
      const tokens = pairs.map(() => randomBytes(16));
      const before = await BinarySocket.open(stalled.wsUrl);
      const old = await before.askAll(
        pairs.map(({ name }, i) => ({ op: 'acquire', name, token: tokens[i], ttlMs: 60_000, owner: 'old' })),
      );
      expect(new Set(old.map(({ status }) => status))).toEqual(new Set([201]));

      const evictedBefore = evictions();
      await stop(stalled);
      const pending = sendToOldOwner(before, pairs, tokens, old, isLoaded);
      const { claims, tookMs } = await takeAll(other, pairs, tokens);
      console.log(`${title}: every slot served by the others after ${tookMs.toFixed(0)} ms`);
      for (const [i, { fencingToken }] of claims.entries())
        expect(fencingToken).toBeGreaterThan(old[i].fencingToken);

      // A process whose main thread runs responds to pings, so only its leases can end its terms.
      if (title.includes('workers')) expect(evictions()).toBe(evictedBefore);
      await goOn(stalled);
      judge(pairs, claims, await pending);
      before.close();
      await expectNew(third, pairs, claims);
      await processes.settled();
      await expectNew(stalled, pairs, claims);
      await expectSound(isLoaded ? 100 : 0);
    },
  );

  /** Checks that the contenders saw no violation and had at least this many claims, some released early. */
  async function expectSound(claims: number): Promise<void> {
    await until(() => (contenders?.held.length ?? 0) >= claims);
    if (claims > 0) await until(() => contenders!.earlyReleases > 0);
    await contenders?.stop();
    const { wrong, held } = contenders ?? { wrong: [], held: [] };
    expect([...wrong, ...checkClaims(held)].slice(0, 5)).toEqual([]);
    if (contenders !== undefined) expect(await checkLinearizable(contenders.history)).toEqual([]);
  }

  /** Returns pairs of locks whose slots the process owns. */
  async function pairsOf(place: ManagedProcess, title: string): Promise<Pair[]> {
    const owners = await Owners.read(shards.map((shard) => shard.endpoints));
    const pairs = Array.from({ length: 1_000 }, (_, i) => ({
      name: `{${title} ${i}}/one`,
      other: `{${title} ${i}}/two`,
    }));
    const owned = pairs.filter(({ name }) => owners.addressOf(name) === place.address).slice(0, 60);
    expect(owned).toHaveLength(60);
    return owned;
  }

  test('a wall clock that jumps: nothing is freed early, nothing stalls', async () => {
    const { places } = processes;
    const steady = new Steady({
      processes: places.map((place) => place.wsUrl),
      rate: 120,
      groups: 48,
      ttlMs: 30_000,
      responseMs: 2 * LIMITS.requestTimeoutMsDefault,
    });
    contend('clock');
    steady.start();
    await pause(1_000);
    const terms = await termsOf(places);
    steady.take();
    for (const [i, ms] of [3 * HOUR_MS, -9 * HOUR_MS].entries()) {
      const socket = await BinarySocket.open(places[i].wsUrl);
      const names = Array.from({ length: 60 }, (_, n) => `clock/${i}/${n}`);
      const sentAt = performance.now();
      const claims = await socket.askAll(names.map((name) => ({ op: 'acquire', name, ttlMs: TTL_MS })));
      expect(new Set(claims.map(({ status }) => status))).toEqual(new Set([201]));
      const grantedAt = performance.now();
      const until = Math.min(...claims.map(({ waitedMs, expiresInMs }) => sentAt + waitedMs + expiresInMs));
      for (const place of places) fault(place, { fault: 'clock', ms });
      for (const place of places) await loggedTimes(place, 'fault done: clock in workers', i + 1);
      await expectHeld(socket, names, until);
      await expectFreeAt(socket, names, grantedAt + TTL_MS + FREED_LATE_MS);
      socket.close();
    }
    await steady.stop();
    const { rejected, unknown, cut } = steady.take();
    expect([rejected, unknown, cut]).toEqual([{}, 0, 0]);
    expect(await termsOf(places)).toEqual(terms);
    expect(steady.wrong).toEqual([]);
    await expectSound(100);
  });

  function loggedTimes(place: ManagedProcess, words: string, times: number): Promise<void> {
    const count = (): number => place.server.output.split(words).length - 1;
    return until(() => expect(count()).toBeGreaterThanOrEqual(times), { interval: 10 });
  }
});

/** Returns the terms that each process logged. A new one would mean that it lost one. */
async function termsOf(places: readonly ManagedProcess[]): Promise<string[][]> {
  return places.map(({ server }) =>
    [...server.output.matchAll(/term begun .*"term":"(\w+)"/g)].map(([, id]) => id),
  );
}

/** Checks that every lock is held for as long as its holder may believe it. */
async function expectHeld(socket: BinarySocket, names: readonly string[], until: number): Promise<void> {
  for (let looks = 0; ; looks++) {
    const responses = await socket.askAll(names.map((name) => ({ op: 'get', name })));
    if (performance.now() > until) {
      expect(looks).toBeGreaterThan(0);
      return;
    }
    expect(responses.filter(({ held }) => !held)).toEqual([]);
    await pause(100);
  }
}

/** Checks that every lock is free for a request that is sent at `time`. */
async function expectFreeAt(socket: BinarySocket, names: readonly string[], time: number): Promise<void> {
  await pause(time - performance.now());
  const responses = await socket.askAll(names.map((name) => ({ op: 'acquire', name })));
  expect(responses.filter(({ status }) => status !== 201)).toEqual([]);
}
