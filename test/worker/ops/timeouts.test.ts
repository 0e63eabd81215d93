/** What a worker reports about expired claims and waits that timed out, in virtual time. */
import { expect, test } from 'vitest';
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
