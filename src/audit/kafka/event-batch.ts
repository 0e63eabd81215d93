/** The Kafka messages of a group of audit events, in one buffer that is used again. */
import { Buffer } from 'node:buffer';

export const AUDIT_TOPIC = 'holdfast.audit';

const SLASH = 0x2f;
const FIRST_BYTES = 64 * 1024;
/** The longest key of an event without a lock. */
const SLOT_KEY_BYTES = 'slot 65535'.length;

/** An event's JSON, and its lock key (namespace, NUL, name), which is `entry[keyAt, keyAt + keyLength)`. */
interface KeyedEvent {
  readonly slot: number;
  readonly json: Uint8Array;
  readonly entry: Uint8Array;
  readonly keyAt: number;
  readonly keyLength: number;
}

/** The brokers respond, but would accept these events from no process, as when too few replicas are in sync. */
export class TopicUnavailable extends Error {}

/** Where a publisher sends its messages. */
export interface EventSender {
  /**
   * Resolves when all events are durable. The events of a slot must arrive in their order. After a failure it is
   * called again with the same batch.
   */
  send(batch: EventBatch): Promise<void>;
  /** @param text the signed heads, in the format of audit/signed-heads.ts */
  sendHeads(cluster: string, text: string): Promise<void>;
  close(): Promise<void>;
}

export class EventBatch {
  count = 0;
  /** Message `i` has the key `[offsets[2i], offsets[2i + 1])` and the value `[offsets[2i + 1], offsets[2i + 2])`. */
  bytes = Buffer.allocUnsafeSlow(FIRST_BYTES);
  readonly offsets = [0];
  readonly slots: number[] = [];
  /** The sender marks what Kafka has acknowledged, so that a retry sends only the rest. */
  readonly isSent: boolean[] = [];

  /** The key is the lock (`name` or `namespace/name`), or the slot for an event without a lock. */
  add({ slot, json, entry, keyAt, keyLength }: KeyedEvent): void {
    const index = this.count++;
    let at = this.offsets[2 * index];
    const end = at + SLOT_KEY_BYTES + keyLength + json.length;
    if (end > this.bytes.length) this.bytes = Buffer.concat([this.bytes], 2 * end);
    const { bytes } = this;
    if (keyLength === 0) at += bytes.write(`slot ${slot}`, at, 'latin1');
    for (let i = 0; i < keyLength; i++) bytes[at++] = entry[keyAt + i] || SLASH;
    bytes.set(json, at);
    this.offsets[2 * index + 1] = at;
    this.offsets[2 * index + 2] = at + json.length;
    this.slots[index] = slot;
    this.isSent[index] = false;
  }

  clear(): void {
    this.count = 0;
  }
}
