import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { BATCH_OPS_MAX } from '../../../src/client/limits.ts';
import * as Op from '../../../src/client/protocol/ops.ts';
import { BatchQueue } from '../../../src/client/transport/batch-queue.ts';
import { Call } from '../../../src/client/transport/call.ts';

test('each call is sent once, and the calls on one lock take effect in order, whichever batch arrives first', async () => {
  const step = fc.record({
    op: fc.constantFrom(Op.acquire, Op.release),
    name: fc.constantFrom(...'abc'),
    count: fc.constantFrom(1, 2, BATCH_OPS_MAX + 1),
    endsTurn: fc.boolean(),
    arriving: fc.nat(3),
  });
  const property = fc.property(fc.array(step), (steps) => {
    const queue = new BatchQueue();
    const [added, executed, open]: [Call[], Call[], Call[][]] = [[], [], []];
    const arrive = (index: number): void => {
      const [batch = []] = open.splice(index, 1);
      expect(batch.length).toBeLessThanOrEqual(BATCH_OPS_MAX);
      executed.push(...batch);
      for (const call of batch) queue.completed(call);
      open.push(...queue.take());
    };
    for (const { op, name, count, endsTurn, arriving } of steps) {
      for (let i = 0; i < count; i++) {
        added.push(new Call(op, name, String(added.length), 0));
        queue.add(added.at(-1)!);
      }
      if (endsTurn) arrive(arriving);
    }
    do arrive(-1);
    while (open.length > 0);
    const byLock = (calls: Call[]) =>
      calls.sort((a, b) => a.name.localeCompare(b.name)).map(({ token }) => token);
    expect(byLock(executed)).toEqual(byLock(added));
  });
  await fc.assert(property);
});

test('an automatic renewal waits for no other call on its lock', () => {
  const queue = new BatchQueue();
  queue.add(new Call(Op.get, 'a', '', 0));
  queue.take();
  const renewal = Object.assign(new Call(Op.renew, 'a', '', 0), { isAutomatic: true });
  for (const call of [new Call(Op.release, 'a', '', 0), renewal]) queue.add(call);
  expect(queue.take()).toEqual([[renewal]]);
});

test.each([1, Infinity])('the work per call does not grow with the queue, on %d names', (names) => {
  const readsPerCall = (count: number): number => {
    const queue = new BatchQueue();
    let reads = 0;
    const get = (call: Call, field: keyof Call): unknown => (reads++, call[field]);
    for (let i = 0; i < count; i++) queue.add(new Proxy(new Call(Op.get, `${i % names}`, '', 0), { get }));
    for (const open = queue.take(); open.length > 0; open.push(...queue.take()))
      for (const call of open.pop()!) queue.completed(call);
    return reads / count;
  };
  expect(readsPerCall(5_000)).toBeLessThan(1.1 * readsPerCall(500));
});
