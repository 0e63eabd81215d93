/** Pipelined commits, step by step. The profile `far` of the simulation tries them with random faults. */
import { describe, expect, it } from 'vitest';
import { sleep, type Clock } from '../../../src/platform/clock.ts';
import { journalPrefix, slotKey, termKey } from '../../../src/storage/slots/records.ts';
import { prefixEnd, ShardError, type Commit } from '../../../src/storage/store.ts';
import { acquire, SLOTS, WorkerRig, type RigWorker, type SlotOp } from '../rig.ts';
import type { ParsedResponse } from '../words.ts';

const DISTANCE_MS = 20;
/** Long enough for the next round to be sent. */
const SPACING_MS = 7;

/** What the network does to one round trip. */
interface Fault {
  readonly requestLateMs?: number;
  readonly replyLateMs?: number;
  readonly losesReply?: boolean;
}

interface Call {
  /** Undefined for a read. */
  readonly commit: Commit | undefined;
  readonly sentAt: number;
  endedAt: number;
}

/** One worker whose commits and reads take `distanceMs` longer. */
class FarWorker {
  readonly rig: WorkerRig;
  readonly worker: RigWorker;
  readonly calls: Call[] = [];
  /** For the next round trips, in order. */
  readonly faults: Fault[] = [];
  private readonly clock: Clock;
  private readonly distanceMs: number;
  private names = 0;

  private constructor(rig: WorkerRig, distanceMs: number) {
    this.rig = rig;
    this.distanceMs = distanceMs;
    this.worker = rig.start('a');
    this.clock = this.worker.clock.for(this.worker.domain);
    const { connection } = this.worker;
    const [commit, confirm] = [connection.commit.bind(connection), connection.confirm.bind(connection)];
    connection.faults = { ...connection.faults, delayMs: 0.02 };
    connection.commit = (sent) => this.call(sent, () => commit(sent));
    connection.confirm = (key) => this.call(undefined, () => confirm(key));
  }

  /** Starts the worker, and lets it measure the distance. */
  static async start(distanceMs = DISTANCE_MS): Promise<FarWorker> {
    const far = new FarWorker(await WorkerRig.begin(), distanceMs);
    expect(await far.rig.until(() => far.worker.served.size === SLOTS, 10_000)).toBe(true);
    await far.load(500);
    await far.rig.run(200);
    far.calls.length = 0;
    return far;
  }

  newAcquire(slot = 0): SlotOp {
    const name = `name ${++this.names}`;
    return acquire(slot, `token-${this.names}`, { name });
  }

  /** Sends an acquire each millisecond. Returns the id of each one, and when it was sent. */
  async load(ms: number): Promise<{ id: number; sentAt: number }[]> {
    const sent = [];
    for (let i = 0; i < ms; i++) {
      sent.push({ id: this.worker.send([this.newAcquire(i % SLOTS)])[0], sentAt: this.rig.now });
      await this.rig.run(1);
    }
    return sent;
  }

  /** Sends each op in a round of its own. Returns their ids. */
  async sendRounds(...ops: SlotOp[]): Promise<number[]> {
    const ids: number[] = [];
    for (const op of ops) {
      ids.push(...this.worker.send([op]));
      await this.rig.run(SPACING_MS);
    }
    return ids;
  }

  async responsesTo(ids: readonly number[]): Promise<ParsedResponse[]> {
    const { responses } = this.worker;
    expect(await this.rig.until(() => ids.every((id) => responses.has(id)), 5_000)).toBe(true);
    return ids.map((id) => responses.get(id)!);
  }

  /** Deletes the term's key, and also its journal if a successor is to have cleaned up already. */
  evict(withJournal: boolean): void {
    const { term } = this.worker;
    const journal = { delete: journalPrefix(term), upTo: prefixEnd(journalPrefix(term)) };
    const changes = [{ delete: termKey(term) }, ...(withJournal ? [journal] : [])];
    this.rig.store.txn({ compares: [], changes }, 'test');
  }

  private async call<T>(commit: Commit | undefined, send: () => Promise<T>): Promise<T> {
    const { requestLateMs = 0, replyLateMs = 0, losesReply = false } = this.faults.shift() ?? {};
    const call = { commit, sentAt: this.rig.now, endedAt: Infinity };
    this.calls.push(call);
    if (requestLateMs > 0) await sleep(this.clock, requestLateMs);
    const result = await send();
    await sleep(this.clock, this.distanceMs + replyLateMs);
    call.endedAt = this.rig.now;
    if (losesReply) throw new ShardError('unknown', 'the reply was lost');
    return result;
  }
}

const statuses = (responses: readonly ParsedResponse[]): number[] => responses.map(({ status }) => status);
const readOf = ({ slot, name }: SlotOp, more: Partial<SlotOp> = {}): SlotOp => ({
  kind: 'get',
  slot,
  name,
  ...more,
});
const overlaps = (a: Call, b: Call): boolean => a !== b && a.sentAt < b.endedAt && b.sentAt < a.endedAt;

function expectInOrder(responses: readonly ParsedResponse[]): void {
  const times = responses.map(({ at }) => at);
  expect(times).toEqual(times.toSorted((a, b) => a - b));
}

describe('without faults', () => {
  it('keeps one commit in flight to a nearby shard', async () => {
    const far = await FarWorker.start(3);
    await far.load(200);
    expect(far.calls.length).toBeGreaterThan(20);
    expect(far.calls.filter((a) => far.calls.some((b) => overlaps(a, b)))).toEqual([]);
    far.rig.check();
  });

  it('responds within little more than one round trip to a distant shard, in virtual time', async () => {
    const far = await FarWorker.start();
    const sent = await far.load(500);
    const responses = await far.responsesTo(sent.map(({ id }) => id));
    const latencies = responses.map(({ at }, i) => at - sent[i].sentAt).sort((a, b) => a - b);
    expect(new Set(statuses(responses))).toEqual(new Set([201]));
    expect(latencies[250] / DISTANCE_MS).toBeLessThan(1.25);
    expect(latencies[475] / DISTANCE_MS).toBeLessThan(1.55);
    expectInOrder(responses);
    far.rig.check();
  });

  it('sends a read without waiting for the commit in flight, but responds after it', async () => {
    const far = await FarWorker.start();
    far.faults.push({ replyLateMs: 50 });
    const op = far.newAcquire();
    const responses = await far.responsesTo(await far.sendRounds(op, readOf(op)));
    expect(far.calls[1].commit).toBeUndefined();
    expect(far.calls[1].endedAt).toBeLessThan(far.calls[0].endedAt);
    expect(statuses(responses)).toEqual([201, 200]);
    expectInOrder(responses);
    far.rig.check();
  });

  it('serves no cached read from a grant whose commit is still in flight', async () => {
    const far = await FarWorker.start();
    far.faults.push({}, { requestLateMs: 100 });
    const op = far.newAcquire(2);
    const [first, second] = await far.sendRounds(far.newAcquire(1), op);
    await far.responsesTo([first]);
    const [read] = far.worker.send([readOf(op, { flags: ['cached'] })]);
    expectInOrder(await far.responsesTo([second, read]));
    far.rig.check();
  });

  it('hands slots over only while nothing else is in flight', async () => {
    const far = await FarWorker.start();
    const other = far.rig.start('b');
    while (other.served.size < SLOTS / 4) await far.load(200);
    const slotKeys = new Set([...other.served].map(slotKey));
    const handovers = far.calls.filter(({ commit }) =>
      commit?.changes.some((change) => 'put' in change && slotKeys.has(change.put)),
    );
    expect(handovers.length).toBeGreaterThan(0);
    expect(handovers.filter((a) => far.calls.some((b) => overlaps(a, b)))).toEqual([]);
    far.rig.check();
  });
});

describe('with faults', () => {
  it('sends commits again that have overtaken their predecessor, at the cost of one round trip', async () => {
    const far = await FarWorker.start();
    far.faults.push({}, {}, {}, { requestLateMs: 2 * SPACING_MS });
    const sent = await far.load(300);
    const responses = await far.responsesTo(sent.map(({ id }) => id));
    const latencies = responses.map(({ at }, i) => at - sent[i].sentAt);
    expect(new Set(statuses(responses))).toEqual(new Set([201]));
    expectInOrder(responses);
    expect(far.worker.counters.commitsResent(0)).toBeGreaterThan(1);
    expect(Math.max(...latencies)).toBeLessThan(3.5 * DISTANCE_MS);
    expect(Math.max(...latencies.slice(150))).toBeLessThan(1.55 * DISTANCE_MS);
    far.rig.check();
  });

  it('writes each entry once when all replies are lost', async () => {
    const far = await FarWorker.start();
    far.faults.push({ losesReply: true }, { losesReply: true }, { losesReply: true });
    const ids = await far.sendRounds(far.newAcquire(), far.newAcquire(), far.newAcquire());
    expect(statuses(await far.responsesTo(ids))).toEqual([201, 201, 201]);
    expect((await far.worker.ask(far.newAcquire())).status).toBe(201);
    far.rig.check();
  });

  it('keeps its term when a read is retried after the commit behind it has arrived', async () => {
    const far = await FarWorker.start();
    far.faults.push({ losesReply: true });
    const op = far.newAcquire();
    expect(statuses(await far.responsesTo(await far.sendRounds(readOf(op), op)))).toEqual([200, 201]);
    far.rig.check();
  });

  it.each([
    ['the oldest commit has a reply', false],
    ['the oldest commit is found in the journal', true],
  ])('reports an early commit of an evicted term as unknown if %s', async (_, losesReply) => {
    const far = await FarWorker.start();
    far.faults.push({ losesReply }, { losesReply: true });
    const ids = await far.sendRounds(far.newAcquire(), far.newAcquire());
    far.evict(!losesReply);
    expect(statuses(await far.responsesTo(ids))).toEqual([201, 504]);
  });

  it('rejects a read that was sent early after an eviction', async () => {
    const far = await FarWorker.start();
    const op = far.newAcquire();
    const [granted] = await far.sendRounds(op);
    far.evict(false);
    const [read] = await far.sendRounds(readOf(op));
    expect(statuses(await far.responsesTo([granted, read]))).toEqual([201, 503]);
    far.rig.check();
  });
});
