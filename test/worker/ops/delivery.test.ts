/** The responses of a round on their way from a worker to the connections of the front. */
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { CODES } from '../../../src/platform/errors.ts';
import { Connections } from '../../../src/api/connections/connections.ts';
import { reject } from '../../../src/worker/ops/responses/decide.ts';
import { Round, TicketField } from '../../../src/worker/ops/responses/round.ts';
import { LIMITS } from '../../../src/platform/limits.ts';
import { WorkerCounters } from '../../../src/platform/metrics/counters.ts';
import { Kind, Op } from '../../../src/platform/op.ts';
import { RESPONSE_ID_AT } from '../../../src/protocol/binary/response.ts';
import { systemClock } from '../../../src/platform/clock.ts';
import type { WorkerDependencies } from '../../../src/worker/shard/dependencies.ts';
import { Expiry } from '../../../src/worker/ops/slots/expiry.ts';
import { WorkerHost } from '../../../src/worker/loop/worker-host.ts';

const CLIENTS = 3;

/** `count` responses in a row for one client, each with `padding` further bytes. */
type Run = readonly [client: number, count: number, padding: number];

/** Returns the ids that each client is to get and those that it got, and the size of each message. */
function deliver(runs: readonly Run[]) {
  const connections = new Connections();
  const got = Array.from({ length: CLIENTS }, (): number[] => []);
  const numbers = got.map((ids) => listen(connections, ids));
  const wanted = got.map((): number[] => []);
  const round = new Round();
  const op = Object.assign(new Op(), { kind: Kind.get });
  for (const [client, count, padding] of runs) {
    op.connection = numbers[client];
    for (let i = 0; i < count; i++) {
      wanted[client].push(++op.id);
      reject(round, op, CODES.overloaded.wire);
      padLastResponse(round, padding);
    }
  }
  const sizes: number[] = [];
  const dependencies = {
    slots: 0,
    clock: systemClock,
    counters: new WorkerCounters(new SharedArrayBuffer(WorkerCounters.bytes(1)), ['s0']),
    emit(message) {
      if (message.kind !== 'responses') return;
      sizes.push(message.length);
      connections.responses(message.buffer, message.length);
      buffers.give(message.buffer);
    },
  } as WorkerDependencies;
  const { delivery, buffers } = new WorkerHost(dependencies, [], new Expiry(0, () => {}));
  delivery.reject(round, 0);
  return { wanted, got, sizes };
}

function listen(connections: Connections, ids: number[]): number {
  return connections.add({
    responses({ view }, at, end) {
      for (; at < end; at += view.getUint32(at, true)) ids.push(view.getUint32(at + RESPONSE_ID_AT, true));
      expect(at).toBe(end);
    },
    reject() {},
    flush() {},
    sweep() {},
    shutDown() {},
  });
}

function padLastResponse({ responses, words, count }: Round, bytes: number): void {
  responses.ensure(bytes);
  responses.length += bytes;
  const ticket = (count - 1) * TicketField.TICKET_WORDS;
  const start = words[ticket + TicketField.START];
  words[ticket + TicketField.END] = responses.length;
  responses.view.setUint32(start, responses.length - start, true);
}

describe('the responses of a round', () => {
  it('arrive whole and in order, in messages that fit into shared memory', async () => {
    const run = fc.tuple(fc.nat(CLIENTS - 1), fc.nat(300), fc.nat(2_000));
    const property = fc.property(fc.array(run), (runs) => {
      const { wanted, got, sizes } = deliver(runs);
      expect(got).toEqual(wanted);
      expect(Math.max(...sizes)).toBeLessThanOrEqual(LIMITS.batchSealBytes);
    });
    await fc.assert(property);
  });

  it('are one message if they are few', () => {
    expect(deliver([0, 1, 0, 2].map((client) => [client, 64, 0])).sizes).toHaveLength(1);
  });

  it('keep their order around one that is too large for shared memory', () => {
    const { wanted, got, sizes } = deliver([0, LIMITS.batchSealBytes, 0].map((padding) => [0, 1, padding]));
    expect(got).toEqual(wanted);
    expect(sizes.map((size) => size > LIMITS.batchSealBytes)).toEqual([false, true, false]);
  });
});
