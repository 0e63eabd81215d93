/**
 * The position of a shard: how far its commits had got, as recorded outside it (docs/internals/journal.md,
 * "Positions").
 */
import { Buffer } from 'node:buffer';
import type { ShardStore } from '../store.ts';
import { compareMarks, type RestoreMark } from './restore-mark.ts';

const ID_KEY = 'holdfast/shard-id';

export interface ShardPosition extends RestoreMark {
  /** Identifies the shard's data. A new shard that reuses the name gets a different id. */
  readonly id: string;
  /** Revision of the last commit. */
  readonly revision: number;
}

export function positionKey(shard: string): string {
  return `holdfast/position/${shard}`;
}

export function encodePosition(position: ShardPosition): Uint8Array {
  return Buffer.from(JSON.stringify(position));
}

export function decodePosition(value: Uint8Array): ShardPosition {
  return JSON.parse(Buffer.from(value).toString('utf8')) as ShardPosition;
}

/** Returns the id of the shard's data. If it has none yet, `next` is stored as its id. */
export async function shardId(store: ShardStore, next: string): Promise<string> {
  const { succeeded, found } = await store.txn({
    compares: [{ key: ID_KEY, modRevision: 0 }],
    changes: [{ put: ID_KEY, value: Buffer.from(next) }],
    orElseGet: [ID_KEY],
  });
  return succeeded ? next : Buffer.from(found[0].value).toString('utf8');
}

/** True if a shard at `now` is an older copy of what it was at `before`. */
export function isOlder(now: ShardPosition, before: ShardPosition): boolean {
  return (compareMarks(now, before) || now.revision - before.revision) < 0;
}
