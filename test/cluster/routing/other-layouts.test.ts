/** Forwards from a process that maps names to slots differently, such as one that has missed a conversion to places. */
import { setImmediate as nextTurn } from 'node:timers/promises';
import * as fc from 'fast-check';
import { expect, test, vi } from 'vitest';
import { PlaceLocator, SlotLocator } from '../../../src/cluster/routing/slot-locator.ts';
import { Kind, type Op } from '../../../src/platform/op.ts';
import { Places } from '../../../src/storage/slots/places.ts';
import { ALL, MINE, opOf, Rig, SLOTS } from './rig.ts';

const hashKey = { k0: 1, k1: 2 };
const placesOf = (slots: Record<string, number>): Places =>
  new Places(Object.keys(slots).map((name) => ({ name, slots: slots[name] })));
const places = placesOf({ a: SLOTS, b: SLOTS, c: SLOTS });
const OWN = new PlaceLocator(places, hashKey);
const WITHOUT_PLACES = new SlotLocator(SLOTS, hashKey);

function forwardOf(sender: SlotLocator, name: string, namespace = ''): Op {
  const op = Object.assign(opOf(namespace + name, 1), { namespaceLength: namespace.length });
  sender.locate(op);
  return Object.assign(op, { namespaceLength: 0 });
}

test('a forward is accepted exactly if its slot is the one that this process would choose', async () => {
  const senders = fc.constantFrom(
    OWN,
    WITHOUT_PLACES,
    new PlaceLocator(placesOf({ a: SLOTS, c: SLOTS, b: SLOTS }), hashKey),
    new PlaceLocator(placesOf({ a: SLOTS, b: 256, c: SLOTS }), hashKey),
  );
  const starts = fc.constantFrom('x', '@a:', '@b:', '@c:{tag}', '{tag}', '\x01', '\x01b.', '\x01\0@b:');
  const namespaces = fc.constantFrom('', 'tenant\0');
  const property = fc.property(senders, starts, fc.string(), namespaces, (sender, start, rest, namespace) => {
    const [theirs, ours] = [sender, OWN].map((locator) => forwardOf(locator, start + rest, namespace));
    expect(OWN.agreesWith(theirs)).toBe(theirs.slot === ours.slot);
  });
  await fc.assert(property, { numRuns: 1_000 });
});

test('stubs, batches and listings may go to any slot', () => {
  for (const key of ['\x02id', '\x03\0id', 'tenant\0\x02id']) expect(OWN.agreesWith(opOf(key, 1))).toBe(true);
  expect(OWN.agreesWith(Object.assign(opOf('@b:', 1), { kind: Kind.list }))).toBe(true);
});

test('a misrouted forward reaches no worker, and is counted and logged', async () => {
  const log = { info: vi.fn(), error: vi.fn() };
  const rig = new Rig({ slots: places.slots, places, hashKey, log });
  rig.routing.countError = vi.fn();
  rig.own(0, ALL);
  for (const name of ['@b:job', '@future:job', 'job'])
    rig.routing.submitForwarded(forwardOf(WITHOUT_PLACES, name), MINE);
  await nextTurn();
  expect(rig.sent.map(({ key }) => key)).toEqual(['job']);
  expect(rig.rejected.map(({ code }) => code)).toEqual(['shard_unavailable', 'shard_unavailable']);
  expect(rig.routing.countError).toHaveBeenCalledTimes(2);
  expect(log.error).toHaveBeenCalledOnce();
});
