/** Renewals, keep-alives and releases pass new work, except on their own lock. */
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { UNREAD_CALLS_HARD_MAX, UNREAD_CALLS_MAX } from '../../../src/client/limits.ts';
import * as Op from '../../../src/client/protocol/ops.ts';
import { Call } from '../../../src/client/transport/call.ts';
import { FlowControl } from '../../../src/client/transport/flow-control.ts';
import { upkeepFirst } from '../../../src/client/transport/upkeep.ts';
import { settled } from '../model-world.ts';
import { TRANSPORTS } from '../simulation/program.ts';
import { Stage } from '../stage.ts';

const UPKEEP = [Op.renew, Op.release, Op.downgrade];
const NAMES = ['a', 'b', 'c'];

const callOf = (op: number, name: string): Call => new Call(op, name, '', 0);
const reads = (count: number, name: string): Call[] =>
  Array.from({ length: count }, () => callOf(Op.get, name));

test.each(Object.entries(TRANSPORTS))('upkeep has a message of its own over %s', async (_, transport) => {
  const stage = new Stage({ transport });
  const { holdfast, world, service } = stage;
  const [kept, released] = await settled(world, holdfast.acquireAll(['kept', 'released']));
  // The requests of one message arrive at the same instant.
  const messages = new Map<number, string>();
  service.onRequest = ({ name }) => messages.set(world.now, `${messages.get(world.now) ?? ''}${name} `);
  await settled(
    world,
    Promise.all([holdfast.acquire('a'), kept.renew(), holdfast.get('b'), released.release()]),
  );
  expect([...messages.values()].sort()).toEqual(['a b ', 'kept released ']);
});

test('each lock keeps its order, and upkeep leaves at once, whatever the backlog', async () => {
  const request = fc.tuple(
    fc.constantFrom(...UPKEEP, Op.acquire, Op.get, Op.force),
    fc.constantFrom(...NAMES),
  );
  const turn = fc.record({ requests: fc.array(request), bulk: fc.nat(3_000), hasPong: fc.boolean() });
  const property = fc.property(fc.array(turn), (turns) => {
    const flow = new FlowControl();
    const made: Call[] = [];
    const sent: Call[] = [];
    let pings = 0;
    const send = (calls: Call[]): void => {
      sent.push(
        ...upkeepFirst(calls)
          .flat()
          .filter(({ name }) => name !== 'bulk'),
      );
      while (flow.takePing()) pings++;
    };
    const pong = (): void => {
      pings--;
      send(flow.ponged());
    };
    for (const { requests, bulk, hasPong } of turns) {
      const calls = requests.map(([op, name], i) => Object.assign(callOf(op, name), { id: made.length + i }));
      made.push(...calls);
      send(flow.admit([...reads(bulk, 'bulk'), ...calls]));
      expect(calls.filter((call) => UPKEEP.includes(call.op) && !sent.includes(call))).toEqual([]);
      if (hasPong && pings > 0) pong();
    }
    while (pings > 0) pong();
    const idsByLock = (calls: Call[]): number[][] =>
      NAMES.map((name) => calls.filter((call) => call.name === name).map(({ id }) => id));
    expect(idsByLock(sent)).toEqual(idsByLock(made));
  });
  await fc.assert(property, { numRuns: 50 });
});

test('a burst on one lock holds back its release, but no automatic renewal', () => {
  const flow = new FlowControl();
  expect(flow.admit(reads(UNREAD_CALLS_HARD_MAX + 1, 'a'))).toHaveLength(UNREAD_CALLS_MAX);
  const renewal = Object.assign(callOf(Op.renew, 'a'), { isAutomatic: true });
  expect(flow.admit([callOf(Op.release, 'a'), renewal])).toEqual([renewal]);
  expect(upkeepFirst([...reads(1, 'a'), renewal])[0]).toEqual([renewal]);
});

test('the end of a session does not overtake a release', () => {
  const calls = [callOf(Op.get, 'a'), callOf(Op.release, 'a'), callOf(Op.sessionEnd, '')];
  expect(upkeepFirst(calls)).toEqual([calls]);
});
