/** Ops that are forwarded to other processes, and ops that other processes forward here. */
import { setImmediate as turn } from 'node:timers/promises';
import { beforeEach, describe, expect, onTestFinished, test, vi } from 'vitest';
import { OpenForwards } from '../../../src/cluster/routing/forwarding/open-forwards.ts';
import { LIMITS } from '../../../src/platform/limits.ts';
import { Kind, OpFlag } from '../../../src/platform/op.ts';
import { ALL, FOREIGN, ids, MINE, opOf, Rig, SLOTS, termOf, TIMEOUT_MS } from './rig.ts';

let rig: Rig;

beforeEach(() => {
  rig = new Rig();
});

describe('forwarding', () => {
  test('goes only to the live term of another process that the map names', () => {
    const slot = rig.submit('a', 1);
    rig.give(slot, FOREIGN);
    expect(rig.forwarded).toEqual([]);
    rig.terms(termOf(FOREIGN, 'other'));
    expect(rig.forwarded).toEqual([{ term: FOREIGN, id: 1, slot, receivedAt: 0 }]);
    rig.submit('a', 2, 7);
    expect(rig.forwarded[1]).toEqual({ term: FOREIGN, id: 2, slot, receivedAt: 7 });
    rig.terms();
    rig.submit('a', 3);
    rig.routing.forwardDone(slot);
    rig.routing.forwardDone(slot);
    rig.terms(termOf(FOREIGN, 'me'));
    expect(ids(rig.forwarded)).toEqual([1, 2]);
    rig.give(slot);
    rig.terms(termOf(FOREIGN, 'other'));
    expect(ids(rig.forwarded)).toEqual([1, 2]);
  });

  test('a worker of this process is preferred, but gets no op while forwards of the slot are in flight', async () => {
    rig.terms(termOf(FOREIGN, 'other'));
    const slot = rig.submit('a', 1);
    rig.give(slot, FOREIGN);
    expect(ids(rig.forwarded)).toEqual([1]);
    rig.own(0, Uint16Array.of(slot));
    rig.submit('a', 2);
    await turn();
    expect(rig.sent).toEqual([]);
    rig.routing.forwardDone(slot);
    rig.submit('a', 3);
    await turn();
    expect(ids(rig.sent)).toEqual([2, 3]);
    expect(ids(rig.forwarded)).toEqual([1]);
  });

  test('goes to one term at a time', () => {
    const second = 'eeeeeeeeeeeeeeee';
    rig.terms(termOf(FOREIGN, 'other'), termOf(second, 'third'));
    const slot = rig.submit('a', 1);
    rig.give(slot, FOREIGN);
    rig.give(slot, second);
    rig.submit('a', 2);
    expect(ids(rig.forwarded)).toEqual([1]);
    rig.routing.forwardDone(slot);
    expect(rig.forwarded.map(({ term, id }) => [term, id])).toEqual([
      [FOREIGN, 1],
      [second, 2],
    ]);
  });

  test('ops wait for a link, and are rejected when the link is full', () => {
    rig.link = 'noLink';
    rig.terms(termOf(FOREIGN, 'other'));
    const slot = rig.submit('a', 1);
    rig.give(slot, FOREIGN);
    rig.submit('a', 2);
    expect(rig.forwarded).toEqual([]);
    rig.link = 'taken';
    rig.routing.linkUp('somebody');
    expect(rig.forwarded).toEqual([]);
    rig.routing.linkUp('other');
    expect(ids(rig.forwarded)).toEqual([1, 2]);
    rig.link = 'full';
    rig.submit('a', 3);
    expect(rig.rejected).toEqual([{ connection: 5, id: 3, code: 'overloaded' }]);
  });

  test('rejected ops are sent again first, after a delay, when all of them are back', () => {
    rig.terms(termOf(FOREIGN, 'other'));
    const slot = rig.submit('a', 1);
    rig.give(slot, FOREIGN);
    rig.submit('a', 2);
    rig.submit('a', 3);
    const back = (id: number): void =>
      rig.routing.returned(Object.assign(opOf('a', id), { slot, flags: OpFlag.full | OpFlag.forwarded }), id);
    rig.routing.forwardDone(slot);
    back(2);
    rig.submit('a', 4);
    rig.clock.advance(2 * LIMITS.notOwnerRetryMs);
    expect(ids(rig.forwarded)).toEqual([1, 2, 3]);
    back(3);
    rig.clock.advance(LIMITS.notOwnerRetryMs - 1);
    expect(ids(rig.forwarded)).toEqual([1, 2, 3]);
    rig.clock.advance(1);
    expect(ids(rig.forwarded)).toEqual([1, 2, 3, 2, 3, 4]);
  });

  test('rejected ops are sent again in their first order, however they came back', () => {
    rig.terms(termOf(FOREIGN, 'other'));
    const slot = rig.submit('a', 1);
    rig.give(slot, FOREIGN);
    for (const id of [2, 3, 4]) rig.submit('a', id);
    for (const id of [3, 4, 2]) rig.routing.returned(Object.assign(opOf('a', id), { slot }), id);
    rig.submit('a', 5);
    // The response to the first op arrives last.
    rig.routing.forwardDone(slot);
    rig.clock.advance(LIMITS.notOwnerRetryMs);
    expect(ids(rig.forwarded).slice(4)).toEqual([2, 3, 4, 5]);
  });

  test('a flood of rejected ops does not search all delays for each op', () => {
    const searches = vi.spyOn(OpenForwards.prototype, 'nextRetryAt', 'get');
    onTestFinished(() => searches.mockRestore());
    rig.terms(termOf(FOREIGN, 'other'));
    const slot = rig.submit('a', 0);
    rig.give(slot, FOREIGN);
    for (let id = 1; id < 100; id++) rig.submit('a', id);
    for (let id = 0; id < 100; id++) rig.routing.returned(Object.assign(opOf('a', id), { slot }), id);
    expect(searches).toHaveBeenCalledTimes(1);
    rig.clock.advance(LIMITS.notOwnerRetryMs);
    expect(rig.forwarded).toHaveLength(200);
  });

  test('the delay doubles while the owner keeps rejecting, until something changes', () => {
    rig.terms(termOf(FOREIGN, 'other'));
    const slot = rig.submit('a', 1);
    rig.give(slot, FOREIGN);
    const reject = (): void => rig.routing.returned(Object.assign(opOf('a', 1), { slot }), 1);
    let asked = 1;
    for (const waitMs of [20, 40, 80, 160, 320, 500, 500]) {
      reject();
      rig.clock.advance(waitMs - 1);
      expect(rig.forwarded.length).toBe(asked);
      rig.clock.advance(1);
      expect(rig.forwarded.length).toBe(++asked);
    }
    rig.routing.forwardDone(slot);
    rig.submit('a', 1);
    reject();
    rig.clock.advance(20);
    expect(rig.forwarded.length).toBe(asked + 2);
  });

  test('ops go to a new owner without a delay', () => {
    const second = 'eeeeeeeeeeeeeeee';
    rig.terms(termOf(FOREIGN, 'other'), termOf(second, 'third'));
    const slot = rig.submit('a', 1);
    rig.give(slot, FOREIGN);
    rig.routing.returned(Object.assign(opOf('a', 1), { slot }), 1);
    expect(ids(rig.forwarded)).toEqual([1]);
    rig.give(slot, second);
    expect(rig.forwarded.map(({ term }) => term)).toEqual([FOREIGN, second]);
    rig.give(slot, FOREIGN);
    rig.routing.returned(Object.assign(opOf('a', 1), { slot }), 1);
    expect(rig.forwarded.map(({ term }) => term)).toEqual([FOREIGN, second, FOREIGN]);
  });

  test('forwards to a term that ended are abandoned after a short time', () => {
    const second = 'eeeeeeeeeeeeeeee';
    rig.terms(termOf(FOREIGN, 'other'), termOf(second, 'other'));
    const slot = rig.submit('a', 1);
    const other = rig.submit('b', 2);
    rig.give(slot, FOREIGN);
    rig.give(other, second);
    rig.terms(termOf(second, 'other'));
    expect(rig.abandoned).toEqual([]);
    rig.clock.advance(LIMITS.termPollMs);
    expect(rig.abandoned).toEqual([{ process: 'other', slots: [slot] }]);
    // No forward is in flight to the term, or the term is live again.
    rig.routing.forwardDone(slot);
    rig.terms();
    rig.terms(termOf(second, 'other'), termOf(FOREIGN, 'other'));
    rig.terms(termOf(second, 'other'));
    rig.clock.advance(LIMITS.termPollMs);
    expect(rig.abandoned.length).toBe(1);
  });

  test('a page of a listing is not sent again', () => {
    rig.routing.returned(Object.assign(opOf('', 3), { kind: Kind.list, slot: 0 }), 3);
    expect(rig.rejected).toEqual([{ connection: 5, id: 3, code: 'moving' }]);
  });
});

describe('an op that another process forwarded here', () => {
  test('is admitted if a worker serves the slot under the term that it names', async () => {
    rig.own(1, ALL, 's0', MINE);
    expect(rig.submitForwarded(9, 1, MINE)).toBe(true);
    expect(rig.submitForwarded(9, 2, FOREIGN)).toBe(false);
    await turn();
    expect(rig.sent.map(({ worker, id, slot }) => [worker, id, slot])).toEqual([[1, 1, 9]]);
    expect(rig.submitForwarded(SLOTS, 3, MINE)).toBe(false);
  });

  test('waits for a term that was given the slot, and is never forwarded again', async () => {
    rig.terms(termOf(MINE, 'me'), termOf(FOREIGN, 'other'));
    rig.give(9, FOREIGN);
    expect(rig.submitForwarded(9, 1, FOREIGN)).toBe(false);
    // The sender may know of a change before this process does.
    expect(rig.submitForwarded(9, 2, MINE)).toBe(true);
    rig.give(9, MINE);
    expect([...rig.routing.wanted()]).toEqual([9]);
    rig.own(0, Uint16Array.of(9), 's0', MINE);
    await turn();
    expect(ids(rig.sent)).toEqual([2]);
    expect([rig.forwarded, rig.rejectedAsNotOwner, rig.rejected]).toEqual([[], [], []]);
  });

  test('is returned in order when the slot moves to another process, also from a worker', async () => {
    rig.terms(termOf(MINE, 'me'), termOf(FOREIGN, 'other'));
    rig.own(0, Uint16Array.of(9), 's0', MINE);
    rig.submitForwarded(9, 1, MINE);
    rig.submitForwarded(9, 2, MINE);
    await turn();
    const lost = rig.lose(0, Uint16Array.of(9), 's0', false);
    rig.give(9, FOREIGN);
    expect(rig.submitForwarded(9, 3, MINE)).toBe(true);
    const guest = { slot: 9, connection: 77, flags: OpFlag.forwarded };
    rig.bounce(Object.assign(opOf('abc', 1), guest), Object.assign(opOf('abc', 2), guest));
    expect(rig.rejectedAsNotOwner).toEqual([]);
    rig.settle(0, lost);
    expect(ids(rig.rejectedAsNotOwner)).toEqual([1, 2, 3]);
    expect(rig.submitForwarded(9, 4, MINE)).toBe(false);
    rig.give(9, MINE);
    expect(rig.submitForwarded(9, 5, MINE)).toBe(true);
    rig.terms(termOf(FOREIGN, 'other'));
    expect(ids(rig.rejectedAsNotOwner)).toEqual([1, 2, 3, 5]);
    expect(rig.forwarded).toEqual([]);
  });

  test('does not wait for the forwards of this process', async () => {
    rig.terms(termOf(MINE, 'me'), termOf(FOREIGN, 'other'));
    const slot = rig.submit('a', 1);
    rig.give(slot, FOREIGN);
    rig.own(0, Uint16Array.of(slot), 's0', MINE);
    rig.submit('a', 2);
    expect(rig.submitForwarded(slot, 3, MINE)).toBe(true);
    await turn();
    expect(ids(rig.sent)).toEqual([3]);
  });

  // The sender abandoned it when the term ended, and another owner may have completed newer ops since.
  test('never goes to a later term of this process', async () => {
    const later = 'bbbbbbbbbbbbbbbb';
    const guest = { slot: 9, connection: 77, flags: OpFlag.forwarded };
    rig.terms(termOf(MINE, 'me'), termOf(later, 'me'));
    rig.own(0, Uint16Array.of(9), 's0', MINE);
    rig.submitForwarded(9, 1, MINE);
    await turn();
    const lost = rig.lose(0, Uint16Array.of(9), 's0', false);
    // Nothing is rejected while older ops are on their way back: it would overtake them.
    rig.submitForwarded(9, 2, MINE);
    rig.own(0, Uint16Array.of(9), 's0', later);
    rig.submitForwarded(9, 3, later);
    rig.bounce(Object.assign(opOf('abc', 1), guest));
    expect(rig.rejectedAsNotOwner).toEqual([]);
    rig.settle(0, lost);
    expect(ids(rig.rejectedAsNotOwner)).toEqual([1, 2, 3]);
    expect(rig.submitForwarded(9, 4, MINE)).toBe(false);
    expect(rig.submitForwarded(9, 5, later)).toBe(true);
    await turn();
    expect(ids(rig.sent)).toEqual([1, 5]);
  });

  test('keeps its position when the next worker loses the slot before it could serve it', async () => {
    const later = 'bbbbbbbbbbbbbbbb';
    rig.terms(termOf(MINE, 'me'), termOf(later, 'me'));
    rig.own(1, Uint16Array.of(9), 's0', MINE);
    rig.submitForwarded(9, 1, MINE);
    // Worker 1 has lost the slot, and announces that later.
    rig.own(0, Uint16Array.of(9), 's0', later);
    rig.submitForwarded(9, 2, MINE);
    rig.lose(0, Uint16Array.of(9), 's0', true, later);
    await turn();
    expect(rig.rejectedAsNotOwner).toEqual([]);
    expect(rig.sent.map(({ worker, id }) => [worker, id])).toEqual([
      [1, 1],
      [1, 2],
    ]);
  });

  test('is rejected when another term than the one it names gets the slot', async () => {
    const later = 'bbbbbbbbbbbbbbbb';
    rig.terms(termOf(MINE, 'me'), termOf(later, 'me'));
    rig.give(9, MINE);
    rig.submitForwarded(9, 1, MINE);
    rig.own(0, Uint16Array.of(9), 's0', later);
    expect(ids(rig.rejectedAsNotOwner)).toEqual([1]);
    rig.give(8, MINE);
    rig.submitForwarded(8, 2, MINE);
    rig.terms(termOf(later, 'me'));
    expect(ids(rig.rejectedAsNotOwner)).toEqual([1, 2]);
    await turn();
    expect(rig.sent).toEqual([]);
  });

  test('is rejected when its time is over, even if older ops are in front of it', () => {
    rig.terms(termOf(MINE, 'me'));
    rig.give(9, MINE);
    rig.submitForwarded(9, 1, MINE, 600);
    rig.submitForwarded(9, 2, MINE, 100);
    rig.submitForwarded(9, 3, MINE, 700);
    rig.routing.sweep(TIMEOUT_MS + 101);
    expect(rig.rejected).toEqual([{ connection: 77, id: 2, code: 'moving' }]);
    rig.routing.sweep(TIMEOUT_MS + 601);
    expect(ids(rig.rejected)).toEqual([2, 1]);
  });

  test('is rejected when this process is about to stop', async () => {
    rig.terms(termOf(MINE, 'me'));
    rig.give(9, MINE);
    rig.submitForwarded(9, 1, MINE);
    rig.routing.rejectForwarded();
    expect(ids(rig.rejectedAsNotOwner)).toEqual([1]);
    rig.own(0, ALL, 's0', MINE);
    expect(rig.submitForwarded(9, 2, MINE)).toBe(false);
  });

  test('is rejected at once after the drain, when no worker is left to send ops back', () => {
    rig.terms(termOf(MINE, 'me'));
    rig.own(0, ALL, 's0', MINE);
    rig.routing.rejectForwarded();
    rig.routing.drained();
    rig.lose(0, ALL, 's0', false);
    expect(rig.submitForwarded(9, 1, MINE)).toBe(false);
    const list = Object.assign(opOf('', 2), { kind: Kind.list, slot: 0 });
    expect(rig.routing.submitForwarded(list, MINE)).toBe(false);
  });

  test('a page of a listing goes to the worker of the term that it names', async () => {
    rig.terms({ ...termOf(MINE, 'me'), worker: 2 });
    const list = Object.assign(opOf('', 1), { kind: Kind.list, slot: 0, connection: 77, hash: 4_711 });
    expect(rig.routing.submitForwarded(list, FOREIGN)).toBe(false);
    expect(rig.routing.submitForwarded(list, MINE)).toBe(true);
    expect(list.hash).toBe(0);
    await turn();
    expect(rig.sent.map(({ worker, id }) => [worker, id])).toEqual([[2, 1]]);
  });
});
