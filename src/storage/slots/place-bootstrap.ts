/**
 * Opens a cluster with places. The first place is bootstrapped first, and its cluster records list all
 * places. So when another place has lost its data, it is rejected instead of being bootstrapped again.
 *
 *   first place: as a cluster of its own (bootstrap.ts)
 *     ──► new places are appended to the list in its records
 *     ──► each other place of this region: bootstrapped as part of the same cluster (place-floor.ts)
 *     ──► the list marks that place as `born`
 *
 * While the first place is unreachable, the other places of this region are opened without it, provided
 * that they are already bootstrapped.
 */
import { type Clock, systemClock } from '../../platform/clock.ts';
import type { ShardsFile } from '../../platform/config/shards.ts';
import type { PlaceSettings } from '../../platform/config/places.ts';
import { LIMITS } from '../../platform/limits.ts';
import { ShardError, type ShardStore } from '../store.ts';
import {
  asUnreachable,
  changeRecord,
  type ClusterFile,
  ClusterMismatch,
  ClusterUnreachable,
  firstStage,
  openPart,
  readAll,
} from './bootstrap.ts';
import { preparePlace } from './place-floor.ts';
import type { ClusterRecord, PlaceRecord } from './records.ts';
import { stageOf } from './upgrade.ts';

export type PlacedFile = ClusterFile & { readonly places: readonly PlaceSettings[] };

/** Returns the records that the places get at bootstrap. */
export function plannedPlaces({ places, shards }: PlacedFile): PlaceRecord[] {
  return places.map(({ name, regions }) => {
    const own = shards.filter(({ place }) => place!.name === name);
    const birth = own.map((shard) => ({ name: shard.name, weight: shard.weight }));
    return {
      name,
      slots: regions.length > 1 ? LIMITS.slotsOverRegions : LIMITS.slots,
      birth,
      born: false,
    };
  });
}

export function storesOf(place: string, file: ShardsFile, stores: readonly ShardStore[]): ShardStore[] {
  return stores.filter(({ name }) => file.shards.find((shard) => shard.name === name)!.place!.name === place);
}

/**
 * Makes sure that the cluster and the places of this region exist.
 * @returns a cluster record that lists the places
 * @throws ClusterMismatch, ClusterUnreachable
 */
export async function openPlaces(
  stores: readonly ShardStore[],
  file: PlacedFile,
  region: string,
  randomHex: (bytes: number) => string,
  clock: Pick<Clock, 'wallMs'> = systemClock,
): Promise<ClusterRecord> {
  const own = file.places.slice(1).filter(({ regions }) => regions.includes(region));
  const firstStores = storesOf(file.places[0].name, file, stores);
  let cluster: ClusterRecord;
  try {
    const others = stores.filter((store) => !firstStores.includes(store));
    cluster = await openFirst(firstStores, others, file, region, randomHex);
  } catch (error) {
    if (!(error instanceof ClusterUnreachable)) throw error;
    const known = await readBootstrapped(own, file, stores);
    if (known === undefined) throw error;
    return known;
  }
  for (const place of own)
    await openOther(place.name, storesOf(place.name, file, stores), cluster, firstStores, randomHex, clock);
  return cluster;
}

/** Opens the first place, and lists the places that are new in the file. */
async function openFirst(
  stores: readonly ShardStore[],
  others: readonly ShardStore[],
  file: PlacedFile,
  region: string,
  randomHex: (bytes: number) => string,
): Promise<ClusterRecord> {
  const planned = plannedPlaces(file);
  const [first] = file.places;
  const { found, failures } = await readAll(stores);
  let cluster = found.find(({ record }) => record !== undefined)?.record;
  if (cluster !== undefined && cluster.places === undefined)
    throw notYet(stores, 'places are being added to the cluster');
  if (cluster !== undefined) checkListed(cluster.places!, file);
  if (first.regions.includes(region)) {
    const { slots, birth } = cluster ?? planned[0];
    // Other places are bootstrapped after the first, so a record in any of them proves that the first
    // place existed.
    const later = cluster?.born
      ? undefined
      : (await readAll(others)).found.find(({ record }) => record)?.record;
    const shared = {
      format: 3,
      place: first.name,
      places: cluster?.places ?? planned,
      alwaysPlaced: true,
    } as const;
    const known = later && { id: later.id };
    const part = {
      slots,
      birth,
      stage: firstStage(file),
      shared: { ...shared, ...known },
      wasBootstrapped: later !== undefined,
    };
    cluster = await openPart(stores, part, randomHex);
  } else if (cluster?.born !== true) {
    if (failures.size > 0) throw new ClusterUnreachable(failures);
    const regions = first.regions.join(' or ');
    throw notYet(stores, `place ${first.name} does not exist yet: start a process in ${regions}`);
  }
  const { places = [] } = cluster;
  if (places.length >= planned.length) return cluster;
  return changePlaces(stores, (listed) => [...listed, ...planned.slice(listed.length)]);
}

function notYet(stores: readonly ShardStore[], why: string): ClusterUnreachable {
  return new ClusterUnreachable(new Map(stores.map(({ name }) => [name, new ShardError('rejected', why)])));
}

/** Opens another place of this region. */
async function openOther(
  name: string,
  stores: readonly ShardStore[],
  { places = [], ...cluster }: ClusterRecord,
  firstStores: readonly ShardStore[],
  randomHex: (bytes: number) => string,
  clock: Pick<Clock, 'wallMs'>,
): Promise<void> {
  const { slots, birth, born } = places.find((place) => place.name === name)!;
  const { id, hashKey, secret, alwaysPlaced, restore } = cluster;
  const shared = {
    format: cluster.format,
    id,
    hashKey,
    secret,
    place: name,
    places,
    alwaysPlaced,
    restore,
  } as const;
  const prepare = () => preparePlace(stores, firstStores, cluster, clock.wallMs(), randomHex(8));
  try {
    const record = await openPart(
      stores,
      { slots, birth, shared, stage: stageOf(cluster), wasBootstrapped: born, prepare },
      randomHex,
    );
    if (record.id !== id)
      throw new ClusterMismatch(
        `shards ${cluster.shard} and ${record.shard} belong to different clusters (${id}, ${record.id})`,
      );
    // While the first place is unreachable, this copy is the region's only list of the places.
    if (record.places!.length < places.length) await changePlaces(stores, () => places);
  } catch (error) {
    // Start anyway: the workers keep trying to reach the place.
    if (born && error instanceof ClusterUnreachable) return;
    throw error;
  }
  if (!born)
    await changePlaces(firstStores, (listed) =>
      listed.map((place) => (place.name === name ? { ...place, born: true } : place)),
    );
}

/**
 * Returns the newest cluster record of these places. Returns undefined if one of them is not bootstrapped
 * yet, or the file has newer places.
 */
async function readBootstrapped(
  places: readonly PlaceSettings[],
  file: PlacedFile,
  stores: readonly ShardStore[],
): Promise<ClusterRecord | undefined> {
  let newest: ClusterRecord | undefined;
  for (const { name } of places) {
    const { found } = await readAll(storesOf(name, file, stores));
    const record = found.find((one) => one.record?.born === true)?.record;
    if (record === undefined) return undefined;
    if (record.places!.length > (newest?.places!.length ?? 0)) newest = record;
  }
  if (newest === undefined) return undefined;
  checkListed(newest.places!, file);
  return newest.places!.length < file.places.length ? undefined : newest;
}

/** A slot's number determines its place, so the order of the places can never change. */
function checkListed(listed: readonly PlaceRecord[], { places }: PlacedFile): void {
  const at = listed.findIndex(({ name }, i) => places[i]?.name !== name);
  if (at < 0) return;
  const names = listed.map(({ name }) => name).join(', ');
  throw new ClusterMismatch(
    `place ${listed[at].name} was removed or has moved in the shards file: the cluster has ${names}, ` +
      'in this order, and new places can only be added after them',
  );
}

/**
 * Changes the list of places in all these shards. Returns the record of the first shard by name, which is
 * authoritative.
 */
async function changePlaces(
  stores: readonly ShardStore[],
  change: (places: readonly PlaceRecord[]) => readonly PlaceRecord[],
): Promise<ClusterRecord> {
  const sorted = [...stores].sort((a, b) => (a.name < b.name ? -1 : 1));
  for (const store of sorted)
    await asUnreachable(
      store,
      changeRecord(store, (record) => ({ ...record, places: change(record.places ?? []) })),
    );
  const { found, failures } = await readAll(sorted.slice(0, 1));
  if (found.length === 0) throw new ClusterUnreachable(failures);
  return found[0].record!;
}
