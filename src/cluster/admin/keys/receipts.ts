/**
 * How the process that has made a change learns that the others have it. No link leads to a gateway, so they meet in
 * the shards:
 *
 *   the change is in the shard ──► a query, on a short lease ──► each process reads the copy, applies it,
 *     and writes a receipt on that lease ──► the lease is revoked, which deletes all of these
 */
import { type Clock, sleep } from '../../../platform/clock.ts';
import { KEYS_KEY } from '../../../storage/slots/key-copy.ts';
import { eachEntry, type ShardStore } from '../../../storage/store.ts';

/** Sorts right after the copy, so one read shows both. */
export const QUERY_PREFIX = `${KEYS_KEY}-query/`;
const RECEIPT_PREFIX = 'holdfast/key-receipt/';
/** Ends the query of a process that has died. */
const LEASE_MS = 20_000;
const POLL_MS = 100;

interface Query {
  readonly lease: string;
  /** The key that the change is about. */
  readonly id: string;
}

export interface Receipt {
  /** The keys file of the process has an entry with that id. */
  readonly isInFile: boolean;
}

const encode = (value: Query | Receipt): Uint8Array => Buffer.from(JSON.stringify(value));
const decode = <Value>(value: Uint8Array): Value => JSON.parse(Buffer.from(value).toString()) as Value;

/** Call this only after applying a copy that was read later than the query's key. @throws ShardError */
export async function writeReceipt(
  store: ShardStore,
  queryKey: string,
  process: string,
  receiptFor: (id: string) => Receipt,
): Promise<void> {
  const query = await store.get(queryKey);
  if (query === undefined) return;
  const { lease, id } = decode<Query>(query.value);
  const put = `${RECEIPT_PREFIX}${queryKey.slice(QUERY_PREFIX.length)}/${process}`;
  await store.txn({
    compares: [{ key: queryKey, modRevision: query.modRevision }],
    changes: [{ put, value: encode(receiptFor(id)), lease }],
  });
}

export interface Survey {
  readonly nonce: string;
  readonly id: string;
  /** By process. The surveys of all shards fill the same map. */
  readonly receipts: Map<string, Receipt>;
  isOver(): boolean;
}

/** The shard must have the change already. @throws ShardError */
export async function collectReceipts(store: ShardStore, clock: Clock, survey: Survey): Promise<void> {
  const { nonce, id, receipts } = survey;
  const prefix = `${RECEIPT_PREFIX}${nonce}/`;
  const lease = await store.grantLease(LEASE_MS);
  await store.txn({
    compares: [],
    changes: [{ put: QUERY_PREFIX + nonce, value: encode({ lease, id }), lease }],
  });
  while (!survey.isOver()) {
    await sleep(clock, POLL_MS);
    await eachEntry(store, prefix, {}, ({ key, value }) => {
      receipts.set(key.slice(prefix.length), decode<Receipt>(value));
    });
  }
  await store.revokeLease(lease);
}
