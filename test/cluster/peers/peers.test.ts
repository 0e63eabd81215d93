import { expect, test, vi } from 'vitest';
import { CODES } from '../../../src/platform/errors.ts';
import { isAddressReused } from '../../../src/cluster/peers/handshake.ts';
import { LIMITS } from '../../../src/platform/limits.ts';
import { SteppedClock } from '../../api/rig/stepped-clock.ts';
import { KEY, Owner, Pair } from './rig.ts';

const UNKNOWN = CODES.outcome_unknown.wire;

test('has no link to this process or to unknown processes', () => {
  const pair = Pair.up();
  expect(pair.network.cables.length).toBe(1);
  expect(pair.sender.peers.report().map(({ process }) => process)).toEqual(['b']);
  expect(pair.sender.forward(pair.op(1), 'a')).toBe('noLink');
  expect(pair.sender.forward(pair.op(1), 'x')).toBe('noLink');
});

test('the link to a process that left closes after the last response', () => {
  const pair = Pair.up();
  const { sender, owner } = pair;
  sender.forward(pair.op(1));
  pair.run();
  sender.peers.update([]);
  expect([sender.peers.report(), sender.forward(pair.op(2))]).toEqual([[], 'noLink']);
  pair.pass(1_000);
  owner.respond(owner.taken[0].socket, [owner.taken[0].id]);
  pair.run();
  expect(sender.told).toMatchObject([{ id: 1, status: 201 }]);
  pair.pass(200);
  expect(owner.byNumber.size).toBe(0);
  expect(pair.network.cables.length).toBe(1);
});

test('a process that was away for a short time keeps its link', () => {
  const pair = Pair.up();
  const { sender } = pair;
  sender.forward(pair.op(1));
  pair.run();
  sender.peers.update([]);
  sender.peers.update([{ id: 'b', address: '127.0.0.1:7420' }]);
  expect([pair.state, sender.up]).toEqual(['up', ['b', 'b']]);
  expect(sender.forward(pair.op(2))).toBe('taken');
  pair.run();
  expect(pair.network.cables.length).toBe(1);
});

test('close gives up all forwards', () => {
  const pair = Pair.up();
  pair.sender.forward(pair.op(1));
  pair.run();
  pair.sender.forward(pair.op(2));
  pair.sender.peers.close();
  expect(pair.sender.told).toMatchObject([{ id: 1, code: UNKNOWN }]);
  expect(pair.sender.returned).toMatchObject([{ id: 2 }]);
  expect(pair.sender.logged).toEqual([]);
  pair.run();
  expect(pair.owner.byNumber.size).toBe(0);
});

test.each([
  ['nothing listens there', undefined, 'connection_refused'],
  ['another process of the cluster is there', 'c', 'address_reused'],
  ['a process of another cluster is there', 'other', undefined],
])('a broken link finds out at once whether the peer has left its address: %s', (_, cluster, vacated) => {
  const pair = Pair.up();
  const { network, sender } = pair;
  const onVacated = vi.fn();
  sender.peers.onVacated = onVacated;
  network.owners.clear();
  if (cluster !== undefined)
    network.owners.set(
      '127.0.0.1:7420',
      new Owner({ derivedKey: new Uint8Array(32), cluster, process: 'new', key: KEY }, new SteppedClock(0)),
    );
  pair.cable.cut('connection reset');
  expect(sender.peers.contacts()).toMatchObject([{ process: 'b', vacated: undefined }]);
  pair.pass(LIMITS.peerProbeMs);
  expect([network.cables.length, sender.peers.contacts()[0].vacated]).toEqual([2, vacated]);
  expect(onVacated).toHaveBeenCalledTimes(vacated === undefined ? 0 : 1);
});

test('the reason with which the previous release rejects a link to its predecessor is understood', () => {
  expect(isAddressReused('another process uses this address now')).toBe(true);
});

test('a peer counts as heard only while its messages arrive', () => {
  const pair = Pair.up();
  const silentMs = (): number => pair.sender.clock.now() - pair.sender.peers.contacts()[0].heardAt;
  pair.pass(5_000);
  expect(silentMs()).toBeLessThanOrEqual(LIMITS.peerPingMs);
  pair.network.dead = true;
  pair.pass(5_000);
  expect(silentMs()).toBeGreaterThanOrEqual(5_000);
});
