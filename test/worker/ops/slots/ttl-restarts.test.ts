/** A successor serves before it has restarted every TTL, and no client can tell. */
import { expect, it } from 'vitest';
import { acquire, setLimits, SLOTS, WorkerRig } from '../../rig.ts';

const TTL_MS = 5_000;
const TOKEN = 'holder'.padEnd(22, '-');

/** Takes over one lock per slot. The sweep does not run until `sweep` is called. */
async function takenOver() {
  const { rig, workers } = await WorkerRig.resolved('a', 'b');
  const [owner, successor] = workers;
  const slots = [...owner.served];
  for (const slot of slots) await owner.ask(acquire(slot, TOKEN, { ttlMs: TTL_MS }));
  setLimits({ ttlRestartRowsMax: 0 });
  owner.killWithLease();
  await rig.until(() => successor.served.size === SLOTS, 3_000);
  const { host } = successor.worker;
  expect(host.slots.restarts.isPending).toBe(true);
  const held = () => slots.filter((slot) => host.served.owned[slot]!.slot.held > 0);
  return { rig, successor, slots, held, sweep: () => setLimits({ ttlRestartRowsMax: 1 }) };
}

it('counts the TTL from the takeover, whether an op or the sweep finds the claim', async () => {
  const { rig, successor, slots, held, sweep } = await takenOver();
  await rig.run(1_000);
  const [slot] = slots;
  const { expiresInMs } = await successor.ask({ kind: 'verify', slot, name: `lock ${slot}`, token: TOKEN });
  expect(expiresInMs).toBeCloseTo(TTL_MS - 1_000, -2);
  sweep();
  await rig.run(TTL_MS - 1_050);
  expect(held()).toEqual(slots);
  await rig.run(200);
  expect(held()).toEqual([]);
  rig.check();
});

it('does not expire a claim whose renewal is in flight when the sweep finds it', async () => {
  const { rig, successor, slots, held } = await takenOver();
  await rig.run(TTL_MS - 1_000);
  const [slot] = slots;
  const name = `lock ${slot}`;
  // Counted from the takeover, the new TTL is over already.
  successor.send([{ kind: 'renew', slot, name, token: TOKEN, ttlMs: 3_000 }]);
  successor.worker.host.slots.restarts.sweep(Infinity);
  expect((await successor.ask(acquire(slot, 'rival'.padEnd(22, '-')))).status).toBe(409);
  await rig.run(2_900);
  expect(held()).toEqual([slot]);
  rig.check();
});

it.each([
  ['a listing', { ttlMs: 100 }],
  ['a query for the longest-held locks', { token: 'raw:\x02\x00\x64\x00' }],
])('%s restarts the TTLs of only the slots that it has reached', async (_, query) => {
  const { rig, successor, slots } = await takenOver();
  setLimits({ scanStepMs: 0 });
  const { restarts, served } = successor.worker.host.slots;
  const armed = () =>
    slots
      .map((number) => served.owned[number]!.slot)
      .filter((slot) => slot.promisedUntil(slot.rows()[0]) > 0);
  const [id] = successor.send([{ kind: 'list', slot: 0, name: '', ...query }]);
  expect(armed()).toHaveLength(1);
  await rig.until(() => successor.responses.has(id), 1_000);
  expect(restarts.isPending).toBe(false);
  expect(successor.responses.get(id)!.detail.match(/lock \d+/g)).toHaveLength(slots.length);
  rig.check();
});
