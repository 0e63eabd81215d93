/** The problems that a process finds in its own view of the cluster. */
import { expect, test } from 'vitest';
import { problemsIn, type SlotCounts, type View } from '../../../src/api/health/view-problems.ts';

const named = (id: string) => ({ id, address: `${id}:1`, version: '1.0.0' });
const PENDING = { takeovers: 0, handovers: 0, copies: {}, states: {} };
const HEALTHY: View & SlotCounts = {
  process: { ...named('a'), role: 'owner', lanes: 1 },
  processes: [{ ...named('a'), self: true }],
  lost: [],
  gateways: [{ ...named('g'), state: 'serving' }],
  slots: 10,
  shards: [{ name: 's0', engine: 'etcd', weight: 1, state: 'up', slots: 10, owners: [] }],
  unowned: [],
  pending: PENDING,
  upgrade: { final: true },
  certificates: [],
  orphaned: 0,
  paused: 0,
};

const peer = (link: string, linkDetail?: string) => ({
  processes: [{ ...named('b'), self: false, link, linkDetail }],
});
const inState = (state: string) => ({ pending: { ...PENDING, states: { b: state } } });
const FAILING = peer('waiting', 'connection refused');
const UNOWNED = { shard: 's0', slots: 2, forMs: 20_000, reason: 'down', detail: 'no quorum' };

test.each<[string, Partial<typeof HEALTHY>, string[]]>([
  ['a peer with a link', peer('up'), []],
  ['a first attempt to connect', peer('opening'), []],
  ['a link that fails', FAILING, ['bad owner_unreachable b:1']],
  ['a stopping peer', { ...FAILING, ...inState('leaving') }, ['notice owner_leaving b:1']],
  ['an isolated peer', { ...peer('up'), ...inState('isolated') }, ['bad owner_isolated b:1']],
  [
    'a lost peer that is still listed',
    { ...FAILING, lost: [{ ...named('b'), at: '' }] },
    ['bad owner_lost b:1'],
  ],
  ['a gateway that does not report', { gateways: [{ ...named('g'), state: 'unknown' }] }, []],
  [
    'a gateway without a link',
    { gateways: [{ ...named('g'), state: 'unreachable' }] },
    ['notice gateway_unreachable g:1'],
  ],
  ['a handover', { slots: 11 }, ['notice slots_changing_owner cluster']],
  ['a failover', { slots: 14, orphaned: 4 }, ['bad slots_in_failover cluster']],
  [
    'a failover that lasts',
    { slots: 14, orphaned: 4, unowned: [UNOWNED, UNOWNED] },
    ['bad slots_unowned s0'],
  ],
  ['a paused move', { paused: 3 }, ['notice move_paused cluster']],
])('%s', (_, change, expected) => {
  const view = { ...HEALTHY, ...change };
  expect(problemsIn(view, view).map((one) => `${one.severity} ${one.code} ${one.subject}`)).toEqual(expected);
});
