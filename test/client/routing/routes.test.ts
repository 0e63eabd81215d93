import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { routesEvent } from '../../../src/api/transports/sockets/routes-event.ts';
import { OpResponse } from '../../../src/client/protocol/response.ts';
import { Routes } from '../../../src/client/routing/routes.ts';
import { readResponses } from '../../../src/client/transport/codec.ts';
import { PlaceLocator, SlotLocator } from '../../../src/cluster/routing/slot-locator.ts';
import { Places } from '../../../src/storage/slots/places.ts';

const PLACES = [
  { name: 'us', slots: 4_096 },
  { name: 'eu-west', slots: 256 },
];
const word = fc.integer({ min: 0, max: 2 ** 32 - 1 });
const part = fc.oneof(
  fc.constantFrom('{', '}', '@', ':', '@us:', '@eu-west:', '@eu-west', '\ud800', '€'.repeat(40)),
  fc.string(),
  fc.string({ unit: 'grapheme', maxLength: 3 }),
);
const cases = fc.record({
  hashKey: fc.record({ k0: word, k1: word }),
  namespace: fc.constantFrom('default', 'billing'),
  hasPlaces: fc.boolean(),
  names: fc.array(fc.array(part, { minLength: 1 }).map((parts) => parts.join('') || 'a')),
});

test('the client finds the same slot as the server, with tags, namespaces and places', async () => {
  const property = fc.property(cases, ({ hashKey, namespace, hasPlaces, names }) => {
    const locator = hasPlaces
      ? new PlaceLocator(new Places(PLACES), hashKey)
      : new SlotLocator(1_024, hashKey);
    const places = hasPlaces ? PLACES : [{ name: '', slots: 1_024 }];
    const event = new OpResponse();
    readResponses(routesEvent({ process: 'p', hashKey, places }, namespace, ''), event, () => {});
    const routes = new Routes(event.detail);
    const prefix = namespace === 'default' ? '' : `${namespace}\0`;
    for (const name of names) {
      const key = Buffer.from(prefix + name);
      const slot = locator.slotOfKey(key, 0, key.length, prefix.length);
      expect(routes.slotOf(name)).toBe(slot);
      expect(routes.slotOfBytes(key, prefix.length, key.length - prefix.length)).toBe(slot);
    }
  });
  await fc.assert(property, { numRuns: 1_000 });
});
