/** The pacing of new sessions' acquires, with responses and cancellations in any order. */
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { NEW_ACQUIRE_MS } from '../../../src/client/limits.ts';
import * as Op from '../../../src/client/protocol/ops.ts';
import { Call } from '../../../src/client/transport/call.ts';
import type { Host } from '../../../src/client/transport/host.ts';
import { NewSessions } from '../../../src/client/transport/calls/new-sessions.ts';
import { settled } from '../model-world.ts';
import { TRANSPORTS } from '../simulation/program.ts';
import { Stage } from '../stage.ts';

function submitAll(sizes: number[]) {
  const open: Call[] = [];
  const host = { now: () => 0, atTurnEnd: (run) => run() } as Host;
  const pacing = new NewSessions(host, (call) => open.push(call));
  const calls = sizes.flatMap((length, id) => {
    const session = { responses: 0 };
    return Array.from({ length }, (_, i) =>
      Object.assign(new Call(Op.acquire, `${id}/${i}`, '', 0), { session }),
    );
  });
  for (const call of calls) pacing.submit(call);
  return { pacing, calls, open: open as typeof calls };
}

test('new sessions stay within their bounds, and each acquire is sent once', async () => {
  const sizes = fc.array(fc.nat(220), { maxLength: 5 });
  await fc.assert(
    fc.property(sizes, fc.iterator(fc.nat(), { minLength: Infinity }), (counts, draws) => {
      const { pacing, calls, open } = submitAll(counts);
      let [ended, mostOfAll, mostOfOne] = [0, 0, 0];
      for (; open.length > 0; ended++) {
        const fresh = open.filter(({ session }) => session.responses < 100);
        const [call] = open.splice(draws.next().value! % open.length, 1);
        mostOfAll = Math.max(mostOfAll, fresh.length);
        mostOfOne = Math.max(mostOfOne, fresh.filter(({ session }) => session === call.session).length);
        const hasResponse = draws.next().value! % 5 > 0;
        if (hasResponse) call.session.responses++;
        pacing.settle(call, hasResponse);
      }
      expect([ended, mostOfAll <= 256, mostOfOne <= 100]).toEqual([calls.length, true, true]);
    }),
  );
});

test('acquires without a response stop counting, and 100 responses lift the bounds', () => {
  const { pacing, calls, open } = submitAll([1_000]);
  pacing.settle(calls[999]);
  pacing.tick(NEW_ACQUIRE_MS - 1);
  expect(open).toHaveLength(100);
  for (const call of open.slice()) pacing.settle(call, true);
  expect(open).toHaveLength(999);
  const stuck = submitAll([150]);
  stuck.pacing.tick(NEW_ACQUIRE_MS);
  expect(stuck.open).toHaveLength(150);
});

test('a keep-alive passes the deferred acquires, and a read takes those of its lock along', () => {
  const { pacing, calls, open } = submitAll([200]);
  const [keepAlive, read] = [new Call(Op.sessionKeepAlive, '', '', 0), new Call(Op.get, '0/150', '', 0)];
  for (const call of [keepAlive, read]) pacing.submit(call);
  expect(open.slice(100)).toEqual([keepAlive, calls[150], read]);
});

test.each(Object.entries(TRANSPORTS))(
  'over %s, queued waits do not hold up a new session',
  async (_, transport) => {
    const stage = new Stage({ transport });
    await stage.acquire(30_000);
    const session = await settled(stage.world, stage.holdfast.session());
    for (let i = 0; i < 250; i++) void session.elect('lock');
    expect(await settled(stage.world, session.acquire('free'), NEW_ACQUIRE_MS)).toMatchObject({
      name: 'free',
    });
  },
);
