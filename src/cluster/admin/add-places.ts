/**
 * Adds places to a cluster that had none. Its existing locks stay where they are, in the first place.
 *
 *   check that no process serves the cluster, and that no lock name begins with a place
 *     ──► mark the cluster records as "adding", so that no process without places can start
 *     ──► check again, for processes that were already starting ──► added
 *           └─ the check fails: restore the records
 *
 * The names are checked because a lock such as `@eu-west:order-7` would belong to another place
 * afterwards, and could get a second holder there.
 *
 * A paused process escapes both checks. It stops using the shards when it resumes (storage/slots/processes/layout.ts),
 * and owners reject what it forwards to the wrong slot (cluster/routing/routing.ts).
 */
import { Buffer } from 'node:buffer';
import { type Clock, sleep } from '../../platform/clock.ts';
import type { OnDamaged } from '../../worker/ownership/takeover/starting-points.ts';
import { LIMITS } from '../../platform/limits.ts';
import { eachEntry, type ShardStore } from '../../storage/store.ts';
import {
  asUnreachable,
  changeRecord,
  ClusterMismatch,
  ClusterUnreachable,
  readAll,
} from '../../storage/slots/bootstrap.ts';
import { type PlacedFile, plannedPlaces, storesOf } from '../../storage/slots/place-bootstrap.ts';
import { namesPlace } from '../../storage/slots/places.ts';
import { describeProcess, readProcesses } from '../../storage/slots/processes/running.ts';
import {
  type ClusterRecord,
  decodeMovedRecord,
  MOVED_PREFIX,
  NEW_SLOT,
} from '../../storage/slots/records.ts';
import { loadSlots, readSlotRecords } from '../../worker/ownership/takeover/stored-slots.ts';

/**
 * A process that read the records before they were marked begins its terms within this time, and so
 * becomes visible.
 */
const STARTING_MS = LIMITS.leaseTtlMs + 1_000;

/**
 * Does nothing if there is no cluster yet, or if it has places.
 * @throws ClusterMismatch, ClusterUnreachable
 */
export async function addPlaces(
  all: readonly ShardStore[],
  file: PlacedFile,
  clock: Clock,
  onDamaged: OnDamaged,
): Promise<void> {
  const { found, failures } = await readAll(all);
  const before = found.filter(({ record }) => record !== undefined && lacksPlaces(record));
  if (before.length === 0) return;
  const [first] = file.places;
  const firstStores = storesOf(first.name, file, all);
  const elsewhere = before.find(({ store }) => !firstStores.includes(store));
  if (elsewhere !== undefined)
    throw new ClusterMismatch(
      `shard ${elsewhere.store.name} has locks from before there were places: it belongs to the first one, ${first.name}`,
    );
  // An unreachable shard may hold a lock whose name begins with a place.
  if (firstStores.some(({ name }) => failures.has(name))) throw new ClusterUnreachable(failures);
  const stores = before.map(({ store }) => store);
  const check = async (): Promise<void> => {
    await checkUnserved(stores);
    for (const store of stores) await asUnreachable(store, checkNames(store, clock, onDamaged));
  };
  try {
    await check();
    await change(stores, (record) => begin(record, file));
    await sleep(clock, STARTING_MS);
    await check();
  } catch (error) {
    // Undo even if this attempt has marked nothing: an earlier one may have been interrupted after marking
    // the records.
    await change(stores, undo);
    throw error;
  }
  await change(stores, (record) => ({ ...record, adding: undefined }));
}

function lacksPlaces({ places, adding }: ClusterRecord): boolean {
  return places === undefined || adding !== undefined;
}

async function change(
  stores: readonly ShardStore[],
  to: (record: ClusterRecord) => ClusterRecord,
): Promise<void> {
  for (const store of stores)
    await asUnreachable(
      store,
      changeRecord(store, (record) => (lacksPlaces(record) ? to(record) : record)),
    );
}

function begin(record: ClusterRecord, file: PlacedFile): ClusterRecord {
  if (record.adding !== undefined) return record;
  const { slots, birth, born, format } = record;
  const [first, ...others] = plannedPlaces(file);
  const places = [{ ...first, slots, birth, born }, ...others];
  return { ...record, format: format < 3 ? 3 : format, place: first.name, places, adding: format };
}

function undo(record: ClusterRecord): ClusterRecord {
  if (record.adding === undefined) return record;
  return { ...record, format: record.adding, place: undefined, places: undefined, adding: undefined };
}

/** Fails if an owner or gateway without places uses a shard. Such a process has no region. */
async function checkUnserved(stores: readonly ShardStore[]): Promise<void> {
  for (const store of stores) {
    const running = await asUnreachable(store, readProcesses(store));
    const found = running.find(({ region }) => region === undefined);
    if (found !== undefined)
      throw new ClusterMismatch(
        `places can't be added while ${describeProcess(found)} serves the cluster without them: stop all processes first`,
      );
  }
}

async function checkNames(store: ShardStore, clock: Clock, onDamaged: OnDamaged): Promise<void> {
  const slots = await readSlotRecords(store);
  // Slots on their way to another shard, which may not have them yet.
  await eachEntry(store, MOVED_PREFIX, {}, ({ key, value }) => {
    const { pending, checkpoint } = decodeMovedRecord(value);
    const slot = Number(key.slice(MOVED_PREFIX.length));
    if (pending) slots.push({ slot, record: { ...NEW_SLOT, checkpoint } });
  });
  for await (const { slot } of loadSlots(store, slots, clock, onDamaged)) {
    const { claims } = slot;
    for (const row of claims.rows()) {
      const keyAt = claims.keyAt(row);
      const key = Buffer.from(claims.bytes.subarray(keyAt, keyAt + claims.keyLength(row)));
      const name = key.subarray(key.indexOf(0) + 1).toString();
      if (namesPlace(name))
        throw new ClusterMismatch(
          `places can't be added while the lock ${JSON.stringify(name)} is held: its name would belong to a place. ` +
            'Start without places, and release the lock first',
        );
    }
  }
}
