/** The turns that upkeep takes. */
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { TURN_OPS, UpkeepFlow } from '../../../src/api/admission/overload/flows.ts';
import { WaitingUpkeep } from '../../../src/api/admission/overload/waiting-upkeep.ts';
import { LIMITS } from '../../../src/platform/limits.ts';

function send(queue: WaitingUpkeep, flow: UpkeepFlow, { frames = 1, count = 1, size = 0 }): UpkeepFlow {
  flow.count(frames * count, 0, false);
  for (let i = 0; i < frames; i++)
    queue.add(flow, { count, size, receivedAt: 0, next: undefined, take() {} });
  return flow;
}

/** Has room for about `opsMax`, and returns what each flow got. */
function serve(queue: WaitingUpkeep, opsMax: number): Map<UpkeepFlow, number> {
  const served = new Map<UpkeepFlow, number>();
  let ops = 0;
  queue.takeTurns((flow) => {
    if (ops >= opsMax) return false;
    queue.charge(flow);
    const { count } = queue.shift(flow);
    served.set(flow, (served.get(flow) ?? 0) + count);
    ops += count;
    return true;
  });
  return served;
}

test.each([
  { who: 'another group', group: 'flood' },
  { who: 'its own group', group: 'holder' },
])('a holder gets half beside 2,000 lighter connections of $who', ({ group }) => {
  const queue = new WaitingUpkeep();
  for (let i = 0; i < 2_000; i++) send(queue, new UpkeepFlow(group), { count: 64 });
  const holder = send(queue, new UpkeepFlow('holder'), { frames: 200, count: 100 });
  expect(serve(queue, 20_000).get(holder)).toBeGreaterThan(10_000 - 2 * TURN_OPS);
});

test.each(['one group', 'two groups'])('large frames gain nothing in %s', (where) => {
  const queue = new WaitingUpkeep();
  send(queue, new UpkeepFlow('a'), { frames: 20, count: 5_000 });
  const small = send(queue, new UpkeepFlow(where === 'one group' ? 'a' : 'b'), { frames: 10_000, count: 10 });
  expect(serve(queue, 50_000).get(small)).toBeGreaterThanOrEqual(20_000);
});

test('a group within its share passes one that has no room', () => {
  const queue = new WaitingUpkeep();
  const [heavy, light] = [send(queue, new UpkeepFlow('a'), {}), send(queue, new UpkeepFlow('b'), {})];
  queue.countAdmitted(heavy, LIMITS.upkeepShareOps);
  queue.takeTurns((flow) => queue.headroomOf(flow.group) === LIMITS.upkeepHeadroom && !!queue.shift(flow));
  expect([heavy.ops, light.ops]).toEqual([1, 0]);
});

test('a few large requests fill the queue, and are the first to be shed', () => {
  const queue = new WaitingUpkeep();
  send(queue, new UpkeepFlow('a'), { count: 1_000 });
  const large = send(queue, new UpkeepFlow('b'), { frames: 2, size: LIMITS.queuedBytesMax });
  expect([queue.isOverfull, queue.all()[0] === large]).toEqual([true, true]);
});

test('whatever arrives between the turns, each request is served once', async () => {
  const step = fc.record({
    sender: fc.nat(5),
    count: fc.integer({ min: 1, max: 2_000 }),
    room: fc.nat(1_000),
  });
  const property = fc.property(fc.array(step, { maxLength: 60 }), (steps) => {
    const queue = new WaitingUpkeep();
    const flows = Array.from({ length: 6 }, (_, i) => new UpkeepFlow(`${i % 2}`));
    const open = flows.map(() => 0);
    const take = (room: number) =>
      serve(queue, room).forEach((ops, flow) => (open[flows.indexOf(flow)] -= ops));
    for (const { sender, count, room } of steps) {
      send(queue, flows[sender], { count });
      open[sender] += count;
      take(room);
    }
    take(Infinity);
    expect([queue.ops, queue.all(), open]).toEqual([0, [], flows.map(() => 0)]);
  });
  await fc.assert(property);
});
