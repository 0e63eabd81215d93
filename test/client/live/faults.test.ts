/**
 * Two programs contend for one lock while one of them, its network or the
 * servers fail. Both tell what they believed on one clock: never both at once.
 */
import { afterAll, beforeAll, describe, expect, test, vi } from 'vitest';
import { provideHaproxy } from '../../../src/cli/haproxy-binary.ts';
import { Haproxy } from '../../../src/cli/haproxy.ts';
import { freePorts } from '../../../src/cli/etcd-server.ts';
import { etcdMissing } from '../../servers/etcd-missing.ts';
import { PROVISION_MS, startTestEtcd, type EtcdCluster } from '../../servers/etcd.ts';
import { haproxyMissing } from '../../servers/haproxy-missing.ts';
import { temporaryFolder } from '../../servers/holdfast.ts';
import { Processes } from '../../servers/processes.ts';
import { Contender, overlapsOf } from './contenders.ts';
import { Relay } from './relay.ts';
import { useServer } from './server.ts';

const TTL_MS = 1_000;
const TIMES = { ttlMs: TTL_MS, holdMs: 1.5 * TTL_MS };
const WAIT = { timeout: 60_000, interval: 10 };
/** The tests mostly wait for TTLs, so they run side by side, each with a lock of its own. */
const TOGETHER = { concurrent: true };

/** Two programs that contend for one lock until the test is over. */
class Pair {
  readonly first: Contender;
  readonly second: Contender;
  readonly both: readonly Contender[];

  /** @param firstHoldMs for how long the first program keeps its first grant */
  constructor(lock: string, urls: readonly [string, string], firstHoldMs = TIMES.holdMs) {
    this.first = new Contender('program 0', urls[0], lock, { ...TIMES, firstHoldMs });
    this.second = new Contender('program 1', urls[1], lock, TIMES);
    this.both = [this.first, this.second];
  }

  /** The second program got the lock after the first one's last grant. */
  async passesOn(): Promise<void> {
    await vi.waitUntil(() => this.second.fencingToken > this.first.fencingToken, WAIT);
  }

  /** Each got the lock twice more, and never both had it. */
  async expectWell(): Promise<void> {
    const before = this.both.map(({ beliefs }) => beliefs.length);
    await vi.waitUntil(() => this.both.every(({ beliefs }, i) => beliefs.length >= before[i] + 2), WAIT);
    expect(overlapsOf(this.both)).toEqual([]);
    expect(this.both.every(({ isRunning }) => isRunning)).toBe(true);
  }

  async stop(): Promise<void> {
    await Promise.all(this.both.map((one) => one.stop()));
  }
}

const holds = (one: Contender) => vi.waitUntil(() => one.isHolding, WAIT);

describe('two programs never both believe to hold a lock, and both get it again, when', TOGETHER, () => {
  const live = useServer();
  /** The first program keeps the lock until it loses it, so a fault can't come too late. */
  const contend = (lock: string, url = live.server.url) => new Pair(lock, [url, live.server.url], Infinity);

  test('the event loop of its holder is blocked for longer than the TTL', async ({ onTestFinished }) => {
    const pair = contend('blocked');
    onTestFinished(() => pair.stop());
    const { first } = pair;
    await holds(first);
    first.block(TTL_MS + 1_000);
    await vi.waitUntil(() => first.beliefs.some(({ lost }) => lost === 'expired'), WAIT);
    await pair.expectWell();
  });

  test('its holder is stopped and goes on later (SIGSTOP, SIGCONT)', async ({ onTestFinished }) => {
    const pair = contend('stopped');
    onTestFinished(() => pair.stop());
    const { first } = pair;
    await holds(first);
    first.signal('SIGSTOP');
    await pair.passesOn();
    first.signal('SIGCONT');
    await vi.waitUntil(() => first.beliefs.some(({ lost }) => lost !== undefined), WAIT);
    await pair.expectWell();
  });

  test('the network of its holder is cut without a word', async ({ onTestFinished }) => {
    const relay = await Relay.start(live.server.port);
    const pair = contend('cut', relay.url);
    onTestFinished(() => pair.stop());
    const { first } = pair;
    await holds(first);
    relay.isCut = true;
    await vi.waitUntil(() => first.beliefs.some(({ lost }) => lost === 'expired'), WAIT);
    await pair.passesOn();
    relay.isCut = false;
    await pair.expectWell();
    relay.stop();
  });

  test.sequential('the server is killed and started again', async ({ onTestFinished }) => {
    const pair = new Pair('killed', [live.server.url, live.server.url]);
    onTestFinished(() => pair.stop());
    await holds(pair.first);
    await live.server.kill();
    await live.startAgain();
    await pair.expectWell();
  });
});

describe.skipIf(etcdMissing || haproxyMissing)('behind a load balancer', TOGETHER, () => {
  let folder: Awaited<ReturnType<typeof temporaryFolder>>;
  let etcd: EtcdCluster;
  let processes: Processes;
  let haproxy: Haproxy;

  beforeAll(async () => {
    folder = await temporaryFolder();
    etcd = await startTestEtcd();
    processes = await Processes.start({ count: 2, etcd: [etcd.endpoints], folder: folder.path });
    const [port] = await freePorts(1);
    const binary = await provideHaproxy();
    haproxy = await Haproxy.start({ binary, folder: folder.path, port, backends: processes.places });
  }, PROVISION_MS);

  afterAll(async () => {
    await processes?.kill();
    await haproxy?.stop();
    await etcd?.stop();
    await folder?.remove();
  });

  test('two servers that are restarted in turn are a pause, never two holders', async ({
    onTestFinished,
  }) => {
    const pair = new Pair('restarts', [haproxy.url, haproxy.url]);
    onTestFinished(() => pair.stop());
    for (const place of processes.places) {
      await place.stop();
      await place.start();
      await pair.expectWell();
    }
    expect(pair.both.flatMap(({ failures }) => failures)).toEqual([]);
  });
});
