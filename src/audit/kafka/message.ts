/** The Kafka message of an audit event. */
import { Buffer } from 'node:buffer';
import type { ChainedEvent } from '../chain.ts';

export const AUDIT_TOPIC = 'holdfast.audit';

const SLASH = 0x2f;

export interface Message {
  readonly topic: string;
  readonly key: Buffer;
  readonly value: Buffer;
  /** The client library takes this modulo the number of partitions. Without it, the key is hashed. */
  readonly partition?: number;
}

/** The key is the lock (`name` or `namespace/name`), or the slot for an event without a lock. */
export function messageOf({ slot, bytes, from, to, entry, keyAt, keyLength }: ChainedEvent): Message {
  const key = keyLength === 0 ? Buffer.from(`slot ${slot}`) : Buffer.allocUnsafe(keyLength);
  // In the entry, a NUL separates namespace and name.
  for (let i = 0; i < keyLength; i++) key[i] = entry[keyAt + i] || SLASH;
  return { topic: AUDIT_TOPIC, key, value: bytes.subarray(from, to), partition: slot };
}
