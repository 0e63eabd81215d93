/** What a worker reports about expired claims and waits that timed out, in virtual time. */
import { expect, test } from 'vitest';
import type { Slot } from '../../../src/lock/slot.ts';
import { TimeoutTally } from '../../../src/platform/metrics/timeout-tally.ts';
import { countWaitTimeout } from '../../../src/worker/ops/responses/timeouts.ts';
import { alone, claim, loseNext, release, wait } from '../attached-clients-rig.ts';
import type { RigWorker } from '../rig.ts';

function totalsOf(worker: RigWorker) {
  const all = worker.said('timeouts').flatMap(({ report }) => report);
  const sum = (field: 'expired' | 'waitTimeouts') => all.reduce((total, one) => total + one[field], 0);
  return { expired: sum('expired'), waitTimeouts: sum('waitTimeouts') };
}

test('each expiry and timeout is reported once, and other ends are not', async () => {
  const { rig, a } = await alone();
  await a.ask(claim('expires', { ttlMs: 1_000 }));
  a.send([wait('late', { waitMs: 200 }), wait('withdrawn'), release('withdrawn'), wait('next')]);
  await rig.run(3_000);
  await a.ask(release('next'));
  await rig.run(60_000);
  expect(totalsOf(a)).toEqual({ expired: 1, waitTimeouts: 1 });
});

test('an expiry that was not committed is not reported, because the holder keeps its lock', async () => {
  const { rig, a } = await alone();
  await a.ask(claim('holder', { ttlMs: 5_000 }));
  loseNext(rig, a);
  await rig.run(8_000);
  expect(a.said('lost')).not.toEqual([]);
  expect(totalsOf(a).expired).toBe(0);
  await rig.run(30_000);
  expect(totalsOf(a).expired).toBe(1);
});

test('rows that follow each other are counted apart if their namespaces or principals differ at all', () => {
  const tally = new TimeoutTally();
  const count = (key: string, principal: string): void => {
    const [keyLength, bytes] = [Buffer.byteLength(key), Buffer.from(key + principal)];
    const slot = {
      bytes,
      keyAt: () => 0,
      keyLength: () => keyLength,
      principalAt: () => keyLength,
      principalLength: () => bytes.length - keyLength,
    };
    countWaitTimeout(tally, slot as unknown as Slot, 1);
  };
  count('lock', 'ab');
  tally.clear();
  // Read as Latin-1, the UTF-8 of the last principal spells the one before it.
  const principals = ['ab', 'ab', 'a', 'ab', 'ac', '', 'Ã¤', 'ä'];
  for (const principal of principals) count('lock', principal);
  for (const key of ['t\0lock', 't\0other', 'tt\0lock', 'lock']) count(key, 'a');
  const counted = tally.all.map((one) => `${one.namespace}/${one.principal} ${one.waitTimeouts}`);
  expect(counted).toEqual([
    'default/ab 3',
    'default/a 2',
    'default/ac 1',
    'default/ 1',
    'default/Ã¤ 1',
    'default/ä 1',
    't/a 2',
    'tt/a 1',
  ]);
});
