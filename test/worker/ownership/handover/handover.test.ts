/**
 * Slots that move from one living term to another: for balance, or because their
 * owner is stopping or can't be reached.
 */
import { beforeEach, describe, expect, it, vi } from 'vitest';
import { LIMITS, ttlPadMs } from '../../../../src/platform/limits.ts';
import { decodeSlotRecord, SLOT_PREFIX, TERM_PREFIX } from '../../../../src/storage/slots/records.ts';
import {
  acquire,
  allSlots,
  type SeenMessage,
  WorkerRig,
  plannedWorker,
  type RigWorker,
  setLimits,
  type SlotOp,
  SLOTS,
  SOON_MS,
  FIRST_TOKEN,
  stopWallClocks,
} from '../../rig.ts';

beforeEach(() => stopWallClocks());

/** `a` serves all slots alone, with a claim of 30 s in each. */
async function held(): Promise<{ rig: WorkerRig; a: RigWorker; grantedAt: number }> {
  const rig = await WorkerRig.begin();
  const a = rig.start('a');
  await rig.run(1_000);
  expect(a.served.size).toBe(SLOTS);
  const ids = a.send(allSlots().map((slot) => acquire(slot, 'uuid:first', { owner: 'me' })));
  const grantedAt = rig.now;
  await rig.run(100);
  for (const id of ids) expect(a.responses.get(id)).toMatchObject({ status: 201, fencingToken: FIRST_TOKEN });
  return { rig, a, grantedAt };
}

/** The slots that a worker should own, given the serving workers. */
function share(worker: RigWorker, workers: readonly RigWorker[]): number[] {
  return allSlots().filter((slot) => plannedWorker(slot, workers) === worker);
}

describe('a newcomer', () => {
  it('gets its share once the terms have settled, and nothing before', async () => {
    const { rig, a } = await held();
    const b = rig.start('b');
    await rig.run(LIMITS.rebalanceDelayMs - 100);
    expect(b.term).not.toBe('');
    expect([a.served.size, b.served.size]).toEqual([SLOTS, 0]);
    await rig.run(100 + LIMITS.termPollAloneMs + SOON_MS);
    expect([...b.served].sort((x, y) => x - y)).toEqual(share(b, [a, b]));
    expect([...a.served].sort((x, y) => x - y)).toEqual(share(a, [a, b]));
    expect(rig.owned(b.term)).toEqual(share(b, [a, b]));
    expect(rig.owned(a.term)).toEqual(share(a, [a, b]));
    // After that no slot moves any more.
    const { length } = [...a.announcements, ...b.announcements];
    await rig.run(3 * LIMITS.rebalanceDelayMs);
    expect([...a.announcements, ...b.announcements]).toHaveLength(length);
    rig.check();
  });

  it('serves each slot soon after its loss was announced, and never exceeds the limit on open handovers', async () => {
    setLimits({ handoversOpenMax: 4 });
    const { rig } = await held();
    const b = rig.start('b');
    const from = rig.store.log.length;
    await rig.run(LIMITS.termPollAloneMs + LIMITS.rebalanceDelayMs + 2 * SOON_MS);
    const lostAt = new Map<number, number>();
    for (const message of rig.heard) {
      if (message.kind === 'lost') for (const slot of message.slots) lostAt.set(slot, message.at);
      if (message.kind !== 'owned' || message.by !== b) continue;
      expect(message.term).toBe(b.term);
      for (const slot of message.slots) {
        // This needs a commit, a watch event, taking the slot and a read, each
        // with a round trip of about 1 ms.
        expect(message.at - lostAt.get(slot)!).toBeLessThan(20);
        lostAt.delete(slot);
      }
    }
    expect([lostAt.size, b.served.size > 20]).toEqual([0, true]);
    // The next slots leave as soon as some are taken.
    const losses = rig.heard.filter(({ kind }) => kind === 'lost');
    expect(losses.at(-1)!.at - losses[0].at).toBeLessThan(losses.length * 10);
    const given = new Set<string>();
    let givenMax = 0;
    for (const { key, value } of rig.store.log.slice(from).flatMap(({ changes }) => changes)) {
      if (!key.startsWith(SLOT_PREFIX)) continue;
      if (decodeSlotRecord(value!).next === null) given.delete(key);
      else given.add(key);
      givenMax = Math.max(givenMax, given.size);
    }
    expect(givenMax).toBe(4);
    rig.check();
  });

  it('keeps claims for their remaining time, not for a full TTL', async () => {
    const { rig, grantedAt } = await held();
    await rig.run(16_000);
    const b = rig.start('b');
    await rig.run(LIMITS.rebalanceDelayMs + 1_000);
    const [slot] = b.served;
    const leftMs = grantedAt + 30_000 - rig.now;
    const other = acquire(slot, 'uuid:second');
    const rejected = await b.ask(other);
    expect(rejected).toMatchObject({ status: 409, code: 'lock_held', fencingToken: FIRST_TOKEN });
    expect(Math.abs(rejected.expiresInMs - leftMs)).toBeLessThan(100);
    // All clocks of the model run at the same rate. So the claim ends one safety
    // margin, one tick and two round trips after the promised time.
    await rig.run(grantedAt + 30_000 - rig.now);
    expect(await b.ask(other)).toMatchObject({ status: 409 });
    await rig.run(ttlPadMs(30_000) + 2 * LIMITS.workerTickMs + 50);
    expect(await b.ask(other)).toMatchObject({ status: 201, fencingToken: FIRST_TOKEN + 2 });
    rig.check();
  });

  it('keeps a claim for a full TTL if its renewal is in the same entry as the handover', async () => {
    const { rig, a } = await held();
    await rig.run(10_000);
    const b = rig.start('b');
    await rig.until(() => a.said('terms').some(({ terms }) => terms.length === 2), 1_000);
    await rig.run(LIMITS.rebalanceDelayMs);
    // Renew each slot once, from when the owner reads the living terms until it hands over the first slots.
    const looks = vi.spyOn(a.connection, 'changedAfter');
    const renewed = new Map<number, { id: number; rejected: number }>();
    const left = share(b, [a, b]);
    const lost = (): SeenMessage | undefined => rig.heard.find(({ kind, by }) => kind === 'lost' && by === a);
    for (; lost() === undefined; await rig.run(0.1)) {
      if (looks.mock.lastCall?.[0] !== TERM_PREFIX || left.length === 0) continue;
      const slot = left.shift()!;
      const [id, rejected] = a.send([
        { kind: 'renew', slot, name: `lock ${slot}`, token: 'uuid:first' },
        acquire(slot, 'uuid:second'),
      ]);
      renewed.set(slot, { id, rejected });
    }
    await rig.run(SOON_MS);
    const given = lost() as SeenMessage & { readonly slots: Uint16Array };
    const underWay = [...given.slots].filter((slot) => {
      const renewal = renewed.get(slot);
      return renewal !== undefined && a.responses.get(renewal.id)!.at > given.at;
    });
    expect(underWay).not.toEqual([]);
    for (const slot of given.slots) {
      const { expiresInMs } = await b.ask(acquire(slot, 'uuid:second'));
      if (!renewed.has(slot)) expect(expiresInMs).toBeLessThan(20_000);
      else expect(expiresInMs).toBeGreaterThan(29_000);
    }
    for (const slot of underWay) {
      const { at, expiresInMs } = a.responses.get(renewed.get(slot)!.id)!;
      const now = await b.ask(acquire(slot, 'uuid:second'));
      expect(now.at + now.expiresInMs).toBeGreaterThan(at + expiresInMs - 5);
      // The responses of that entry contain the claim's times although the slot is gone.
      const told = a.responses.get(renewed.get(slot)!.rejected)!;
      expect(told).toMatchObject({ code: 'lock_held', expiresInMs });
    }
    rig.check();
  });

  it('remembers the tokens that ended before the handover, and continues the numbering', async () => {
    const { rig, a } = await held();
    const release = (slot: number): SlotOp => ({
      kind: 'release',
      slot,
      name: `lock ${slot}`,
      token: 'uuid:first',
    });
    await rig.run(1_000);
    a.send(allSlots().map(release));
    const b = rig.start('b');
    await rig.run(LIMITS.rebalanceDelayMs + 1_000);
    for (const slot of b.served) {
      expect(await b.ask(acquire(slot, 'uuid:first'))).toMatchObject({ code: 'not_held' });
      expect(await b.ask(acquire(slot, 'uuid:next'))).toMatchObject({
        status: 201,
        fencingToken: FIRST_TOKEN + 2,
      });
    }
    rig.check();
  });
});
