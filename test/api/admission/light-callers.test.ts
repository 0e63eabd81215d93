/** A caller that asks no more than usual, beside a flood whose connections are light too. */
import { expect, test } from 'vitest';
import { type Waiting, WorkFlow } from '../../../src/api/admission/overload/flows.ts';
import { WaitingFlows } from '../../../src/api/admission/overload/waiting-flows.ts';
import { LIMITS } from '../../../src/platform/limits.ts';

const newQueue = () => new WaitingFlows();
const newFlow = () => new WorkFlow({ principal: '', address: '', connection: '' });

/** Ten requests per second. */
function ask(flow: WorkFlow, fromMs: number, toMs: number, isCalm: boolean): WorkFlow {
  for (let now = fromMs; now < toMs; now += 100) flow.count(1, now, isCalm);
  return flow;
}

test("a flood can't use up its allowance, which is bounded too", () => {
  const queue = newQueue();
  const usual = ask(newFlow(), 0, 10_000, true);
  const flood = ask(newFlow(), 9_000, 10_000, false);
  expect(queue.takeAllowance(flood, LIMITS.lightOpsMax)).toBe(true);
  expect(queue.takeAllowance(flood, 1)).toBe(false);
  expect(queue.takeAllowance(usual, LIMITS.lightOpsMax)).toBe(true);
  expect(queue.takeAllowance(usual, 1)).toBe(false);
});

test('it keeps its rank through a short break in a long flood', () => {
  const flow = ask(newFlow(), 0, 10_000, true);
  ask(flow, 10_000, 70_000, false);
  ask(flow, 70_000, 70_200, true);
  expect(flow.rank).toBe(0);
});

test('its usual rate fades while it is idle and nobody waits', () => {
  const flow = ask(newFlow(), 0, 10_000, true);
  ask(flow, 70_000, 70_100, true);
  ask(flow, 70_100, 71_000, false);
  expect(flow.rank).toBeGreaterThan(0);
});

test('a queue is not calm while the end of a flood waits', () => {
  const queue = newQueue();
  const flood = ask(newFlow(), 0, 1_000, false);
  queue.add(flood, { count: 1, size: 1, hasRenewal: false } as Waiting);
  for (let i = 0; i < 3; i++) queue.sweep();
  expect(queue.isCalm).toBe(false);
  queue.shift(flood);
  expect(queue.isCalm).toBe(true);
});
