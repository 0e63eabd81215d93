/** The owner's reports of its backlog, over a link. */
import { expect, test } from 'vitest';
import { LIMITS } from '../../../src/platform/limits.ts';
import { Kind } from '../../../src/platform/op.ts';
import { WorkState } from '../../../src/worker/channel/work-state.ts';
import { setLimits } from '../../worker/rig.ts';
import { makeOp, Pair } from './rig.ts';

const STEP_MS = 2 * LIMITS.peerPingMs;

function start() {
  const pair = Pair.up();
  const backlog = { ownFill: 0, ownState: WorkState.working as number };
  Object.assign(pair.owner.context, { backlog });
  pair.pass(STEP_MS);
  const forward = (count: number): void => {
    for (let id = 0; id < count; id++) pair.sender.forward(makeOp({ id }));
  };
  return { pair, backlog, forward, link: pair.sender.peers.backlogs.get('b')! };
}

test('forwards fill a link until the owner has read them, and then only if its workers are behind', () => {
  const { pair, backlog, forward, link } = start();
  link.distanceMs = 0;
  forward(LIMITS.backlogOpsMax);
  expect(link.fill).toBeGreaterThanOrEqual(1);
  pair.pass(STEP_MS);
  expect(link.fill).toBeLessThan(1 / 4);
  backlog.ownFill = 1.5;
  pair.pass(STEP_MS);
  expect(link.fill).toBe(1);
  backlog.ownState = WorkState.stalled;
  pair.pass(STEP_MS);
  expect([link.fill, link.state]).toEqual([1, WorkState.stalled]);
  backlog.ownState = WorkState.down;
  pair.pass(STEP_MS);
  expect([link.fill, link.state]).toEqual([0, WorkState.down]);
});

test('a link that breaks is down, and starts anew', () => {
  const { pair, forward, link } = start();
  forward(100);
  pair.pass(STEP_MS);
  pair.cable.cut('connection reset');
  pair.pass(1);
  expect(link.state).toBe(WorkState.down);
  pair.pass(1_000);
  expect([link.state, link.sent, link.report?.read]).toEqual([WorkState.working, 0, 0]);
});

test('upkeep is forwarded when the link is full of new work', () => {
  const { pair, forward } = start();
  setLimits({ peerRequestsMax: 8 });
  forward(8);
  const outcomes = [Kind.get, Kind.release].map((kind) =>
    pair.sender.forward(makeOp({ kind, token: 't'.repeat(22) })),
  );
  expect(outcomes).toEqual(['full', 'taken']);
});
