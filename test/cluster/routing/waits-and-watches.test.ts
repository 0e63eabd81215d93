/** The slot of an op, and waits and watches when the owner of their slot changes. */
import { setImmediate as turn } from 'node:timers/promises';
import { describe, expect, test } from 'vitest';
import { Kind } from '../../../src/platform/op.ts';
import { ALL, FOREIGN, ids, MINE, opOf, Rig, termOf } from './rig.ts';

describe('the slot of an op', () => {
  test('a tag counts in the name only, not in the namespace before it', () => {
    const rig = new Rig();
    rig.own(0, ALL);
    const slotOfKey = (key: string, namespaceLength: number): number => {
      const op = Object.assign(opOf(key, 1), { namespaceLength });
      rig.routing.submit(op);
      return op.slot;
    };
    // Names with the same tag and namespace share a slot; other namespaces have other slots.
    expect(slotOfKey('ns\0{order-7}/a', 3)).toBe(slotOfKey('ns\0b/{order-7}', 3));
    expect(slotOfKey('ns\0{order-7}/a', 3)).not.toBe(slotOfKey('{order-7}/a', 0));
    expect(slotOfKey('ns\0{order-7}/a', 3)).not.toBe(slotOfKey('other\0{order-7}/a', 6));
    // Braces in the namespace are not a tag.
    expect(slotOfKey('{x}\0a', 4)).not.toBe(slotOfKey('{x}\0b', 4));
    expect(slotOfKey('{x}\0{t}a', 4)).toBe(slotOfKey('{x}\0b{t}', 4));
    const { locator } = rig.routing;
    for (const [key, length] of [
      ['ns\0{order-7}/a', 3],
      ['plain', 0],
    ] as const) {
      const bytes = Buffer.from(`..${key}`);
      expect(locator.slotOfKey(bytes, 2, key.length, length)).toBe(slotOfKey(key, length));
    }
  });

  test('submitAt sends an op to the given slot, with the hash of its key', () => {
    const rig = new Rig();
    rig.own(0, ALL);
    const own = opOf('abc', 1);
    rig.routing.submit(own);
    const elsewhere = opOf('abc', 2);
    rig.routing.submitAt(elsewhere, 9);
    expect([elsewhere.slot, elsewhere.hash]).toEqual([9, own.hash]);
    const unrouted = new Rig();
    unrouted.routing.submitAt(opOf('abc', 3), 9);
    expect([...unrouted.routing.wanted()]).toEqual([9]);
  });
});

describe('waits and watches at another process', () => {
  const slot = 5;

  test('are ended when their slot gets another owner, each slot once', () => {
    const rig = new Rig();
    rig.terms(termOf(FOREIGN, 'other'), termOf(MINE, 'me'), termOf('b'.repeat(16), 'third'));
    rig.give(slot, FOREIGN);
    rig.give(6, 'b'.repeat(16));
    expect(rig.ended).toEqual([]);
    rig.give(slot, FOREIGN);
    expect(rig.ended).toEqual([]);
    rig.give(slot, MINE);
    expect(rig.ended).toEqual([{ process: 'other', slots: [slot] }]);
    rig.give(slot);
    rig.give(6, FOREIGN);
    expect(rig.ended.slice(1)).toEqual([{ process: 'third', slots: [6] }]);
    // Slots that this process owned are not reported.
    rig.give(6);
    expect(rig.ended.slice(2)).toEqual([{ process: 'other', slots: [6] }]);
  });

  test('are ended when the term of their owner ends', () => {
    const rig = new Rig();
    rig.terms(termOf(FOREIGN, 'other'));
    rig.give(slot, FOREIGN);
    rig.give(6, FOREIGN);
    rig.terms();
    expect(rig.ended).toEqual([{ process: 'other', slots: [slot, 6] }]);
    rig.give(slot);
    expect(rig.ended.length).toBe(1);
  });
});

describe('a wait that was cancelled while its slot had no owner', () => {
  const slot = 5;
  const wait = (id: number, kind: Kind = Kind.acquire) =>
    Object.assign(opOf('abc', id), { connection: 3, kind, waitMs: 1_000, attempt: 1 });

  test('is not sent; its cancellation and all other ops are, in order', async () => {
    const rig = new Rig();
    for (const op of [wait(1), wait(2), wait(3, Kind.cancel), opOf('abc', 4)]) rig.routing.submitAt(op, slot);
    rig.cancelled.add(1).add(4);
    rig.own(0, ALL);
    await turn();
    expect(ids(rig.sent)).toEqual([2, 3, 4]);
    expect(rig.rejected).toEqual([{ connection: 3, id: 1, code: 'moving' }]);
  });

  test('is not sent over a new link either', () => {
    const rig = new Rig();
    rig.terms(termOf(FOREIGN, 'other'));
    rig.give(slot, FOREIGN);
    rig.link = 'noLink';
    for (const op of [wait(1), wait(3, Kind.cancel)]) rig.routing.submitAt(op, slot);
    rig.cancelled.add(1);
    rig.link = 'taken';
    rig.routing.linkUp('other');
    expect(ids(rig.forwarded)).toEqual([3]);
    expect(ids(rig.rejected)).toEqual([1]);
    expect([...rig.routing.wanted()]).toEqual([]);
  });
});

describe('when the connection of another process closes', () => {
  const slot = 5;
  const wait = (id: number, connection: number) =>
    Object.assign(opOf('abc', id), { slot, connection, kind: Kind.acquire, waitMs: 1_000, attempt: id });

  test('the workers are notified, after the ops that came over it', () => {
    const rig = new Rig();
    rig.own(0, ALL);
    rig.routing.submitForwarded(wait(1, 77), MINE);
    rig.routing.connectionClosed(77);
    expect(rig.gone).toEqual([{ connection: 77, behind: [1] }]);
  });

  test('its waits that have no owner yet are dropped, because no client would get the lock', async () => {
    const rig = new Rig();
    rig.terms(termOf(MINE, 'me'));
    for (const op of [wait(1, 77), wait(2, 78), wait(3, 77)])
      expect(rig.routing.submitForwarded(op, MINE)).toBe(true);
    const get = Object.assign(opOf('abc', 4), { slot, connection: 77 });
    rig.routing.submitForwarded(get, MINE);
    rig.routing.connectionClosed(77);
    rig.own(0, ALL);
    await turn();
    // Other ops are not dropped with the connection.
    expect(ids(rig.sent)).toEqual([2, 4]);
    expect([...rig.routing.wanted()]).toEqual([]);
  });

  test('its slots are served as before', async () => {
    const rig = new Rig();
    rig.terms(termOf(MINE, 'me'));
    rig.routing.submitForwarded(wait(1, 77), MINE);
    rig.routing.connectionClosed(77);
    expect([...rig.routing.wanted()]).toEqual([]);
    rig.own(0, ALL);
    rig.routing.submitForwarded(wait(2, 78), MINE);
    await turn();
    expect(ids(rig.sent)).toEqual([2]);
  });
});
