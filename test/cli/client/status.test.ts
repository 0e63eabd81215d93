/** What `holdfast status` makes of reports that real processes produce only for moments. */
import { expect, test } from 'vitest';
import { statusOf } from '../../../src/cli/client/status.ts';
import type { Cluster } from '../../../src/protocol/responses.ts';

const named = (id: string) => ({ id, address: `${id}:1`, version: '1.0.0' });
const CLUSTER: Cluster = {
  process: { ...named('a'), role: 'owner', lanes: 1 },
  processes: [{ ...named('a'), self: true }],
  lost: [],
  gateways: [],
  slots: 10,
  shards: [],
  unowned: [],
  pending: { takeovers: 0, handovers: 0, copies: {}, states: {} },
  upgrade: { final: true },
  certificates: [],
};

test('each process has one row and one state', () => {
  const peer = (id: string, link: string) => ({ ...named(id), self: false, link });
  const { processes } = statusOf({
    ...CLUSTER,
    processes: [...CLUSTER.processes, peer('b', 'waiting'), peer('c', 'up'), peer('d', 'waiting')],
    lost: [{ ...named('d'), at: '2027-01-01T00:00:00.000Z' }],
    pending: { ...CLUSTER.pending, states: { c: 'isolated' } },
  });
  expect(processes.map(({ state }) => state)).toEqual(['serving', 'unreachable', 'isolated', 'lost']);
});

test('slots without an owner are a problem from the first moment, and count once', () => {
  const pending = { ...CLUSTER.pending, takeovers: 5 };
  expect(statusOf({ ...CLUSTER, pending }).problems).toEqual(['5 slots are waiting for a new owner']);
  const unowned = [{ slots: 5, forMs: 20_000, reason: 'shard', detail: 'no quorum' }];
  expect(statusOf({ ...CLUSTER, pending, unowned }).problems).toEqual(['5 slots have no owner: no quorum']);
});

test('the report of a process that is cut off is never all clear', () => {
  expect(statusOf({ ...CLUSTER, cutOff: 'no peer responds' }).problems).toHaveLength(1);
});
