/** The steps that reach all slots of a wide session. */
import { expect, it } from 'vitest';
import { cover } from '../../../../src/api/multi-step/sessions/cover.ts';
import { Kind } from '../../../../src/platform/op.ts';
import { SlotSet } from '../../../../src/platform/slot-set.ts';
import { OpResponse, ResponseBytes } from '../../../../src/protocol/binary/response.ts';
import { describeCoverage } from '../../../../src/protocol/binary/session-slots.ts';

const SLOTS = 256;

it.each(['lowest', 'highest'])(
  'needs few ops while a term hands over its %s slot before each',
  async (end) => {
    const [giver, receiver] = [new SlotSet(), new SlotSet()];
    for (let slot = 0; slot < SLOTS; slot++) giver.add(slot);
    const slotsWithOwnerOf = (slot: number) => (giver.has(slot) ? giver : receiver).copy();
    let ops = 0;
    const respond = (slot: number) => {
      const leaving = end === 'lowest' ? ops++ : SLOTS - ++ops;
      giver.delete(leaving);
      receiver.add(leaving);
      const response = new OpResponse();
      describeCoverage(response, { slots: slotsWithOwnerOf(slot), locks: 0 });
      return { response, source: new ResponseBytes() };
    };
    const calls: any = {
      clock: { now: () => 0 },
      requestTimeoutMs: 1,
      slots: { map: { slotsWithOwnerOf } },
      callAt: (slot: number, _op: unknown, _retryOn: unknown, done: (reply: object) => void) =>
        queueMicrotask(() => done(respond(slot))),
    };
    const renewal = await new Promise((finished) =>
      cover({
        calls,
        slots: giver.copy(),
        receivedAt: 0,
        fill: (op) => void (op.kind = Kind.stubRenew),
        finished,
      }),
    );
    expect(renewal).toMatchObject({ result: 'renewed' });
    expect(ops).toBeLessThanOrEqual(3);
  },
);
