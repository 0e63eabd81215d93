/**
 * Tests a store whose etcd is killed, frozen, disconnected or without a quorum.
 * Every call must end in time and report correctly whether it may have had an
 * effect. Afterwards the same store must work again.
 */
import { createServer, connect } from 'node:net';
import type { Server, Socket } from 'node:net';
import { afterAll, afterEach, beforeAll, describe, expect, test } from 'vitest';
import { freePorts } from '../../../src/cli/dev/servers/ports.ts';
import { LIMITS } from '../../../src/platform/limits.ts';
import { openEtcdStore } from '../../../src/storage/etcd/store.ts';
import type { EtcdStore } from '../../../src/storage/etcd/store.ts';
import { COMMIT_HEADROOM, prefixEnd } from '../../../src/storage/store.ts';
import type { Commit, WatchEvent } from '../../../src/storage/store.ts';
import { PROVISION_MS, shardOn, startTestEtcd } from '../../../harness/servers/etcd.ts';
import type { EtcdCluster } from '../../../harness/servers/etcd.ts';
import { failureOf } from '../conformance/scene.ts';
import { etcdMissing } from '../../servers/missing/etcd.ts';
import { until } from '../../../harness/patience.ts';

/** Tolerance for deadlines on a busy machine. */
const SLACK_MS = 1_000;
const COMMIT_MS = LIMITS.commitTimeoutMs + SLACK_MS;
const CALL_MS = LIMITS.callTimeoutMs + SLACK_MS;
/** For conditions that must come true at some time. */
const PATIENCE_MS = 40_000;

/** Each suite has its own servers and mostly waits for them, so the suites run concurrently. */
const TOGETHER = { concurrent: true };
/** The tests within one suite run sequentially. */
const IN_TURN = { concurrent: false };

let terms = 0;

/** A term key with a sequence of commits. */
class Chain {
  readonly store: EtcdStore;
  readonly termKey = `holdfast/term/${++terms}`;
  revision = 0;
  seq = 0;

  constructor(store: EtcdStore) {
    this.store = store;
  }

  async begin(): Promise<this> {
    const value = new Uint8Array(1);
    this.revision = (
      await this.store.txn({ compares: [], changes: [{ put: this.termKey, value }] })
    ).revision;
    return this;
  }

  next(bytes: number): Commit {
    const buffer = new Uint8Array(COMMIT_HEADROOM + bytes).fill(65);
    return {
      termKey: this.termKey,
      expectedRevision: this.revision,
      termValue: Buffer.from(`seq ${++this.seq}`),
      journalKey: `holdfast/journal/${this.termKey}/${this.seq}`,
      buffer,
      entryAt: COMMIT_HEADROOM,
      entryEnd: buffer.length,
      changes: [],
    };
  }

  async commit(bytes = 1_000): Promise<boolean> {
    const done = await this.store.commit(this.next(bytes));
    if (done.succeeded) this.revision = done.revision;
    return done.succeeded;
  }

  /** Retries until a commit succeeds. It resolves unknown outcomes like a worker. */
  async recover(): Promise<void> {
    const until = performance.now() + PATIENCE_MS;
    for (;;) {
      try {
        this.revision = await this.store.confirm(this.termKey);
        if (await this.commit()) return;
      } catch (error) {
        if (performance.now() > until) throw error;
      }
    }
  }
}

const TICK_MS = 50;

/**
 * Expects the call to end in time. Time is counted in ticks of this thread, so a pause of the machine adds
 * none.
 */
async function timed<T>(limitMs: number, call: Promise<T>): Promise<T> {
  let ticks = 0;
  const timer = setInterval(() => ticks++, TICK_MS);
  try {
    return await call;
  } finally {
    clearInterval(timer);
    expect(ticks * TICK_MS).toBeLessThan(limitMs);
  }
}

describe.skipIf(etcdMissing)('one member', TOGETHER, () => {
  let cluster: EtcdCluster;
  let store: EtcdStore;
  beforeAll(async () => {
    cluster = await startTestEtcd();
  }, PROVISION_MS);
  afterAll(() => cluster?.stop());
  afterEach(() => store.close());
  const chain = () => new Chain((store = openEtcdStore(shardOn(cluster)))).begin();

  test('killed and started again: calls are rejected in between, then working', IN_TURN, async () => {
    const c = await chain();
    expect(await c.commit()).toBe(true);
    await cluster.members[0].kill();
    await timed(COMMIT_MS, failureOf(c.commit()));
    expect((await timed(COMMIT_MS, failureOf(c.commit()))).outcome).toBe('rejected');
    expect((await timed(COMMIT_MS, failureOf(store.confirm(c.termKey)))).outcome).toBe('rejected');
    expect((await timed(CALL_MS, failureOf(store.get(c.termKey)))).outcome).toBe('rejected');
    const txn = { compares: [], changes: [{ put: 'holdfast/x', value: new Uint8Array(1) }] };
    expect((await timed(CALL_MS, failureOf(store.txn(txn)))).outcome).toBe('rejected');
    await cluster.members[0].start();
    await c.recover();
    expect(await c.commit()).toBe(true);
    expect((await store.get(c.termKey))?.modRevision).toBe(c.revision);
  });

  test('frozen in the middle of a commit: unknown, then rejected, then working', IN_TURN, async () => {
    const c = await chain();
    expect(await c.commit()).toBe(true);
    cluster.members[0].pause();
    expect((await timed(COMMIT_MS, failureOf(c.commit()))).outcome).toBe('unknown');
    expect((await timed(COMMIT_MS, failureOf(c.commit()))).outcome).toBe('rejected');
    await timed(CALL_MS, failureOf(store.get(c.termKey)));
    await timed(CALL_MS, failureOf(store.txn({ compares: [], changes: [{ delete: 'holdfast/x' }] })));
    cluster.members[0].resume();
    await c.recover();
    expect(await c.commit(LIMITS.entryBytesMax)).toBe(true);
    expect((await store.get(c.termKey))?.modRevision).toBe(c.revision);
  });

  test('a watch continues after a restart without losing a change', IN_TURN, async ({ expect }) => {
    const c = await chain();
    const seen: WatchEvent[] = [];
    const resets: Error[] = [];
    const after = c.revision;
    store.watch(
      c.termKey,
      `${c.termKey}~`,
      after,
      (events) => seen.push(...events),
      (reason) => resets.push(reason),
    );
    await c.commit();
    await until(() => expect(seen.length).toBe(1), { timeout: PATIENCE_MS });
    await cluster.members[0].kill();
    await cluster.members[0].start();
    await c.recover();
    await c.commit();
    await until(() => expect(seen[seen.length - 1].modRevision).toBe(c.revision), { timeout: PATIENCE_MS });
    const revisions = seen.map((event) => event.modRevision);
    expect(revisions).toEqual([...new Set(revisions)].sort((a, b) => a - b));
    expect(resets).toEqual([]);
  });

  test('never started: calls are rejected in time, and succeed once it is up', IN_TURN, async () => {
    await cluster.members[0].stop();
    store = openEtcdStore(shardOn(cluster));
    const c = new Chain(store);
    expect((await timed(COMMIT_MS, failureOf(c.commit()))).outcome).toBe('rejected');
    expect((await timed(CALL_MS, failureOf(store.grantLease(4_000)))).outcome).toBe('rejected');
    await timed(COMMIT_MS, failureOf(store.status()));
    await cluster.members[0].start();
    await c.begin();
    expect(await timed(COMMIT_MS, c.commit())).toBe(true);
    expect((await store.status()).version).toBe(cluster.binary.version);
  });
});

describe.skipIf(etcdMissing)('three members', TOGETHER, () => {
  let cluster: EtcdCluster;
  let store: EtcdStore;
  beforeAll(async () => {
    cluster = await startTestEtcd({ members: 3 });
  }, PROVISION_MS);
  afterAll(() => cluster?.stop());
  afterEach(async () => {
    await store.close();
    for (const member of cluster.members) {
      member.resume();
      await member.launch();
    }
    await Promise.all(cluster.members.map((member) => member.ready()));
  });
  const chain = () => new Chain((store = openEtcdStore(shardOn(cluster)))).begin();

  test('the member in use is killed: the next call goes to another', IN_TURN, async () => {
    const c = await chain();
    await c.commit();
    await cluster.members[0].kill();
    await c.recover();
    for (let i = 0; i < 5; i++) expect(await timed(COMMIT_MS, c.commit())).toBe(true);
    for (let i = 0; i < 6; i++) expect(await timed(CALL_MS, store.get(c.termKey))).toBeDefined();
  });

  test(
    'the member in use is frozen: detected by a ping, the next call goes to another',
    IN_TURN,
    async () => {
      const c = await chain();
      await c.commit();
      cluster.members[0].pause();
      const failure = await timed(COMMIT_MS, failureOf(c.commit()));
      expect(failure.outcome).toBe('unknown');
      expect(failure.message).toContain('does not respond to pings');
      await c.recover();
      for (let i = 0; i < 5; i++) expect(await timed(COMMIT_MS, c.commit())).toBe(true);
      for (let i = 0; i < 6; i++) expect(await timed(CALL_MS, store.get(c.termKey))).toBeDefined();
    },
  );

  test('without a quorum: no call succeeds or hangs; with one again, all do', IN_TURN, async () => {
    const c = await chain();
    await c.commit();
    await Promise.all([cluster.members[1].kill(), cluster.members[2].kill()]);
    for (let i = 0; i < 3; i++) await timed(COMMIT_MS, failureOf(c.commit()));
    await timed(COMMIT_MS, failureOf(store.confirm(c.termKey)));
    await timed(CALL_MS, failureOf(store.get(c.termKey)));
    await timed(CALL_MS, failureOf(store.txn({ compares: [], changes: [{ delete: 'holdfast/x' }] })));
    await cluster.members[1].launch();
    await c.recover();
    expect(await timed(COMMIT_MS, c.commit())).toBe(true);
  });

  test('watches on a member that has lost its leader end, and report why', IN_TURN, async ({ expect }) => {
    store = openEtcdStore({ ...shardOn(cluster), endpoints: [cluster.endpoints[0]] });
    const c = await new Chain(store).begin();
    let seen = 0;
    store.watch(
      c.termKey,
      `${c.termKey}~`,
      c.revision,
      () => seen++,
      () => undefined,
    );
    await c.commit();
    await until(() => expect(seen).toBe(1), { timeout: PATIENCE_MS });
    await Promise.all([cluster.members[1].kill(), cluster.members[2].kill()]);
    await until(() => expect(store.watchFailure?.reason).toBe('no_quorum'), { timeout: PATIENCE_MS });
  });

  test('a watch on a frozen member moves to another and misses nothing', IN_TURN, async ({ expect }) => {
    const c = await chain();
    const seen: number[] = [];
    const collect = (events: readonly WatchEvent[]) => seen.push(...events.map((event) => event.modRevision));
    for (let i = 0; i < 3; i++) store.watch(c.termKey, `${c.termKey}~`, c.revision, collect, () => undefined);
    await c.commit();
    await until(() => expect(seen.length).toBe(3), { timeout: PATIENCE_MS });
    cluster.members[0].pause();
    await c.recover();
    await c.commit();
    const last = () => seen.filter((revision) => revision === c.revision).length;
    await until(async () => expect(await last()).toBe(3), { timeout: PATIENCE_MS });
  });
});

describe.skipIf(etcdMissing)('a learner among the endpoints', TOGETHER, () => {
  test('is skipped after the voting member was briefly away', IN_TURN, async ({ onTestFinished }) => {
    const [client, peer, learnerClient, learnerPeer] = await freePorts(4);
    const voter = await startTestEtcd({ ports: [client, peer] });
    onTestFinished(() => voter.stop());
    const peerURLs = [`http://127.0.0.1:${learnerPeer}`];
    const body = JSON.stringify({ peerURLs, isLearner: true });
    await fetch(`${voter.endpoints[0]}/v3/cluster/member/add`, { method: 'POST', body });
    const learner = await startTestEtcd({
      ports: [learnerClient, learnerPeer],
      settings: [
        ['name', 'learner'],
        ['initial-cluster', `m0=http://127.0.0.1:${peer},learner=${peerURLs[0]}`],
        ['initial-cluster-state', 'existing'],
      ],
    });
    onTestFinished(() => learner.stop());
    const endpoints = [...learner.endpoints, ...voter.endpoints];
    const store = openEtcdStore({ ...shardOn(voter), endpoints });
    onTestFinished(() => store.close());
    const c = await new Chain(store).begin();
    expect(await c.commit()).toBe(true);
    await voter.members[0].kill();
    const failure = await failureOf(c.commit().then(() => c.commit()));
    expect(failure.addresses.length).toBeGreaterThan(0);
    await voter.members[0].start();
    await c.recover();
    expect(await store.get(c.termKey)).toBeDefined();
  });
});

/** A TCP proxy for a member. It can hold data back and close connections. */
class Relay {
  private readonly server: Server;
  private readonly pairs = new Set<readonly [Socket, Socket]>();
  holdResponses = false;

  private constructor(server: Server) {
    this.server = server;
  }

  static async to(url: string): Promise<Relay> {
    const { hostname, port } = new URL(url);
    const server = createServer();
    const relay = new Relay(server);
    server.on('connection', (client) => {
      const member = connect(Number(port), hostname);
      const pair = [client, member] as const;
      relay.pairs.add(pair);
      client.on('data', (bytes) => member.write(bytes));
      member.on('data', (bytes) => void (relay.holdResponses || client.write(bytes)));
      for (const socket of pair) {
        socket.on('error', () => undefined);
        socket.on('close', () => {
          relay.pairs.delete(pair);
          for (const one of pair) one.destroy();
        });
      }
    });
    await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
    return relay;
  }

  get url(): string {
    const address = this.server.address();
    return `http://127.0.0.1:${typeof address === 'object' && address !== null ? address.port : 0}`;
  }

  cut(): void {
    for (const pair of this.pairs) for (const socket of pair) socket.destroy();
  }

  close(): void {
    this.server.close();
    this.cut();
  }
}

// Comes after the others: it counts what is done between two cuts.
describe.skipIf(etcdMissing)('a connection', () => {
  let cluster: EtcdCluster;
  let relay: Relay;
  let store: EtcdStore;
  beforeAll(async () => {
    cluster = await startTestEtcd();
    relay = await Relay.to(cluster.endpoints[0]);
    store = openEtcdStore({ ...shardOn(cluster), endpoints: [relay.url] });
  }, PROVISION_MS);
  afterAll(async () => {
    await store?.close();
    relay?.close();
    await cluster?.stop();
  });

  test('cut after the commit was delivered: unknown, and it did take effect', IN_TURN, async () => {
    const c = await new Chain(store).begin();
    await c.commit();
    const before = c.revision;
    relay.holdResponses = true;
    const failed = failureOf(c.commit());
    const direct = openEtcdStore(shardOn(cluster));
    await until(async () => expect(await direct.confirm(c.termKey)).toBeGreaterThan(before), {
      timeout: PATIENCE_MS,
    });
    await direct.close();
    relay.cut();
    relay.holdResponses = false;
    expect((await timed(COMMIT_MS, failed)).outcome).toBe('unknown');
    const now = await store.confirm(c.termKey);
    expect(now).toBeGreaterThan(before);
  });

  test(
    'cut again and again under load: every call ends, nothing acknowledged is missing',
    IN_TURN,
    async () => {
      const c = await new Chain(store).begin();
      const cutter = setInterval(() => relay.cut(), 50);
      const acknowledged: number[] = [];
      const started = performance.now();
      const enough = () => performance.now() - started > 2_000 && acknowledged.length > 10;
      while (!enough() && performance.now() - started < 60_000) {
        try {
          if (await timed(COMMIT_MS, c.commit(20_000))) acknowledged.push(c.seq);
          else c.revision = await store.confirm(c.termKey);
        } catch {
          c.revision = await store.confirm(c.termKey).catch(() => c.revision);
        }
      }
      clearInterval(cutter);
      expect(acknowledged.length).toBeGreaterThan(10);
      await c.recover();
      const prefix = `holdfast/journal/${c.termKey}/`;
      const page = await store.range(prefix, prefixEnd(prefix), { limit: 10_000, keysOnly: true });
      const kept = new Set(page.entries.map((entry) => entry.key.slice(prefix.length)));
      expect(acknowledged.filter((seq) => !kept.has(String(seq)))).toEqual([]);
    },
  );
});
