import { describe, expect, it } from 'vitest';
import { PlaceLocator, SlotLocator } from '../../../src/cluster/routing/slot-locator.ts';
import { parseHashKey } from '../../../src/storage/slots/hash.ts';
import { namesPlace, Places } from '../../../src/storage/slots/places.ts';

const places = new Places([
  { name: 'global', slots: 512 },
  { name: 'eu-west', slots: 4_096 },
  { name: 'eu', slots: 4_096 },
]);
const hashKey = parseHashKey('00112233445566ff');
const locator = new PlaceLocator(places, hashKey);

function slotOf(name: string, namespace = ''): number {
  const prefix = namespace === '' ? '' : `${namespace}\0`;
  const key = Buffer.from(prefix + name);
  return locator.slotOfKey(key, 0, key.length, prefix.length);
}

const names = (prefix: string): string[] => Array.from({ length: 2_000 }, (_, i) => `${prefix}order-${i}`);

describe('places', () => {
  it('have their own slot numbers, and a lock name determines its place', () => {
    const inFirst = names('').map((name) => slotOf(name));
    expect(Math.max(...inFirst)).toBeLessThan(512);
    expect(new Set(inFirst).size).toBeGreaterThan(450);
    for (const namespace of ['', 'team']) {
      const inEuWest = names('@eu-west:').map((name) => slotOf(name, namespace));
      expect(Math.min(...inEuWest)).toBeGreaterThanOrEqual(4_096);
      expect(Math.max(...inEuWest)).toBeLessThan(8_192);
      expect(Math.min(...names('@eu:').map((name) => slotOf(name, namespace)))).toBeGreaterThanOrEqual(8_192);
    }
    expect([0, 511, 4_096, 8_191, 12_287].map((slot) => places.has(slot))).toEqual(Array(5).fill(true));
    expect([512, 4_095, 12_288, 65_535].map((slot) => places.has(slot))).toEqual(Array(4).fill(false));
  });

  it('have the sessions whose ids begin with their names', () => {
    const placeOfSession = (id: string): number => Math.floor(slotOf(`\x01${id}`, 'team') / 4_096);
    const ids = ['eu-west.0123456789', 'eu.0123456789', 'mars.0123456789', '0123456789', '@eu:0123.456789'];
    expect(ids.map(placeOfSession)).toEqual([1, 2, 0, 0, 0]);
  });

  it('keep names with the same tag together within a place', () => {
    expect(slotOf('@eu:{cart}-1')).toBe(slotOf('@eu:{cart}-2'));
    expect(slotOf('@eu:{cart}-1') - 8_192).toBe(slotOf('@eu-west:{cart}-1') - 4_096);
  });

  it('leave the locks of a cluster that had none where they are', () => {
    const grown = new PlaceLocator(new Places([{ name: 'home', slots: 4_096 }]), hashKey);
    const before = new SlotLocator(4_096, hashKey);
    for (const name of names('')) {
      const key = Buffer.from(name);
      expect(grown.slotOfKey(key, 0, key.length, 0)).toBe(before.slotOfKey(key, 0, key.length, 0));
    }
  });

  it('are required to exist if a lock name begins with one', () => {
    const check = (name: string): string => places.check(Buffer.from(name), 0, name.length);
    for (const name of ['order-7', '@eu:x', '@eu-west:x', '@eu', 'a@mars:x', '@'])
      expect([name, check(name)]).toEqual([name, '']);
    for (const name of ['@mars:x', '@:x', '@e:x', '@EU:x', '@eu-:x'])
      expect(check(name)).toBe(
        'a lock name that begins with @…: must name a place; there are global, eu-west, eu',
      );
    expect(['@mars:x', '@mars', 'mars:x'].map(namesPlace)).toEqual([true, false, false]);
  });
});

it('an acquire may not spell out the first place, and the error names the short spelling', () => {
  const twoPlaces = new Places(['global', 'global-2'].map((name) => ({ name, slots: 512 })));
  const check = (name: string): string =>
    twoPlaces.checkAcquired(Buffer.from(`ns\0${name}:`), 3, 3 + name.length);
  expect(check('@global:order-7')).toContain('acquire "order-7" instead');
  for (const name of ['order-7', '@global', '@global-2:order-7', 'x@global:order-7'])
    expect(check(name)).toBe('');
});
