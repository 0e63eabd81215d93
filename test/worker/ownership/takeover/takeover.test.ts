/** Which slot records a term may take. Its knowledge may be out of date, so the transaction decides. */
import { describe, expect, it } from 'vitest';
import { type NewOwner, takeSlots } from '../../../../src/worker/ownership/takeover/takeover.ts';
import { Arenas } from '../../../../src/lock/table/arena.ts';
import { Handovers } from '../../../../src/worker/ownership/handover/handovers.ts';
import { SlotTaker, type TakingHost, type TakingShard } from '../../../../src/worker/ownership/slot-taker.ts';
import type { Term } from '../../../../src/worker/term/term.ts';
import type { ShardReport } from '../../../../src/worker/shard/shard-report.ts';
import { SlotView } from '../../../../src/worker/shard/view/slot-view.ts';
import type { Placement } from '../../../../src/storage/slots/placement/placement.ts';
import { ownerOf } from '../../../../src/storage/slots/rendezvous.ts';
import {
  encodeRecord,
  encodeTermRecord,
  NEW_SLOT,
  slotKey,
  termKey,
  type SlotRecord,
  type TermRecord,
} from '../../../../src/storage/slots/records.ts';
import { Domain } from '../../../sim/world/scheduler.ts';
import { allSlots, WorkerRig } from '../../rig.ts';
import { readTerms } from '../../../../src/worker/shard/view/term-changes.ts';

const ME = 'a'.repeat(16);
const OTHER = 'b'.repeat(16);
const DEAD = 'd'.repeat(16);
const SLOT = 7;

function termRecord(process: string): TermRecord {
  return { process, address: '', version: '', lane: 0, born: 1, state: 'serving', seq: 0 };
}

function placed(...terms: readonly string[]): Placement {
  return {
    ownerOf: (slot) => ownerOf(slot, terms),
    successorOf: (dead) =>
      ownerOf(
        Buffer.from(dead).reduce((sum, byte) => sum + byte, 0),
        terms,
      ),
  };
}

/**
 * Creates a shard with the given records. OTHER owns all other slots. ME and OTHER
 * are alive. `knows`: the terms that ME has seen.
 */
async function scene(
  records: Readonly<Record<number, Partial<SlotRecord>>>,
  knows: readonly string[] = [ME, OTHER],
  more: Partial<NewOwner> = {},
) {
  const rig = await WorkerRig.begin();
  const domain = new Domain('me');
  const { connection, clock } = rig.connect('me', domain);
  const write = (key: string, value: Uint8Array): void =>
    void rig.store.txn({ compares: [], changes: [{ put: key, value }] }, 'test');
  for (const term of [ME, OTHER]) write(termKey(term), encodeTermRecord(termRecord(term)));
  const set = (slot: number, record: Partial<SlotRecord>): void =>
    write(slotKey(slot), encodeRecord({ ...NEW_SLOT, ...record }));
  for (const slot of allSlots()) set(slot, records[slot] ?? { owner: OTHER });
  const play = async <T>(call: Promise<T>): Promise<T> => {
    await rig.run(100);
    return call;
  };
  const view = new SlotView(connection, clock.for(domain), {
    ownersChanged: () => undefined,
    keyWritten: () => undefined,
  });
  await play(view.read());
  const living = new Map(knows.map((term) => [term, termRecord(term)]));
  const me: NewOwner = {
    term: ME,
    onlyIf: [],
    living,
    placement: placed(...knows),
    onlyHandedOver: false,
    wanted: new Set(),
    txnsAtOnce: Infinity,
    nextSeq: () => 9,
    isServing: () => false,
    isHandingOver: () => false,
    ...more,
  };
  const take = () => play(takeSlots(connection, me, view));
  return { rig, connection, clock: clock.for(domain), view, set, play, take };
}

const MINE = { term: ME, from: 9, to: null };

describe('a slot', () => {
  it('that was handed to this term is taken, even by a term that has just begun, and keeps its remaining times', async () => {
    for (const onlyHandedOver of [false, true]) {
      const { rig, take } = await scene({ [SLOT]: { next: ME } }, [ME, OTHER], { onlyHandedOver });
      const record = { ...NEW_SLOT, owner: ME, next: null, segments: [MINE] };
      expect(await take()).toEqual({
        taken: [{ slot: SLOT, record, direct: true, revision: expect.any(Number) }],
        complete: true,
        more: false,
      });
      expect(rig.record(SLOT)).toEqual(record);
    }
  });

  it('that was handed to another is taken by nobody else while that term lives', async () => {
    const { rig, take } = await scene({ [SLOT]: { next: OTHER } });
    expect(await take()).toEqual({ taken: [], complete: true, more: false });
    expect(rig.record(SLOT)).toMatchObject({ owner: null, next: OTHER });
  });

  it('that was handed to a term that is over is taken by its successor, with full TTLs', async () => {
    const { take } = await scene({ [SLOT]: { next: DEAD } }, [ME, OTHER], {
      placement: placed(ME),
    });
    expect(await take()).toMatchObject({
      taken: [{ slot: SLOT, direct: false, record: { owner: ME, next: null } }],
    });
  });

  it('of an ended term is taken only by its successor, which appends a segment to the existing ones', async () => {
    const segments = [{ term: DEAD, from: 3, to: null }];
    const { rig, take } = await scene({ [SLOT]: { owner: DEAD, segments } }, [ME, OTHER], {
      placement: placed(ME),
    });
    expect(await take()).toMatchObject({
      taken: [{ slot: SLOT, direct: false }],
      complete: true,
      more: false,
    });
    expect(rig.record(SLOT)).toMatchObject({ owner: ME, segments: [...segments, MINE] });
    const notSuccessor = await scene({ [SLOT]: { owner: DEAD } }, [ME, OTHER], { placement: placed(OTHER) });
    expect(await notSuccessor.take()).toEqual({ taken: [], complete: true, more: false });
  });

  it('that never had an owner is taken by its assigned term, once all workers of the process have begun', async () => {
    const none = Object.fromEntries(allSlots().map((slot) => [slot, {}]));
    const early = await scene(none, [ME, OTHER], { onlyHandedOver: true });
    expect(await early.take()).toEqual({ taken: [], complete: true, more: false });
    const { rig, take } = await scene(none);
    const { taken } = await take();
    expect(taken.length).toBeGreaterThan(20);
    expect(taken.length).toBeLessThan(44);
    expect(rig.owned(ME)).toEqual(taken.map(({ slot }) => slot).sort((a, b) => a - b));
  });

  it('that names this term and is not served is served, with full TTLs and without a Txn', async () => {
    const record = { owner: ME, segments: [MINE] };
    const { rig, take } = await scene({ [SLOT]: record });
    const { revision } = rig.store;
    expect(await take()).toMatchObject({
      taken: [{ slot: SLOT, direct: false, record }],
      complete: true,
      more: false,
    });
    expect(rig.store.revision).toBe(revision);
    for (const busy of ['isServing', 'isHandingOver']) {
      const serving = await scene({ [SLOT]: record }, [ME, OTHER], {
        [busy]: (slot: number) => slot === SLOT,
      });
      expect(await serving.take()).toEqual({ taken: [], complete: true, more: false });
    }
  });

  it('that still names this term while it moves to another shard is not served again', async () => {
    const mine = { owner: ME, segments: [MINE] };
    const { connection, clock, view, play } = await scene({ [SLOT]: mine, [SLOT + 1]: mine });
    const term = { id: ME } as Term;
    const served: number[] = [];
    const shard: Partial<TakingShard> = {
      store: connection,
      regions: [],
      ownedSlots: new Map(),
      arenas: new Arenas(),
      handovers: new Handovers(),
      report: { log() {}, setFailing() {} } as unknown as ShardReport,
      currentTerm: term,
      nextSeq: MINE.from,
      serve: (slots) => served.push(...slots.map(({ slot }) => slot.number)),
    };
    const keeps = (slot: number): boolean => slot === SLOT;
    const host = {
      clock,
      requestTimeoutMs: 1_000,
      dependencies: { clock },
      wanted: new Set(),
      renewing: new Set(),
      slots: { keeps },
    };
    const taker = new SlotTaker(shard as TakingShard, host as unknown as TakingHost, view);
    const { living } = await play(readTerms(connection));
    await play(taker.take(term, living, placed(ME, OTHER), false));
    expect(served).toEqual([SLOT + 1]);
  });

  it('that is served is not taken again by a term that does not know yet that it is over', async () => {
    for (const record of [{ owner: DEAD }, { next: DEAD }, { next: ME }]) {
      const { rig, take } = await scene({ [SLOT]: record }, [ME, OTHER], {
        placement: placed(ME),
        isServing: (slot) => slot === SLOT,
      });
      expect(await take()).toEqual({ taken: [], complete: true, more: false });
      expect(rig.record(SLOT)).toMatchObject(record);
    }
  });
});

describe('taking a slot', () => {
  it('of a slot whose owner is alive fails and changes nothing, even if this worker has not seen that owner', async () => {
    for (const record of [{ owner: OTHER }, { next: OTHER }]) {
      const { rig, take } = await scene({ [SLOT]: record }, [ME], { isServing: (slot) => slot !== SLOT });
      const { revision } = rig.store;
      expect(await take()).toEqual({ taken: [], complete: false, more: false });
      expect(rig.store.revision).toBe(revision);
    }
  });

  it('of a record that another term has changed fails, and reports that the view is outdated', async () => {
    const { rig, view, set, take } = await scene({ [SLOT]: { next: ME } });
    view.close();
    set(SLOT, { owner: OTHER });
    expect(await take()).toEqual({ taken: [], complete: false, more: false });
    expect(rig.record(SLOT).owner).toBe(OTHER);
  });

  it('that crosses regions begins with the slots that requests wait for, and leaves some for later', async () => {
    const dead = Object.fromEntries(allSlots().map((slot) => [slot, { owner: DEAD }]));
    const last = allSlots().at(-1)!;
    const { take } = await scene(dead, [ME], { wanted: new Set([last]), txnsAtOnce: 1 });
    const first = await take();
    expect(first).toMatchObject({ complete: true, more: true });
    expect(first.taken[0].slot).toBe(last);
    const second = await take();
    expect(second).toMatchObject({ complete: true, more: false });
    expect(new Set(second.taken.map(({ slot }) => slot))).toEqual(new Set(allSlots()));
  });

  it('of many slots is split into transactions, and one that fails does not undo the others', async () => {
    const dead = Object.fromEntries(allSlots().map((slot) => [slot, { owner: DEAD }]));
    const { rig, view, set, take } = await scene(dead, [ME]);
    view.close();
    // The last slot is in the second transaction.
    set(63, { owner: OTHER });
    const { taken, complete } = await take();
    expect(complete).toBe(false);
    expect(taken.map(({ slot }) => slot)).toEqual(allSlots().slice(0, 63));
    expect(rig.owned(OTHER)).toEqual([63]);
  });

  it('determines the living terms from the keys that exist', async () => {
    const { connection, play } = await scene({});
    expect([...(await play(readTerms(connection))).living.keys()].sort()).toEqual([ME, OTHER]);
  });
});
