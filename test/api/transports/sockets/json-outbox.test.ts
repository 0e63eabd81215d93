/** Several JSON sockets that write to one buffer. */
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { HeldConfirmations } from '../../../../src/api/transports/sockets/held-confirmations.ts';
import { JsonOutbox } from '../../../../src/api/transports/sockets/json-outbox.ts';
import type { SocketWriter } from '../../../../src/api/transports/sockets/socket-writer.ts';
import { systemClock } from '../../../../src/platform/clock.ts';

interface Message {
  readonly value: string;
  readonly inArray: boolean;
}

/** An outbox, and the messages in the frames that it has sent. */
function socket(): { outbox: JsonOutbox; received: Message[]; frames: () => number } {
  const received: Message[] = [];
  let frames = 0;
  const writer: Pick<SocketWriter, 'send' | 'together'> = {
    send(bytes) {
      const frame = JSON.parse(Buffer.from(bytes).toString()) as string | string[];
      for (const value of [frame].flat()) received.push({ value, inArray: Array.isArray(frame) });
      frames++;
    },
    together: (sends) => sends(),
  };
  const outbox = new JsonOutbox(writer as SocketWriter, new HeldConfirmations(systemClock));
  return { outbox, received, frames: () => frames };
}

test('each socket gets its own messages, in order, however they are added', async () => {
  const step = fc.record({
    to: fc.nat(2),
    how: fc.constantFrom('add', 'begin', 'flush'),
    inArray: fc.boolean(),
    length: fc.oneof({ weight: 20, arbitrary: fc.nat(9) }, fc.constantFrom(100_000, 300_000)),
  });
  const property = fc.property(fc.array(step, { size: 'medium' }), (steps) => {
    const sockets = [socket(), socket(), socket()];
    const sent: Message[][] = [[], [], []];
    for (const [i, { to, how, inArray, length }] of steps.entries()) {
      const { outbox } = sockets[to];
      const value = `${i}${'€'.repeat(length)}`;
      if (how === 'flush') outbox.flush();
      else if (how === 'add') outbox.add(`"${value}"`, inArray);
      else outbox.begin(Buffer.byteLength(value) + 2, inArray).text(`"${value}"`);
      if (how !== 'flush') sent[to].push({ value, inArray });
    }
    for (const { outbox } of sockets) outbox.flush();
    expect(sockets.map(({ received }) => received)).toEqual(sent);
  });
  await fc.assert(property, { numRuns: 100 });
});

test('responses to an array share a frame, whether they are strings or bytes', () => {
  const { outbox, received, frames } = socket();
  outbox.add('"a"', true);
  outbox.begin(3, true).text('"b"');
  outbox.add('"c"', true);
  outbox.flush();
  expect([received.length, frames()]).toEqual([3, 1]);
});
