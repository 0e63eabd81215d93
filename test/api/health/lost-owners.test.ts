/** Which owners a process reports as lost. A term is written "ADDRESS[:FLAG…]", and is in shard 0 unless flagged. */
import { beforeEach, expect, onTestFinished, test } from 'vitest';
import { LOST_OWNER_MS, LostOwners } from '../../../src/api/health/lost-owners.ts';
import { OwnerMap } from '../../../src/cluster/routing/owner-map.ts';
import { start, stopProcesses } from '../rig/processes.ts';
import { introduce, type Rig } from '../rig/rig.ts';
import { SteppedClock } from '../rig/stepped-clock.ts';

const SHARDS = ['s0', 's1'];

let clock: SteppedClock;
let map: OwnerMap;
let owners: LostOwners;

beforeEach(() => {
  clock = new SteppedClock(0);
  map = new OwnerMap(1, SHARDS, 'self1');
  owners = new LostOwners('self', clock);
});

/** Returns the lost addresses once these terms are all that live. */
function see(terms: string, { unreadable = [] as number[] } = {}): string[] {
  const living = terms.split(' ').map((term) => {
    const [address, ...flags] = term.split(':');
    const info = {
      id: term,
      process: address + (flags.includes('restarted') ? '2' : '1'),
      address,
      version: '1.0.0',
      worker: 0,
      state: flags.includes('leaving') ? ('leaving' as const) : ('serving' as const),
      ...(flags.includes('eu') && { region: 'eu' }),
    };
    return { shard: Number(flags.includes('s1')), info };
  });
  for (const [shard, name] of SHARDS.entries()) {
    const infos = living.filter((term) => term.shard === shard).map(({ info }) => info);
    map.terms({ kind: 'terms', shard: name, terms: infos }, () => {});
  }
  owners.update(map.living(), (shard) => !unreadable.includes(shard));
  return owners.list().map(({ address }) => address);
}

test('an owner that vanishes is lost for 15 minutes, with the time', () => {
  see('self a:eu');
  clock.advance(5_000);
  see('self');
  expect(owners.list()).toEqual([
    { id: 'a1', address: 'a', version: '1.0.0', region: 'eu', at: '1970-01-01T00:00:05.000Z' },
  ]);
  clock.advance(LOST_OWNER_MS - 1);
  expect(see('self')).toEqual(['a']);
  clock.advance(1);
  expect(owners.list()).toEqual([]);
});

test('an owner that has announced its stop is not lost, and neither is this process', () => {
  see('self a:leaving b');
  expect(see('b')).toEqual([]);
});

test('an address that returns ends only its own entry', () => {
  see('self a b');
  expect(see('self')).toEqual(['a', 'b']);
  expect(see('self b:restarted')).toEqual(['a']);
});

test('a restart that is faster than the lease loses nobody', () => {
  see('self a');
  see('self a a:restarted');
  expect(see('self a:restarted')).toEqual([]);
});

test('a crash after a clean restart counts', () => {
  see('self a:leaving a:restarted');
  expect(see('self')).toEqual(['a']);
});

test('each new owner of the same region ends the oldest entry', () => {
  see('self a b');
  see('self b');
  expect(see('self')).toEqual(['a', 'b']);
  expect(see('self far:eu')).toEqual(['a', 'b']);
  expect(see('self far:eu c')).toEqual(['b']);
  expect(see('self far:eu c d')).toEqual([]);
});

test('the replacement of an owner that stopped cleanly ends no entry', () => {
  see('self a b');
  see('self b:leaving');
  see('self');
  expect(see('self c')).toEqual(['a']);
});

test('the outdated terms of an unreadable shard hide no loss', () => {
  see('self a a:s1');
  expect(see('self a:s1', { unreadable: [1] })).toEqual(['a']);
});

test('an owner is not lost only because its shards are unreadable', () => {
  see('self a:s1');
  expect(see('self a:s1', { unreadable: [1] })).toEqual([]);
  expect(see('self')).toEqual(['a']);
});

test('a shard that returns with outdated terms does not turn a clean stop into a loss', () => {
  see('self a a:s1');
  see('self a:leaving a:s1', { unreadable: [1] });
  see('self a:s1', { unreadable: [1] });
  see('self a:s1');
  expect(see('self')).toEqual([]);
});

test('a change during an outage counts, although a worker reports the terms before the end of the outage', async () => {
  onTestFinished(stopProcesses);
  const [other, self] = await start(2);
  const { core, cluster } = self.front;
  const report = (up: boolean): void => {
    for (const shard of SHARDS) core.workerMessage(0, { kind: 'shard', shard, up, reason: '', detail: '' });
  };
  const lostAfterOutage = (...living: Rig[]): unknown => {
    report(false);
    introduce(...living);
    report(true);
    return JSON.parse(cluster.report()).lost;
  };
  expect(lostAfterOutage(self)).toMatchObject([{ id: other.id }]);
  expect(lostAfterOutage(self, other)).toEqual([]);
});
