/** Which end of a broken link between processes gives up. */
import { expect, test } from 'vitest';
import { OwnerAccess } from '../../../src/api/health/owner-access.ts';
import { LIMITS } from '../../../src/platform/limits.ts';
import { Kind } from '../../../src/platform/op.ts';
import type { TermState } from '../../../src/storage/slots/records.ts';

interface Peer {
  /** Why the link to it is down. Undefined if it is up. */
  readonly fault?: string;
  readonly slots?: number;
  readonly state?: TermState;
  readonly isHeard?: boolean;
}

const GOOD: Peer = {};
const OTHER_KEY: Peer = { fault: 'the cluster keys differ' };
const SILENT: Peer = { fault: 'no response' };

function start(ownedCount: number, hasJoined: boolean) {
  let now = 0;
  let peers: readonly Peer[] = [];
  const seen = { log: [] as string[], unreachable: [] as readonly string[] };
  const living = () =>
    peers
      .map(({ slots = 1, state = 'serving' }, i) => {
        const info = { id: `t${i}`, process: `p${i}`, address: '', version: '', worker: 0, state };
        return { id: info.id, shard: 0, slots, info };
      })
      .values();
  const access = new OwnerAccess({
    routing: { ownedCount, map: { living }, setUnreachable: (all) => void (seen.unreachable = all) },
    links: () =>
      peers.map(({ fault }, i) => {
        const state = fault === undefined ? 'up' : 'waiting';
        return { process: `p${i}`, address: `10.0.0.${i}:1`, state, detail: fault ?? '', open: 0 };
      }),
    heard: () => peers.flatMap(({ isHeard }, i) => (isHeard ? `p${i}` : [])),
    clock: { now: () => now },
    log: { info: (_, line) => seen.log.push(line), error: (_, line) => seen.log.push(line) },
  });
  if (hasJoined) access.update(true);
  const sees = (others: readonly Peer[], forMs = 0): OwnerAccess => {
    peers = others;
    access.update(true);
    now += forMs;
    access.update(true);
    return access;
  };
  return { sees, seen };
}

test.each([
  ['the cluster keys differ', /the cluster keys differ$/],
  ['the cluster keys differ, or a proxy between the two processes terminates TLS', /terminates TLS$/],
  ['without a cluster key only loopback addresses are accepted', /has no cluster key$/],
  ['without a cluster key this process connects only to loopback addresses', /has no cluster key$/],
  ['it has version 2 of the peer protocol, this process has version 3', /versions .* differ$/],
])('a joining process yields at once, and says why: %s', (fault, reason) => {
  const { sees, seen } = start(0, false);
  const access = sees([{ fault }], 100);
  expect(access).toMatchObject({ mustYield: true, cutOff: { reason: expect.stringMatching(reason) } });
  expect(access.cutOff!.allows(Kind.renew)).toBe(false);
  expect(seen.log).toEqual([expect.stringContaining(access.cutOff!.reason)]);
  expect(sees([GOOD])).toMatchObject({ mustYield: false, cutOff: undefined });
});

test('a joining process waits for the last owner to get the new key, but not for ever', () => {
  const { sees } = start(0, false);
  const access = sees([GOOD, GOOD, OTHER_KEY], LIMITS.joinYieldMs - 1);
  expect(access.mustYield).toBe(true);
  expect([Kind.renew, Kind.acquire].map((kind) => access.cutOff!.allows(kind))).toEqual([true, false]);
  expect(sees([GOOD, GOOD, OTHER_KEY], 1)).toMatchObject({ mustYield: false, cutOff: undefined });
});

test('a process has not joined before its first attempts to connect have ended', () => {
  const { sees } = start(0, false);
  expect(sees([GOOD, { fault: '' }]).isConnecting).toBe(true);
  expect(sees([GOOD, OTHER_KEY])).toMatchObject({ isConnecting: false, mustYield: true });
});

test.each<[string, number, boolean, Peer[]]>([
  ['the only other process has another key', 1, true, [OTHER_KEY]],
  ['two processes with another key own nothing', 1, true, [1, 2].map(() => ({ ...OTHER_KEY, slots: 0 }))],
  ['it joins beside a wrong process that owns nothing', 0, false, [GOOD, { ...OTHER_KEY, slots: 0 }]],
  ['it joins beside a wrong process that is isolated', 0, false, [GOOD, { ...OTHER_KEY, state: 'isolated' }]],
  ['all other processes are frozen', 1, true, [SILENT, SILENT]],
  ['no slot has an owner', 0, true, [{ ...SILENT, slots: 0 }]],
])('a process stays ready if %s', (_, owned, hasJoined, peers) => {
  const access = start(owned, hasJoined).sees(peers, 2 * LIMITS.isolatedAfterMs);
  expect(access).toMatchObject({ mustYield: false, cutOff: undefined });
});

test.each<[string, number, Peer[]]>([
  ['owns nothing and reaches no owner', 0, [SILENT]],
  ['is reached by the other owners but reaches none', 1, [1, 2].map(() => ({ ...SILENT, isHeard: true }))],
])('a process that %s is cut off once a failover would have ended', (_, owned, peers) => {
  const { sees } = start(owned, true);
  expect(sees(peers, LIMITS.isolatedAfterMs - 1).cutOff).toBeUndefined();
  expect(sees(peers, 1).cutOff?.reason).toMatch(/the connections fail$/);
});

test('a running process is cut off when most owners reject it', () => {
  const { sees, seen } = start(1, true);
  expect(sees([GOOD, OTHER_KEY]).cutOff).toBeUndefined();
  expect(seen.unreachable).toEqual(['p1']);
  expect(sees([OTHER_KEY, OTHER_KEY])).toMatchObject({ mustYield: false, cutOff: expect.anything() });
});

test('a process that starts after the only owner was killed lets requests wait for the takeover', () => {
  const dead = { fault: 'connect ECONNREFUSED 10.0.0.0:1' };
  const { sees } = start(0, false);
  expect(sees([dead], 100).cutOff).toBeUndefined();
  expect(sees([dead], LIMITS.isolatedAfterMs).cutOff).toBeDefined();
});
