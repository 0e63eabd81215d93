/**
 * The API keys that a cluster stores, and the ids that it has revoked (docs/internals/journal.md, "API keys").
 *
 * Each shard and each process has a copy. A change is a small record of its own, which is merged into them. Merging
 * is commutative, associative and idempotent, so all copies end up equal in whatever order they meet.
 */
import * as z from 'zod';
import { LIMITS } from '../../limits.ts';
import { keyId, keySchema } from './keys.ts';

const KiB = 1_024;
/** No change may grow the record beyond this. etcd accepts three times as much, so a merge always fits. */
export const RECORD_BYTES_MAX = 512 * KiB;
/**
 * A new key must fit in this. The rest has room for the details of the latest revocations (at most 60 KiB), and for
 * the ids of a full keys file (35 KiB). Revoking a stored key frees more than its id takes.
 */
export const CREATION_BYTES_MAX = 384 * KiB;
/** Older revocations keep only their id, so that years of rotation don't fill the record. */
export const DETAILED_REVOCATIONS_MAX = 100;

/** Who has made a change. An access token has no `key`. */
const author = z.object({ principal: z.string(), key: keyId.optional() });
const storedKey = z.object({ ...keySchema.shape, createdBy: author });
/** `principal` and `namespace` are those of the key, if the process knew it. */
const revocation = z.object({
  id: keyId,
  at: z.iso.datetime(),
  by: author,
  principal: z.string().optional(),
  namespace: z.string().optional(),
});
export const keyRecordSchema = z.object({
  keys: z.array(storedKey),
  revoked: z.array(keyId),
  revocations: z.array(revocation),
});

export type Author = z.output<typeof author>;
export type StoredKey = z.output<typeof storedKey>;
export type Revocation = z.output<typeof revocation>;

export interface KeyRecord {
  /** Sorted by id. None of them is in `revoked`. */
  readonly keys: readonly StoredKey[];
  /** Sorted. It only grows, and also applies to the keys of a file. */
  readonly revoked: readonly string[];
  /** The details of the latest ids in `revoked`, newest first. */
  readonly revocations: readonly Revocation[];
}

export const NO_KEYS: KeyRecord = { keys: [], revoked: [], revocations: [] };

/** The schema puts the members in order, so that equal records have equal encodings. */
export function creationOf(key: StoredKey): KeyRecord {
  return { ...NO_KEYS, keys: [storedKey.parse(key)] };
}

export function revocationOf(details: Revocation): KeyRecord {
  return { keys: [], revoked: [details.id], revocations: [revocation.parse(details)] };
}

/** Returns `own` itself if `other` adds nothing to it. */
export function mergeKeyRecords(own: KeyRecord, other: KeyRecord): KeyRecord {
  if (other === own) return own;
  const revoked = new Set([...own.revoked, ...other.revoked]);
  const keys = onePerId([...own.keys, ...other.keys], (key) => JSON.stringify(key));
  const revocations = onePerId([...own.revocations, ...other.revocations], rankOf);
  const merged = {
    keys: keys.filter(({ id }) => !revoked.has(id)).sort((a, b) => compare(a.id, b.id)),
    revoked: [...revoked].sort(compare),
    revocations: revocations.sort((a, b) => compare(rankOf(b), rankOf(a))).slice(0, DETAILED_REVOCATIONS_MAX),
  };
  return JSON.stringify(merged) === JSON.stringify(own) ? own : merged;
}

/** Of two entries with one id, every copy keeps the one with the higher rank. */
function onePerId<Entry extends { readonly id: string }>(
  entries: readonly Entry[],
  rank: (entry: Entry) => string,
): Entry[] {
  const byId = new Map<string, Entry>();
  for (const entry of entries) {
    const rival = byId.get(entry.id);
    if (rival === undefined || rank(entry) > rank(rival)) byId.set(entry.id, entry);
  }
  return [...byId.values()];
}

function rankOf(details: Revocation): string {
  return details.at + JSON.stringify(details);
}

function compare(a: string, b: string): number {
  return Number(a > b) - Number(a < b);
}

/** Returns why the record has no room for the change, or undefined if it has. */
export function whyFull(record: KeyRecord, change: KeyRecord): string | undefined {
  const merged = mergeKeyRecords(record, change);
  const bytes = encodeKeyRecord(merged).length;
  if (merged.keys.length > record.keys.length) {
    if (merged.keys.length <= LIMITS.keysMax && bytes <= CREATION_BYTES_MAX) return undefined;
    return `The cluster stores at most ${LIMITS.keysMax} keys, in ${CREATION_BYTES_MAX / KiB} KiB: revoke unused and expired ones.`;
  }
  if (merged === record || merged.keys.length < record.keys.length || bytes <= RECORD_BYTES_MAX)
    return undefined;
  return `The cluster's keys and revocations have reached ${RECORD_BYTES_MAX / KiB} KiB: delete this key from every keys file instead.`;
}

export function encodeKeyRecord(record: KeyRecord): Buffer {
  return Buffer.from(JSON.stringify(record));
}

/** Returns undefined if the value is damaged. */
export function decodeKeyRecord(value: Uint8Array): KeyRecord | undefined {
  try {
    return mergeKeyRecords(NO_KEYS, keyRecordSchema.parse(JSON.parse(Buffer.from(value).toString())));
  } catch {
    return undefined;
  }
}

/** The warning of a restore that could not merge the record of the replaced data. */
export function describeLostRevocations({ keys }: KeyRecord): string {
  const working = keys.map(({ id, principal }) => `${id} (${principal})`).join(', ') || 'none';
  return (
    'API keys that were revoked with --cluster after the backup may work again, also those in a keys file, because ' +
    `the later revocations are lost: revoke them again. The stored keys that will work: ${working}`
  );
}
