import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { checkRegion, type PlaceSettings } from '../../../src/platform/config/places.ts';
import { readShardsFile } from '../../../src/platform/config/shards.ts';
import { rejection as messageOf } from './rejection.ts';
import { useFolder } from '../../folder.ts';

const folder = useFolder();
const file = join(folder, 'shards.yaml');

function read(yaml: string, region?: string) {
  writeFileSync(file, yaml);
  return readShardsFile(file, region);
}

function rejection(run: () => unknown): string {
  return messageOf(run).replace(`${file}: `, '');
}

const GLOBAL = '{name: global, regions: [us, eu]}';
const EU = '{name: eu, regions: [eu]}';
const G0 =
  '{name: g0, place: global, engine: etcd, endpoints: {us: ["http://us:1"], eu: "http://eu:1, http://eu:2"}}';
const E0 = '{name: e0, place: eu, engine: etcd, endpoints: {eu: ["http://eu:3"]}}';
const yaml = (places: string, shards: string): string => `{places: [${places}], shards: [${shards}]}`;

describe('a shards file with places', () => {
  it('gives each shard its place, with the addresses of the local region first', () => {
    const { places, shards } = read(yaml(`${GLOBAL}, ${EU}`, `${G0}, ${E0}`), 'eu');
    const [global, eu] = places!;
    expect([global, eu]).toEqual([
      { name: 'global', regions: ['us', 'eu'] },
      { name: 'eu', regions: ['eu'] },
    ]);
    expect(shards).toEqual([
      {
        name: 'g0',
        engine: 'etcd',
        weight: 1,
        place: global,
        endpoints: ['http://eu:1', 'http://eu:2', 'http://us:1'],
        byRegion: { us: ['http://us:1'], eu: ['http://eu:1', 'http://eu:2'] },
        near: 2,
      },
      { name: 'e0', engine: 'etcd', weight: 1, place: eu, endpoints: ['http://eu:3'] },
    ]);
    expect(read(yaml(GLOBAL, G0), 'us').shards[0].endpoints[0]).toBe('http://us:1');
  });

  it('may have the same member for two regions of a shard', () => {
    const shared =
      '{name: g0, place: global, engine: etcd, endpoints: {us: ["http://a:1"], eu: ["http://a:1"]}}';
    expect(read(yaml(GLOBAL, shared), 'eu').shards[0].endpoints).toEqual(['http://a:1']);
  });

  it.each([
    [yaml('', G0), 'places is []; allowed: a list of 1–16 places'],
    [`{places: , shards: [${G0}]}`, 'places is null; allowed: a list of 1–16 places'],
    [yaml(Array.from({ length: 17 }, (_, i) => `{name: p${i}, regions: [eu]}`).join(), G0), '1–16 places'],
    [
      yaml('{name: Global, regions: [eu]}', G0),
      'places[0].name is "Global"; allowed: a name of 1–32 characters',
    ],
    [yaml('{name: global, regions: []}', G0), 'places[0].regions is []; allowed: a list of 1–9 regions'],
    [yaml('{name: global}', G0), 'places[0].regions is missing; allowed: a list of 1–9 regions'],
    [yaml(`${GLOBAL}, ${GLOBAL}`, G0), 'places[1].name is "global"; allowed: a name that no other place has'],
    [
      yaml('{name: global, regions: [eu, eu]}', G0),
      'places[0].regions[1] is "eu"; allowed: a region that is not',
    ],
    [yaml(`${GLOBAL}, ${EU}`, G0), 'places[1].name is "eu"; allowed: a place that has a shard with a weight'],
    [yaml(GLOBAL, E0), 'shards[0].place is "eu"; allowed: one of the places global'],
    [
      yaml(GLOBAL, '{name: g0, engine: etcd}'),
      'shards[0].place is missing; allowed: the name of one of the places',
    ],
    [yaml(EU, '{name: e0, place: eu, engine: embedded}'), 'shards[0].engine is "embedded"; allowed: etcd'],
    [
      yaml(GLOBAL, '{name: g0, place: global, engine: etcd, endpoints: {us: ["http://us:1"]}}'),
      'shards[0].endpoints.eu is missing; allowed: 1–16 addresses',
    ],
    [
      yaml(EU, '{name: e0, place: eu, engine: etcd, endpoints: {eu: "http://a:1", mars: "http://b:1"}}'),
      'shards[0].endpoints is {"mars":["http://b:1"]}; allowed: regions of eu: eu',
    ],
    [
      yaml(EU, '{name: e0, place: eu, engine: etcd, endpoints: ["http://a:1"]}'),
      'shards[0].endpoints is ["http://a:1"]; allowed: addresses for each region of the place',
    ],
    [`{shards: [${E0}]}`, 'shards[0].'],
    [
      '{shards: [{name: e0, place: eu, engine: etcd, endpoints: ["http://a:1"]}]}',
      'shards[0].place is "eu"; allowed: nothing, because the file has no places',
    ],
  ])('rejects %s', (content, message) => expect(rejection(() => read(content))).toContain(message));
});

describe('the region of a process', () => {
  const places: PlaceSettings[] = [
    { name: 'global', regions: ['us', 'eu'] },
    { name: 'ap', regions: ['ap'] },
  ];

  it('must be a region in the shards file, or unset if the file has no places', () => {
    for (const region of ['us', 'eu', 'ap']) expect(() => checkRegion(region, places)).not.toThrow();
    expect(() => checkRegion(undefined, undefined)).not.toThrow();
    expect(rejection(() => checkRegion('mars', places))).toBe(
      'region is "mars"; allowed: one of the regions in the shards file: us, eu, ap',
    );
    expect(rejection(() => checkRegion(undefined, places))).toContain('region is missing; allowed: one of');
    expect(rejection(() => checkRegion('eu', undefined))).toContain('"eu"; allowed: nothing, because');
  });
});
