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
  problems: [],
};

test('each process has one row and one state', () => {
  const peer = (id: string, link: string) => ({ ...named(id), self: false, link });
  const { processes } = statusOf({
    ...CLUSTER,
    processes: [...CLUSTER.processes, peer('b', 'waiting'), peer('c', 'up'), peer('d', 'waiting')],
    gateways: [{ ...named('g'), state: 'cut_off' }],
    lost: [{ ...named('d'), at: '2027-01-01T00:00:00.000Z' }],
    pending: { ...CLUSTER.pending, states: { c: 'isolated' } },
  });
  expect(processes.map(({ state }) => state)).toEqual([
    'serving',
    'unreachable',
    'isolated',
    'lost',
    'cut_off',
  ]);
});

test("the server's bad problems are the reasons to exit with 1, whatever their codes", () => {
  const bad = { code: 'of_a_later_version', severity: 'bad', subject: 'a:1', message: 'Wrong.' } as const;
  expect(statusOf({ ...CLUSTER, problems: [bad, { ...bad, severity: 'notice' }] }).problems).toEqual([bad]);
});
