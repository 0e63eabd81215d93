import { randomBytes } from 'node:crypto';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import { addPlaces } from '../../../src/cluster/admin/add-places.ts';
import { type Clock, systemClock } from '../../../src/platform/clock.ts';
import { openEmbeddedStore } from '../../../src/storage/embedded/store.ts';
import { eachEntry, type ShardStore } from '../../../src/storage/store.ts';
import {
  respondsSoon,
  ClusterMismatch,
  ClusterUnreachable,
  openCluster,
} from '../../../src/storage/slots/bootstrap.ts';
import { openPlaces, type PlacedFile } from '../../../src/storage/slots/place-bootstrap.ts';
import {
  decodeHalted,
  encodeRecord,
  HALTED_KEY,
  type HaltedRecord,
  SLOT_PREFIX,
} from '../../../src/storage/slots/records.ts';
import { readMark, replaceMark } from '../../../src/storage/slots/restore-mark.ts';
import { loadSlots, readSlotRecords } from '../../../src/worker/ownership/takeover/stored-slots.ts';
import { setLimits } from '../../worker/rig.ts';
import { usePatientDisk } from '../patient-disk.ts';

usePatientDisk();

const randomHex = (bytes: number): string => randomBytes(bytes).toString('hex');

const PLACES = [
  { name: 'global', regions: ['us', 'eu'] },
  { name: 'eu', regions: ['eu'] },
  { name: 'us', regions: ['us'] },
];

/** One shard for each place, with its name. */
function fileOf(...names: string[]): PlacedFile {
  const places = names.map((name) => PLACES.find((place) => place.name === name)!);
  const shards = places.map((place) => {
    return { name: place.name, engine: 'etcd', endpoints: [], weight: 1, place } as const;
  });
  return { slots: 4_096, places, shards };
}

async function slotsIn(store: ShardStore): Promise<number[]> {
  const slots: number[] = [];
  await eachEntry(store, SLOT_PREFIX, { keysOnly: true }, ({ key }) => {
    slots.push(Number(key.slice(SLOT_PREFIX.length)));
  });
  return slots;
}

/** The different counters among the first and last slots of the shard. */
async function countersIn(store: ShardStore): Promise<number[]> {
  const records = await readSlotRecords(store);
  const counters = new Set<number>();
  for await (const { slot } of loadSlots(store, [records[0], records.at(-1)!], systemClock, () => {}))
    counters.add(slot.counter);
  return [...counters];
}

describe('the bootstrap of places', () => {
  let folder: string;
  const opened: ShardStore[] = [];

  function open(name: string, at = name): ShardStore {
    const store = openEmbeddedStore({ name, folder: join(folder, at) });
    opened.push(store);
    return store;
  }

  beforeEach(() => (folder = mkdtempSync(join(tmpdir(), 'holdfast-place-bootstrap-'))));
  afterEach(async () => {
    await Promise.all(opened.splice(0).map((store) => store.close()));
    rmSync(folder, { recursive: true, force: true });
  });

  it('creates the first place and those of the own region, each with its slots', async () => {
    const [global, eu, us] = ['global', 'eu', 'us'].map((name) => open(name));
    const file = fileOf('global', 'eu', 'us');
    const cluster = await openPlaces([global, eu, us], file, 'eu', randomHex);
    expect(await slotsIn(global)).toEqual(Array.from({ length: 512 }, (_, i) => i));
    expect(await slotsIn(eu)).toEqual(Array.from({ length: 4_096 }, (_, i) => 4_096 + i));
    expect(await slotsIn(us)).toEqual([]);
    const again = await openPlaces([global, eu, us], file, 'us', randomHex);
    expect(again.id).toBe(cluster.id);
    expect(Math.min(...(await slotsIn(us)))).toBe(8_192);
  });

  it('rejects a place that has lost all its data', async () => {
    const global = open('global');
    await openPlaces([global, open('eu')], fileOf('global', 'eu'), 'eu', randomHex);
    const empty = open('eu', 'empty');
    const opening = openPlaces([global, empty], fileOf('global', 'eu'), 'eu', randomHex);
    await expect(opening).rejects.toThrow(ClusterMismatch);
    await expect(opening).rejects.toThrow(/shard eu belongs to cluster .* but is empty/);
    expect(await slotsIn(empty)).toEqual([]);
  });

  it('opens the places of a region without the first one, if they are already bootstrapped', async () => {
    const [global, eu, us] = ['global', 'eu', 'us'].map((name) => open(name));
    const { id } = await openPlaces([global, eu], fileOf('global', 'eu'), 'eu', randomHex);
    await global.close();
    const alone = await openPlaces([global, eu], fileOf('global', 'eu'), 'eu', randomHex);
    expect(alone.id).toBe(id);
    expect(alone.places!.map(({ slots }) => slots)).toEqual([512, 4_096]);
    const file = fileOf('global', 'eu', 'us');
    await expect(openPlaces([global, eu, us], file, 'us', randomHex)).rejects.toThrow(ClusterUnreachable);
  });

  it('waits only a little for the first place when its etcd does not respond', async () => {
    const [global, eu] = [open('global'), open('eu')];
    const { id } = await openPlaces([global, eu], fileOf('global', 'eu'), 'eu', randomHex);
    setLimits({ openingReadMs: 50 });
    const silent = { ...global, name: 'global', range: () => new Promise<never>(() => {}) } as ShardStore;
    expect((await openPlaces([silent, eu], fileOf('global', 'eu'), 'eu', randomHex)).id).toBe(id);
  });

  it('waits longer for a silent shard the first time than soon after', async () => {
    setLimits({ openingReadMs: 400 });
    const silent = { name: 'global' } as ShardStore;
    const never = new Promise<never>(() => {});
    vi.useFakeTimers();
    onTestFinished(() => void vi.useRealTimers());
    const from = performance.now();
    for (let i = 0; i < 5; i++) {
      const rejected = expect(respondsSoon(silent, never)).rejects.toThrow('no response within');
      await Promise.all([rejected, vi.runAllTimersAsync()]);
    }
    expect(performance.now() - from).toBeGreaterThan(550);
    expect(performance.now() - from).toBeLessThan(1_600);
    expect(await respondsSoon(silent, Promise.resolve('back'))).toBe('back');
  });

  it('appends places, and rejects removing or reordering them', async () => {
    const [global, eu, us] = ['global', 'eu', 'us'].map((name) => open(name));
    await openPlaces([global, eu], fileOf('global', 'eu'), 'eu', randomHex);
    const { places } = await openPlaces([global, eu, us], fileOf('global', 'eu', 'us'), 'eu', randomHex);
    expect(places!.map(({ name }) => name)).toEqual(['global', 'eu', 'us']);
    const rejected = [fileOf('global', 'eu'), fileOf('global', 'us', 'eu'), fileOf('eu', 'global', 'us')];
    for (const file of rejected) {
      const stores = [global, eu, us].filter(({ name }) => file.shards.some((shard) => shard.name === name));
      await expect(openPlaces(stores, file, 'eu', randomHex)).rejects.toThrow(
        /was removed or has moved in the shards file: the cluster has global, eu, us, in this order/,
      );
    }
  });

  describe('a place that is added later', () => {
    const WALL_MS = 1_800_000_000_000;
    const add = (global: ShardStore, eu: ShardStore, wallMs = WALL_MS) =>
      openPlaces([global, eu], fileOf('global', 'eu'), 'eu', randomHex, { wallMs: () => wallMs });

    async function firstPlace(): Promise<ShardStore> {
      const global = open('global');
      await openPlaces([global], fileOf('global'), 'eu', randomHex);
      return global;
    }

    it('starts its tokens at 1 if its names cannot have been used', async () => {
      const eu = open('eu');
      await add(await firstPlace(), eu);
      expect(await countersIn(eu)).toEqual([0]);
    });

    it('starts above all earlier tokens if its names were once in the first place', async () => {
      const [global, eu] = [open('global'), open('eu')];
      await openCluster([global], { ...fileOf('global'), slots: 64 }, randomHex);
      const clock: Clock = { ...systemClock, now: () => 0, after: (_, then) => systemClock.after(0, then) };
      await addPlaces([global], fileOf('global'), clock, () => {});
      await add(global, eu);
      expect(await countersIn(eu)).toEqual([WALL_MS * 1_000]);
      expect(await eu.get(HALTED_KEY)).toBeUndefined();
    });

    it.each([WALL_MS, 0])('starts above the floor of a restore, with the clock at %d', async (wallMs) => {
      const [global, eu] = [await firstPlace(), open('eu')];
      const floor = WALL_MS * 1_000 - 1;
      await replaceMark(global, 0, { restores: Math.ceil(floor / 2 ** 32), floor });
      await add(global, eu, wallMs);
      const [counter] = await countersIn(eu);
      expect(counter).toBeGreaterThan(floor);
      expect((await readMark(eu)).mark.floor).toBe(counter);
    });

    it.each([600_000, undefined])('is halted like the first place, whose wait is %s', async (waitMs) => {
      const [global, eu] = [await firstPlace(), open('eu')];
      const halted: HaltedRecord = { reason: 'restored', ...(waitMs && { waitMs }) };
      await global.txn({ compares: [], changes: [{ put: HALTED_KEY, value: encodeRecord(halted) }] });
      await add(global, eu);
      expect(decodeHalted((await eu.get(HALTED_KEY))!.value).waitMs).toBe(waitMs);
    });
  });

  it('rejects processes without places', async () => {
    const global = open('global');
    await openPlaces([global], fileOf('global'), 'eu', randomHex);
    const opening = openCluster([global], fileOf('global'), randomHex);
    await expect(opening).rejects.toThrow('the cluster has the places global, the shards file has none');
  });

  it('waits for the first place in a region that does not serve it', async () => {
    const [eu, us] = [open('eu'), open('us')];
    const opening = openPlaces([eu, us], fileOf('eu', 'us'), 'us', randomHex);
    await expect(opening).rejects.toMatchObject({
      failures: new Map([
        ['eu', expect.objectContaining({ message: expect.stringContaining('start a process in eu') })],
      ]),
    });
  });
});
