/** A shard's copy of the cluster's API keys (platform/config/access/key-record.ts). */
import {
  decodeKeyRecord,
  encodeKeyRecord,
  type KeyRecord,
  mergeKeyRecords,
  NO_KEYS,
} from '../../platform/config/access/key-record.ts';
import { type Compare, getMany, ShardError, type ShardStore } from '../store.ts';
import { EMPTY } from './halt.ts';
import { CLUSTER_KEY, decodeClusterRecord, HALTED_KEY } from './records.ts';

export const KEYS_KEY = 'holdfast/keys';

export interface KeyCopy {
  /** Undefined if the copy is damaged. A shard without a copy has `NO_KEYS`. */
  readonly record: KeyRecord | undefined;
  readonly modRevision: number;
  readonly isHalted: boolean;
  /** Holds while the shard has this copy, and still belongs to the cluster. */
  readonly unchanged: readonly Compare[];
}

/**
 * A shard that is empty, or is being recreated, has no copy that counts: it would show no revocations.
 * @param cluster the id of the cluster that the shard must belong to
 * @param known saves parsing a copy that equals it
 * @throws ShardError
 */
export async function readKeyCopy(store: ShardStore, cluster: string, known = NO_KEYS): Promise<KeyCopy> {
  const keys = [CLUSTER_KEY, HALTED_KEY, KEYS_KEY];
  const entries = await getMany(store, keys);
  const [membership, halted, copy] = keys.map((name) => entries.find(({ key }) => key === name));
  const { id, born } = (membership && decodeClusterRecord(membership.value)) ?? {};
  if (membership === undefined || !born) throw new ShardError('rejected', EMPTY);
  if (id !== cluster) throw new ShardError('rejected', `it belongs to cluster ${id}`);
  const modRevision = copy?.modRevision ?? 0;
  const decode = (value: Uint8Array): KeyRecord | undefined =>
    encodeKeyRecord(known).equals(value) ? known : decodeKeyRecord(value);
  return {
    record: copy === undefined ? NO_KEYS : decode(copy.value),
    modRevision,
    isHalted: halted !== undefined,
    unchanged: [
      { key: CLUSTER_KEY, modRevision: membership.modRevision },
      { key: KEYS_KEY, modRevision },
    ],
  };
}

/**
 * Merges `record` into the shard's copy, and returns the result. It writes only if that adds something, so it never
 * creates the first copy of a cluster. A damaged copy is replaced.
 * @param seen the copy, if the caller has just read it
 * @throws ShardError
 */
export async function mergeKeyCopy(
  store: ShardStore,
  cluster: string,
  record: KeyRecord,
  seen?: KeyCopy,
): Promise<{ record: KeyRecord; modRevision: number }> {
  for (let copy = seen; ; copy = undefined) {
    copy ??= await readKeyCopy(store, cluster, record);
    const merged = mergeKeyRecords(copy.record ?? NO_KEYS, record);
    if (merged === copy.record) return { record: merged, modRevision: copy.modRevision };
    const changes = [{ put: KEYS_KEY, value: encodeKeyRecord(merged) }];
    const { succeeded, revision } = await store.txn({ compares: copy.unchanged, changes });
    if (succeeded) return { record: merged, modRevision: revision };
  }
}
