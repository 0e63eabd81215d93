/** What several processes find and tell each other, in virtual time. A process's name is its address. */
import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import {
  Diagnosis,
  type DiagnosisSettings,
  FEWER_OWNERS_MS,
  KEYS_DIFFER_MS,
} from '../../../src/api/health/diagnosis.ts';
import { FINDINGS_KEPT_MS, REPORT_EVERY_MS } from '../../../src/api/health/findings-exchange.ts';
import { COUNTED_PROBLEMS, merged } from '../../../src/api/health/problems.ts';
import { RESURVEY_MS, SURVEY_EVERY_MS } from '../../../src/api/health/shard-members.ts';
import type { ShardSettings } from '../../../src/platform/config/shards.ts';
import { LIMITS } from '../../../src/platform/limits.ts';
import type { LostProcess, Shard } from '../../../src/protocol/responses.ts';
import { SteppedClock } from '../rig/stepped-clock.ts';

const SHARDS = [{ name: 's0' }] as ShardSettings[];
const DAY_MS = 86_400_000;
/** For a change at one process to reach all others. */
const SPREAD_MS = REPORT_EVERY_MS + 1_000;

/** What a process sees of itself. */
interface Facts {
  isGateway: boolean;
  expectOwners: number;
  slots: number;
  shard: Shard['state'];
  isFull: boolean;
  keys: string | undefined;
  revokedInFile: string[];
  expiries: [string, number][];
  cutOff: DiagnosisSettings['health']['cutOff'];
  lost: LostProcess[];
}

const USUAL: Facts = {
  ...{ isGateway: false, expectOwners: 0, slots: 1, shard: 'up', isFull: false },
  ...{ keys: 'first', revokedInFile: [], expiries: [], cutOff: undefined, lost: [] },
};

class Scene {
  readonly clock = new SteppedClock(0);
  readonly etcd = { down: new Map<string, string>(), alarms: [] as string[], surveys: 0, open: 0 };
  readonly logged: string[] = [];
  readonly traffic = { calls: 0, callBytesMax: 0, resultBytesMax: 0, isBroken: false };
  readonly running = new Map<string, { id: string; facts: Facts; diagnosis: Diagnosis }>();
  private starts = 0;

  /** Replaces the process at this address, if there is one. The returned facts may be changed. */
  start(address: string, given: Partial<Facts> = {}): Facts {
    const facts = { ...USUAL, ...given };
    const id = `${address}-${this.starts++}`;
    const log = (_: object, message: string): void => void this.logged.push(message);
    const diagnosis = new Diagnosis({
      identity: { id, address, version: '1', isGateway: facts.isGateway },
      expectOwners: facts.expectOwners,
      shards: SHARDS,
      map: { living: () => this.terms().values(), isShardDown: [] },
      cluster: {
        hasStarted: true,
        shardStates: () => [{ name: 's0', state: facts.shard }],
        expiries: () => facts.expiries,
      },
      health: {
        get cutOff() {
          return facts.cutOff;
        },
        isLinkedFrom: (process) => [...this.running.values()].some((one) => one.id === process),
        lost: { list: () => facts.lost },
      },
      clock: this.clock,
      log: { info: log, warn: log },
      call: async (owner, call) => this.call(owner.address, JSON.stringify(call)),
      openSurvey: () => this.openSurvey(),
      fullShards: () => (facts.isFull ? ['s0'] : []),
      keys: () => facts.keys,
      revokedInFile: () => facts.revokedInFile,
    });
    this.running.set(address, { id, facts, diagnosis });
    return facts;
  }

  async run(ms: number): Promise<void> {
    for (let passed = 0; passed < ms; passed += 500) {
      await this.clock.run(500);
      for (const { diagnosis } of this.running.values())
        diagnosis.sweep(this.clock.now(), { isLeaving: false });
    }
    await this.clock.run(0);
  }

  at(address: string): Diagnosis {
    return this.running.get(address)!.diagnosis;
  }

  /** The problems, on which all processes must agree. */
  get verdict(): string[] {
    const [first, ...others] = [...this.running.values()].map(({ diagnosis }) =>
      merged(diagnosis.problems()).map((one) => `${one.severity} ${one.code} ${one.subject}`),
    );
    for (const other of others) expect(other.toSorted()).toEqual(first.toSorted());
    return first;
  }

  private terms() {
    return [...this.running]
      .filter(([, { facts }]) => !facts.isGateway)
      .map(([address, { id, facts }]) => {
        const info = { id, process: id, address, version: '1', worker: 0, state: 'serving' } as const;
        return { id, shard: 0, slots: facts.slots, info };
      });
  }

  private call(address: string, json: string): object {
    const { traffic } = this;
    const { diagnosis } = this.running.get(address)!;
    traffic.calls++;
    if (traffic.isBroken) throw new Error('no link');
    const result = diagnosis.serve(json)!;
    traffic.callBytesMax = Math.max(traffic.callBytesMax, Buffer.byteLength(json));
    traffic.resultBytesMax = Math.max(traffic.resultBytesMax, Buffer.byteLength(result));
    return JSON.parse(result);
  }

  private openSurvey(): ReturnType<DiagnosisSettings['openSurvey']> {
    const { etcd } = this;
    etcd.open++;
    return {
      ask: async () => (etcd.surveys++, { down: new Map(etcd.down), alarms: [...etcd.alarms] }),
      close: () => void etcd.open--,
    };
  }
}

/** The owners a, b and c, of which a collects the findings, and the gateway g. */
async function cluster(ofAll: Partial<Facts> = {}) {
  const scene = new Scene();
  const [a, b, c] = ['a', 'b', 'c'].map((address) => scene.start(address, ofAll));
  const g = scene.start('g', { ...ofAll, isGateway: true });
  await scene.run(SPREAD_MS);
  expect(scene.verdict).toEqual([]);
  return { scene, a, b, c, g };
}

test('fewer owners than expected are a notice for two minutes, and then bad until all are back', async () => {
  const { scene, a } = await cluster({ expectOwners: 3 });
  scene.running.delete('c');
  a.lost = [{ id: 'c', address: 'c', version: '1', at: '' }];
  await scene.run(FEWER_OWNERS_MS - 1_000);
  expect(scene.verdict).toEqual(['notice too_few_owners cluster']);
  await scene.run(2_000);
  expect(scene.verdict).toEqual(['bad too_few_owners cluster']);
  expect(scene.at('a').problems()[0].message).toContain('2 slot owners instead of 3, without c.');
  await scene.run(SPREAD_MS);
  scene.start('c', { expectOwners: 3 });
  await scene.run(1_500);
  expect(scene.verdict).toEqual([]);
});

test('a rolling restart is never bad, however long it takes in all', async () => {
  const { scene } = await cluster({ expectOwners: 3 });
  for (const address of ['a', 'b', 'c']) {
    scene.running.delete(address);
    await scene.run(FEWER_OWNERS_MS / 2);
    expect(scene.verdict).toEqual(['notice too_few_owners cluster']);
    scene.start(address, { expectOwners: 3 });
    await scene.run(1_000);
  }
});

test('a missing owner stays bad while all the others restart', async () => {
  const { scene } = await cluster({ expectOwners: 3 });
  for (const address of ['c', 'g']) scene.running.delete(address);
  await scene.run(FEWER_OWNERS_MS + 1_000);
  for (const address of ['a', 'b']) {
    scene.start(address, { expectOwners: 3 });
    await scene.run(1_500);
    expect(scene.verdict).toEqual(['bad too_few_owners cluster']);
  }
});

test('owners are not counted while a shard is down, nor at once after it', async () => {
  const scene = new Scene();
  const facts = scene.start('a', { expectOwners: 3, shard: 'down' });
  await scene.run(2 * FEWER_OWNERS_MS);
  expect(scene.verdict).toEqual(['bad shard_down s0']);
  facts.shard = 'up';
  await scene.run(1_000);
  expect(scene.verdict).toEqual(['notice too_few_owners cluster']);
});

const CUT_OFF = { reason: 'no owner responds' } as Facts['cutOff'];

test.each<[string, 'a' | 'b' | 'g', Partial<Facts>]>([
  [
    'notice certificate_expiring b server',
    'b',
    {
      expiries: [
        ['server', 20 * DAY_MS],
        ['ca', 22 * DAY_MS],
      ],
    },
  ],
  ['notice certificate_expiring a server', 'a', { expiries: [['server', 0]] }],
  ['bad shard_down s0', 'b', { shard: 'down' }],
  ['bad shard_degraded s0', 'b', { shard: 'degraded' }],
  ['notice shard_unknown s0', 'g', { shard: 'unknown' }],
  ['bad shard_full s0', 'b', { isFull: true }],
  ['bad cut_off g', 'g', { cutOff: CUT_OFF }],
])('every process reports "%s" that only %s sees, until it ends', async (expected, address, change) => {
  const { scene, ...processes } = await cluster();
  const before = { ...processes[address] };
  Object.assign(processes[address], change);
  await scene.run(SPREAD_MS);
  expect(scene.verdict).toEqual([expected]);
  Object.assign(processes[address], before);
  await scene.run(expected.startsWith('bad') ? 1_000 : SPREAD_MS);
  expect(scene.verdict).toEqual([]);
});

test("an owner's findings end with it, and a gateway's soon after", async () => {
  const { scene, c, g } = await cluster();
  c.shard = 'down';
  g.cutOff = CUT_OFF;
  await scene.run(SPREAD_MS);
  for (const address of ['c', 'g']) scene.running.delete(address);
  expect(scene.verdict).toEqual(['bad cut_off g']);
  await scene.run(FINDINGS_KEPT_MS + 1_000);
  expect(scene.verdict).toEqual([]);
});

test('a member of etcd is down once two surveys in a row have found that', async () => {
  const { scene } = await cluster();
  const { etcd } = scene;
  etcd.down.set('m2', 'connection refused');
  for (const surveys = etcd.surveys; etcd.surveys === surveys;) await scene.run(500);
  expect(scene.verdict).toEqual([]);
  await scene.run(RESURVEY_MS + SPREAD_MS);
  expect(scene.verdict).toEqual(['bad member_down s0 m2']);
  expect(scene.logged).toEqual(Array(3).fill('a member of etcd is down: connection refused'));
  etcd.down.clear();
  await scene.run(RESURVEY_MS + 1_500);
  expect(scene.verdict).toEqual([]);
});

test.each([
  ['NOSPACE', 'bad shard_full s0'],
  ['CORRUPT', 'bad shard_alarm s0'],
])('the alarm %s is "%s"', async (alarm, expected) => {
  const { scene } = await cluster();
  scene.etcd.alarms.push(alarm);
  await scene.run(SURVEY_EVERY_MS + SPREAD_MS);
  expect(scene.verdict).toEqual([expected]);
});

test('a healthy cluster costs one survey per owner with slots, and one call per process, in 10 s', async () => {
  const { scene, c } = await cluster();
  c.slots = 0;
  scene.etcd.surveys = scene.traffic.calls = 0;
  await scene.run(60_000);
  expect([scene.etcd.open, scene.etcd.surveys, scene.traffic.calls]).toEqual([2, 12, 18]);
  for (const address of ['a', 'b']) scene.at(address).close();
  await scene.run(1_000);
  expect(scene.etcd.open).toBe(0);
});

test('keys files are a notice once they have differed for five minutes', async () => {
  const { scene, a, b, c, g } = await cluster();
  b.keys = 'second';
  await scene.run(KEYS_DIFFER_MS - 1_000);
  expect(scene.verdict).toEqual([]);
  await scene.run(SPREAD_MS + 1_000);
  expect(scene.verdict).toEqual(['notice keys_differ cluster']);
  expect(scene.at('g').problems()[0].message).toContain('of b differs from that of a, c, g');
  a.keys = c.keys = 'second';
  g.keys = undefined;
  await scene.run(SPREAD_MS);
  expect(scene.verdict).toEqual([]);
});

test('a gateway that has not reported yet is unknown', async () => {
  const { scene } = await cluster();
  scene.start('late', { isGateway: true });
  expect(scene.at('b').gatewayStates()(scene.running.get('late')!.id)).toBe('unknown');
});

test("a gateway's state is what it reports, unless it has no link", async () => {
  const { scene, g } = await cluster();
  const { id } = scene.running.get('g')!;
  const states = (...addresses: string[]): string[] =>
    addresses.map((one) => scene.at(one).gatewayStates()(id));
  expect(states('a', 'b', 'g')).toEqual(Array(3).fill('serving'));
  g.cutOff = CUT_OFF;
  await scene.run(SPREAD_MS);
  expect(states('a', 'b', 'g')).toEqual(Array(3).fill('cut_off'));
  scene.running.delete('g');
  expect(states('a', 'b')).toEqual(['unreachable', 'unreachable']);
});

test('failed reports are logged once and counted, and are no problem', async () => {
  const scene = new Scene();
  for (const address of ['a', 'b']) scene.start(address);
  scene.traffic.isBroken = true;
  await scene.run(5_000);
  expect([scene.verdict, scene.logged.length, scene.at('b').errors]).toEqual([[], 1, 3]);
});

test('a cluster full of problems sends bounded reports, which keep the bad ones', async () => {
  const scene = new Scene();
  const expiries = Array.from({ length: 40 }, (_, i): [string, number] => [`${i} ${'€'.repeat(60)}`, 0]);
  const all = Array.from({ length: 20 }, (_, i) => scene.start(`p${10 + i}`, { expiries }));
  all[19].isFull = true;
  await scene.run(SPREAD_MS);
  expect(merged(scene.at('p11').problems())[0].code).toBe('shard_full');
  expect(scene.traffic.callBytesMax).toBeLessThan(12_000);
  expect(scene.traffic.resultBytesMax).toBeLessThan(LIMITS.frameBytesMax / 20);
});

test('the manual lists every code', () => {
  const page = readFileSync(new URL('../../../docs/operating/cluster.md', import.meta.url), 'utf8');
  expect(COUNTED_PROBLEMS.filter(({ code }) => !page.includes(`\`${code}\``))).toEqual([]);
});

test('a revoked key in a file is a notice until its entry is deleted', async () => {
  const scene = new Scene();
  scene.start('a');
  const gateway = scene.start('g', { isGateway: true, revokedInFile: ['old1', 'old2'] });
  await scene.run(2 * SPREAD_MS);
  expect(scene.verdict).toEqual(['notice revoked_key_in_file g']);
  expect(scene.at('a').problems()[0].message).toContain('key old1, and 1 more');
  gateway.revokedInFile = [];
  await scene.run(2 * SPREAD_MS);
  expect(scene.verdict).toEqual([]);
});
