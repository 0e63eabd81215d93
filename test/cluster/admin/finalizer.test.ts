/** The finalizer on simulated shards, beside a model of the previous release. */
import { describe, expect, it } from 'vitest';
import { Random } from '../../../harness/random.ts';
import { Finalizer, QUIET_MS } from '../../../src/cluster/admin/finalizer.ts';
import { startUpgrade } from '../../../src/cluster/admin/start-upgrade.ts';
import { checkReleases } from '../../../src/cluster/admin/upgrade-survey.ts';
import { type Clock, sleep } from '../../../src/platform/clock.ts';
import { LIMITS } from '../../../src/platform/limits.ts';
import { UpgradeGate } from '../../../src/platform/upgrade-gate.ts';
import { openCluster } from '../../../src/storage/slots/bootstrap.ts';
import { CLUSTER_FORMAT } from '../../../src/storage/slots/formats.ts';
import { haltShard } from '../../../src/storage/slots/halt.ts';
import { readMembership } from '../../../src/storage/slots/membership.ts';
import { GATEWAY_PREFIX } from '../../../src/storage/slots/processes/running.ts';
import {
  CLUSTER_KEY,
  type ClusterRecord,
  decodeClusterRecord,
  encodeRecord,
  encodeTermRecord,
  HALTED_KEY,
  PLAN_KEY,
  termKey,
} from '../../../src/storage/slots/records.ts';
import { barredPlan, type ShardsPlan, storePlan } from '../../../src/storage/slots/shards-plan.ts';
import { advanceShard, stageOf } from '../../../src/storage/slots/upgrade.ts';
import type { ShardStore } from '../../../src/storage/store.ts';
import type { ProcessIdentity } from '../../../src/worker/channel/messages.ts';
import { SimClock } from '../../sim/world/sim-clock.ts';
import { CALM, ModelConnection, type NetworkFaults } from '../../sim/world/model-connection.ts';
import { ModelStore } from '../../sim/world/model-store.ts';
import { Domain, Scheduler } from '../../sim/world/scheduler.ts';

const SHARDS = ['s0', 's1', 's2'].map(
  (name) => ({ name, engine: 'etcd', endpoints: [], weight: 1 }) as const,
);
const SETTLED_MS = 3 * QUIET_MS;

const FORMATS: Record<string, number> = { '0.12.0': 4, '0.13.0': 5, '0.14.0': 6, '0.15.0': 7 };
const formatsOf = (version: string) => (version in FORMATS ? { formats: { cluster: FORMATS[version] } } : {});
const TERM = { lane: 0, born: 1, state: 'serving', seq: 0 } as const;
const termOf = (process: string, version: string): Uint8Array =>
  encodeTermRecord({ process, address: `${process}:1`, version, ...formatsOf(version), ...TERM });

/** How 0.15.0 reads the plan. @throws SyntaxError */
function readAsPrevious(value: Uint8Array): void {
  const json = Buffer.from(value)
    .toString()
    .replace(/^upgraded( [4-7])?\n/, '');
  if (json !== '') JSON.parse(json);
}

class Scene {
  readonly random: Random;
  readonly scheduler: Scheduler;
  readonly stores: ModelStore[];
  readonly errors: string[] = [];
  faults: NetworkFaults = CALM;

  private constructor(seed: number) {
    this.random = new Random(seed);
    this.scheduler = new Scheduler(this.random.fork('scheduler'));
    this.stores = SHARDS.map(({ name }) => new ModelStore(this.scheduler, this.random.fork(name), name));
  }

  static async begin(seed = 1): Promise<Scene> {
    const scene = new Scene(seed);
    const file = { slots: 3, shards: SHARDS, allowsRollback: true };
    await scene.finish(openCluster(scene.connect().connections, file, (bytes) => scene.random.hex(bytes)));
    return scene;
  }

  get stages(): string[] {
    return this.stores.map((store) => stageOf(decodeClusterRecord(store.get(CLUSTER_KEY)!.value)));
  }

  connect(): { domain: Domain; clock: Clock; connections: ModelConnection[] } {
    const domain = new Domain(this.random.hex(8));
    const random = this.random.fork(domain.name);
    const host = { domain, clock: new SimClock(this.scheduler, random, 1).for(domain) };
    const open = (store: ModelStore) =>
      new ModelConnection(this.scheduler, random, store, domain.name, host, { ...this.faults });
    return { ...host, connections: this.stores.map(open) };
  }

  start(identity: Partial<ProcessIdentity> = {}) {
    const { domain, clock, connections } = this.connect();
    const gate = new UpgradeGate();
    const finalizer = new Finalizer({
      gate,
      process: { id: domain.name, address: 'new:1', version: 'test', ...identity },
      shards: () => SHARDS,
      openStore: ({ name }) => connections.find((one) => one.name === name)!,
      clock,
      log: { info() {}, warn() {}, error: (_, message) => void this.errors.push(message) },
    });
    finalizer.start();
    return { gate, finalizer, domain, connections };
  }

  put(shard: number, key: string, value: Uint8Array): () => void {
    this.stores[shard].txn({ compares: [], changes: [{ put: key, value }] }, 'test');
    return () => void this.stores[shard].txn({ compares: [], changes: [{ delete: key }] }, 'test');
  }

  async run(ms: number): Promise<void> {
    await this.scheduler.run(this.scheduler.now + ms);
  }

  async finish<T>(work: Promise<T>): Promise<T> {
    let isDone = false;
    void Promise.allSettled([work]).then(() => (isDone = true));
    const isPending = (): boolean => !isDone;
    while (isPending()) await this.run(20);
    return work;
  }
}

/** Takes the steps of 0.15.0: it checks the format once, and reads the cluster record and the plan before a term. */
async function runPrevious(scene: Scene, startMs: number, onTerm: () => void): Promise<void> {
  const { domain, clock, connections } = scene.connect();
  const key = termKey(domain.name);
  const serve = async (store: ShardStore, shard: number): Promise<void> => {
    const cluster = (await store.get(CLUSTER_KEY))!;
    const plan = await store.get(PLAN_KEY);
    if (plan !== undefined) readAsPrevious(plan.value);
    await sleep(clock, scene.random.between(0, 200));
    const compares = [{ key: CLUSTER_KEY, modRevision: cluster.modRevision }];
    const changes = [{ put: key, value: termOf(domain.name, '0.15.0') }];
    if (!scene.stores[shard].txn({ compares, changes }, 'previous').succeeded) return;
    onTerm();
    await sleep(clock, scene.random.between(0, 3_000));
    onTerm();
    scene.stores[shard].txn({ compares: [], changes: [{ delete: key }] }, 'previous');
  };
  await sleep(clock, startMs);
  if (scene.stages.some((stage) => stage !== 'open')) return;
  // It may be paused for any time.
  await sleep(clock, scene.random.pick([0, 100, 1_000, 10_000]));
  await Promise.allSettled(connections.map(serve));
}

it('is never final while the previous release has a term, whenever that starts', async () => {
  let joinedWhileClosing = 0;
  for (let seed = 1; seed <= 100; seed++) {
    const scene = await Scene.begin(seed);
    scene.faults = { ...CALM, delayMs: 30, reject: 0.002, loseReply: 0.002, resetWatch: 0.3 };
    const [mortal, ...others] = [scene.start(), scene.start(), scene.start({ isGateway: true })];
    const seen = new Set<string>();
    const ms = (): number => QUIET_MS + scene.random.between(0, 2_000);
    void runPrevious(scene, ms(), () => scene.stages.forEach((stage) => seen.add(stage)));
    await scene.run(ms());
    mortal.domain.kill();
    await scene.run(20 * QUIET_MS);
    expect([...seen], `seed ${seed}`).not.toContain('final');
    expect(
      others.map(({ gate }) => gate.isFinal),
      `seed ${seed}`,
    ).toEqual([true, true]);
    expect(scene.stages, `seed ${seed}`).not.toContain('open');
    expect(scene.scheduler.crashes).toEqual([]);
    if (seen.has('closed')) joinedWhileClosing++;
  }
  expect(joinedWhileClosing).toBeGreaterThan(0);
});

it.each<[string, (scene: Scene) => () => void]>([
  ['process old:1 (0.15.0)', (scene) => scene.put(2, termKey('a'), termOf('old', '0.15.0'))],
  [
    'gateway old:1 (0.15.0)',
    (scene) =>
      scene.put(
        1,
        `${GATEWAY_PREFIX}g`,
        Buffer.from('{"id":"g","address":"old:1","version":"0.15.0","formats":{"cluster":7}}'),
      ),
  ],
  [
    "shard s1 can't be checked: it is halted",
    (scene) => {
      void haltShard(scene.connect().connections[1], 'test');
      return () => scene.put(1, HALTED_KEY, new Uint8Array(0))();
    },
  ],
])('changes nothing while it is held up by: %s', async (cause, holdUp) => {
  const scene = await Scene.begin();
  const end = holdUp(scene);
  const { gate, finalizer } = scene.start();
  await scene.run(SETTLED_MS);
  expect(finalizer.detail).toContain(cause);
  end();
  // The process may only have lost its leases.
  await scene.run(QUIET_MS - 1);
  expect(scene.stages).toEqual(['open', 'open', 'open']);
  await scene.run(SETTLED_MS);
  expect([gate.isFinal, finalizer.detail, ...scene.stages]).toEqual([
    true,
    undefined,
    'final',
    'final',
    'final',
  ]);
  expect(scene.errors).toEqual([]);
});

it.each([{ isGateway: true }, { allowsRollback: true }] as const)(
  'is not made final by a process with %o',
  async (identity) => {
    const scene = await Scene.begin();
    scene.start(identity);
    await scene.run(SETTLED_MS);
    expect(scene.stages).toEqual(['open', 'open', 'open']);
  },
);

it('opens the gate at the first final shard, without waiting for a poll or for other shards', async () => {
  const scene = await Scene.begin();
  const { gate, connections } = scene.start({ isGateway: true });
  await scene.run(100);
  connections[0].partitioned = true;
  await scene.finish(advanceShard(scene.connect().connections[1], 'final'));
  await scene.run(100);
  expect(gate.isFinal).toBe(true);
});

it('keeps the plan readable for this version, and barred for the previous release', async () => {
  const scene = await Scene.begin();
  const [store] = scene.connect().connections;
  await scene.finish(storePlan(store, { version: 1 } as ShardsPlan));
  await scene.finish(advanceShard(store, 'closed'));
  for (const version of [1, 2]) {
    await scene.finish(storePlan(store, { version } as ShardsPlan));
    expect((await scene.finish(readMembership(store))).plan).toEqual({ version });
    expect(() => readAsPrevious(scene.stores[0].get(PLAN_KEY)!.value)).toThrow(SyntaxError);
  }
  scene.put(0, PLAN_KEY, barredPlan(CLUSTER_FORMAT + 1, undefined));
  await expect(scene.finish(readMembership(store))).rejects.toThrow('a newer release has closed the shard');
});

describe('a start on the data of older releases', () => {
  type Stored = Pick<ClusterRecord, 'format' | 'final' | 'finalFormat'>;
  const OLDER: Stored[] = [
    { format: 1 },
    { format: 3 },
    { format: 4 },
    { format: 4, final: true },
    { format: 5, final: true, finalFormat: 4 },
    { format: 5, finalFormat: 5 },
    { format: 6, finalFormat: 5 },
    { format: 6, finalFormat: 6 },
  ];
  const NOT_FINAL: Stored[] = [...OLDER, { format: 7, finalFormat: 6 }];

  async function begin(stored: Stored): Promise<Scene> {
    const scene = await Scene.begin();
    for (const [shard, store] of scene.stores.entries()) {
      const record = decodeClusterRecord(store.get(CLUSTER_KEY)!.value);
      scene.put(
        shard,
        CLUSTER_KEY,
        encodeRecord({ ...record, final: undefined, finalFormat: undefined, ...stored }),
      );
    }
    return scene;
  }

  function start(scene: Scene): Promise<UpgradeGate> {
    const { connections, clock } = scene.connect();
    return scene.finish(startUpgrade(connections, clock, false));
  }

  it('keeps the gate shut beside the previous release, although that has opened its own', async () => {
    const scene = await begin({ format: 7, finalFormat: 7 });
    scene.put(0, termKey('a'), termOf('old', '0.15.0'));
    expect([(await start(scene)).isFinal, ...scene.stages]).toEqual([false, 'open', 'open', 'open']);
  });

  it.each(NOT_FINAL)('is rejected beside the previous release, and changes nothing: %o', async (stored) => {
    const scene = await begin(stored);
    scene.put(0, termKey('a'), termOf('old', '0.15.0'));
    const before = scene.stages;
    await expect(start(scene)).rejects.toThrow('The upgrade to 0.15.0 is not final');
    expect(scene.stages).toEqual(before);
  });

  it.each(OLDER)('closes it to all but the previous release if nothing runs: %o', async (stored) => {
    const scene = await begin(stored);
    expect((await start(scene)).isFinal).toBe(false);
    for (const store of scene.stores) {
      expect(decodeClusterRecord(store.get(CLUSTER_KEY)!.value)).toMatchObject({ format: 7, finalFormat: 7 });
      expect(Buffer.from(store.get(PLAN_KEY)!.value).toString()).toBe('upgraded 7\n');
    }
  });

  it('is rejected if an older process joins just before the shards are closed', async () => {
    const scene = await begin({ format: 3 });
    const { connections, clock } = scene.connect();
    const txn = connections[0].txn.bind(connections[0]);
    connections[0].txn = (request) => {
      if (request.changes.length > 0) scene.put(2, termKey('a'), termOf('old', '0.14.0'));
      return txn(request);
    };
    await expect(scene.finish(startUpgrade(connections, clock, false))).rejects.toThrow('old:1 (0.14.0)');
    expect(scene.stages).toEqual(['unfinished', 'unfinished', 'unfinished']);
  });
});

describe('a process older than the previous release', () => {
  const check = (scene: Scene): Promise<string> => {
    const { connections, clock } = scene.connect();
    return scene.finish(checkReleases(connections, clock));
  };

  it.each(['0.14.0', '0.13.0', '0.12.0', '0.11.0', '0.1.0'])('prevents a start: %s', async (version) => {
    const scene = await Scene.begin();
    scene.put(2, termKey('a'), termOf('old', version));
    await expect(check(scene)).rejects.toThrow(
      `beside process old:1 (${version}). A rolling upgrade works only`,
    );
  });

  it('prevents no start if only its lease is left', async () => {
    const scene = await Scene.begin();
    scene.put(0, termKey('b'), termOf('previous', '0.15.0'));
    const expire = scene.put(2, termKey('a'), termOf('old', '0.14.0'));
    scene.connect().clock.after(LIMITS.leaseTtlMs + 1_000, expire);
    expect(await check(scene)).toBe('open');
  });

  it('is logged and counted by a running process', async () => {
    const scene = await Scene.begin();
    const { finalizer } = scene.start({ allowsRollback: true });
    const end = scene.put(2, termKey('a'), termOf('old', '0.14.0'));
    await scene.run(SETTLED_MS);
    expect([finalizer.outdated, scene.errors]).toEqual([
      1,
      [expect.stringContaining('stop process old:1 (0.14.0)')],
    ]);
    end();
    await scene.run(SETTLED_MS);
    expect(finalizer.outdated).toBe(0);
  });
});
