/** Listings and queries for the busiest locks run in steps, and share the worker with other ops. */
import { expect, it, onTestFinished, vi } from 'vitest';
import { ListPage, readListPage } from '../../../src/protocol/binary/page.ts';
import { ListingPage } from '../../../src/worker/ops/responses/listing.ts';
import { alone, holdUp, PEER } from '../attached-clients-rig.ts';
import { acquire, allSlots, REQUEST_TIMEOUT_MS, setLimits, SLOTS } from '../rig.ts';
import type { ParsedResponse, WorkerOp } from '../words.ts';

const TOKEN = 'holder'.padEnd(22, '-');
const LIST: WorkerOp = { kind: 'list', slot: 0, name: '', ttlMs: 100 };
/** The longest-held locks, at most 100. */
const TOP: WorkerOp = { kind: 'list', slot: 0, name: '', token: 'raw:\x02\x00\x64\x00' };
const GET: WorkerOp = { kind: 'get', slot: 1, name: 'lock 1' };
const SLOT_MS = 2;

/** One lock per slot. A listing takes SLOT_MS for each slot. */
async function withSlowSlots() {
  const { rig, a } = await alone();
  a.send(allSlots().map((slot) => acquire(slot, TOKEN)));
  await rig.run(100);
  const { clock } = a.worker.host;
  const [now, add] = [clock.now.bind(clock), ListingPage.prototype.add];
  const spent = { ms: 0 };
  onTestFinished(() => void vi.restoreAllMocks());
  vi.spyOn(clock, 'now').mockImplementation(() => now() + spent.ms);
  vi.spyOn(ListingPage.prototype, 'add').mockImplementation(function (this: ListingPage, ...parameters) {
    spent.ms += SLOT_MS;
    add.apply(this, parameters);
  });
  return { rig, a, spent, now: () => clock.now() };
}

function countOf({ detail }: ParsedResponse): number {
  const bytes = new Uint8Array(Buffer.from(detail, 'latin1'));
  const page = new ListPage();
  readListPage({ bytes, view: new DataView(bytes.buffer), length: bytes.length }, 0, bytes.length, page);
  return page.count;
}

it('lets other ops pass, and gets a quarter of the time while they arrive', async () => {
  const { rig, a, spent, now } = await withSlowSlots();
  const from = now();
  const [listing] = a.send([LIST]);
  expect(spent.ms).toBe(SLOT_MS);
  const [get] = a.send([GET]);
  await rig.until(() => (a.send([GET]), a.responses.has(listing)), 2_000, 0.2);
  expect(a.responses.get(get)!.at).toBeLessThan(a.responses.get(listing)!.at - 100);
  expect(countOf(a.responses.get(listing)!)).toBe(SLOTS);
  expect(spent.ms / (now() - from)).toBeLessThan(0.3);
  rig.checkRun();
});

it('does not rest while no other op arrives', async () => {
  const { rig, a, spent, now } = await withSlowSlots();
  const from = now();
  await a.ask(LIST);
  expect(spent.ms / (now() - from)).toBeGreaterThan(0.5);
  rig.checkRun();
});

it('serves other senders and the busiest locks beside a flood, and rejects what waits too long', async () => {
  const { rig, a } = await withSlowSlots();
  const flood = a.send(
    Array.from({ length: 300 }, () => ({ ...LIST, connection: PEER, flags: ['forwarded'] })),
  );
  const top = await a.ask({ ...TOP, connection: PEER, flags: ['forwarded'] });
  expect(JSON.parse(top.detail).locks).toHaveLength(SLOTS);
  expect(countOf(await a.ask(LIST))).toBe(SLOTS);
  const served = () => flood.filter((id) => a.responses.get(id)?.status === 200).length;
  expect(served()).toBeLessThan(6);
  expect(a.responses.get(flood.at(-1)!)?.code).toBe('overloaded');
  expect(await rig.until(() => flood.every((id) => a.responses.has(id)), REQUEST_TIMEOUT_MS)).toBe(true);
  expect(served()).toBeLessThanOrEqual(REQUEST_TIMEOUT_MS / 2 / (SLOTS * SLOT_MS) + 1);
  expect(new Set(flood.map((id) => a.responses.get(id)!.code))).toEqual(new Set(['', 'overloaded']));
  rig.checkRun();
});

it('does not show a grant of a term that ended during the scan', async () => {
  const { rig, a } = await alone();
  setLimits({ scanStepMs: 0 });
  const { clock } = a.worker.host;
  const go = holdUp(a);
  a.send([acquire(1, TOKEN)]);
  a.send([acquire(0, TOKEN)]);
  // The second step comes only after the next term has begun.
  const after = clock.after.bind(clock);
  vi.spyOn(clock, 'after').mockImplementationOnce((_, run) => after(3_000, run));
  const [listing] = a.send([LIST]);
  a.endLeases();
  a.worker.shards[0].loseTerm();
  go();
  await rig.run(2_900);
  expect(await a.ask({ kind: 'get', slot: 0, name: 'lock 0' })).toMatchObject({ status: 200, places: [] });
  await rig.run(500);
  expect(a.responses.get(listing)?.code).toBe('shard_unavailable');
  rig.checkRun();
});
