/** What `holdfast wait` concludes from the reports of a server. */
import { expect, it } from 'vitest';
import { reasonsToWait } from '../../../src/cli/client/wait/reasons.ts';

function settled(): any {
  const ids = ['a', 'b'];
  const owners = ids.map((process, i) => ({ process, state: 'serving', slots: 10, standby: ids[1 - i] }));
  return {
    cluster: {
      processes: ids.map((id) => ({ id, address: `${id}:1` })),
      shards: [{ name: 's0', state: 'up', owners }],
      pending: { takeovers: 0, handovers: 0, copies: {}, states: {} },
    },
    activity: { processes: ids.map((process) => ({ process, slots: 10, standby: 'on' })), missing: [] },
    moves: { slotsToMove: 0, paused: false, shards: [{ slots: 20 }] },
  };
}

it.each<[string, (reports: any) => unknown]>([
  ['shard s0, which is down', ({ cluster }) => (cluster.shards[0].state = 'down')],
  ['3 slots to get an owner', ({ cluster }) => (cluster.pending.takeovers = 3)],
  ['3 slots to be handed over', ({ cluster }) => (cluster.pending.handovers = 3)],
  ['3 slots to move between shards', ({ moves }) => (moves.slotsToMove = 3)],
  ['3 slots to be served', ({ cluster }) => (cluster.shards[0].owners[0].slots = 7)],
  ['b:1 to load 3 slots', ({ activity }) => (activity.processes[1].slots = 7)],
  ['b:1 to stop', ({ cluster }) => (cluster.pending.states.b = 'leaving')],
  ['b:1 to accept slots again', ({ cluster }) => (cluster.pending.states.b = 'isolated')],
  ['b:1 to respond', ({ cluster }) => (cluster.processes[1].link = 'opening')],
  ['b:1 to complete its standby copies of 10 slots', ({ cluster }) => (cluster.pending.copies.b = 10)],
])('waits for %s', (reason, change) => {
  const reports = settled();
  change(reports);
  expect(reasonsToWait(reports, true)).toEqual([reason]);
});

it('waits neither for paused moves, nor for copies that are not wanted', () => {
  const reports = settled();
  Object.assign(reports.moves, { slotsToMove: 3, paused: true });
  reports.cluster.pending.copies.b = 10;
  expect(reasonsToWait(reports, false)).toEqual([]);
});
