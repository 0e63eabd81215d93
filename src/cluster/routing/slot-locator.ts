/**
 * Finds the slot of an op: hashes the lock's name, or only the {tag} in it. Names with the same tag
 * share a slot.
 */
import { LIMITS } from '../../platform/limits.ts';
import { BATCH_KEY, Kind, type Op, SESSION_KEY, STUB_KEY } from '../../platform/op.ts';
import { hashBytes, slotHash, slotOf, type HashKey } from '../../storage/slots/hash.ts';
import type { Places } from '../../storage/slots/places.ts';

export class SlotLocator {
  readonly slots: number;
  protected readonly hashKey: HashKey;

  constructor(slots: number, hashKey: HashKey) {
    this.slots = slots;
    this.hashKey = hashKey;
  }

  /** Sets the op's hash, which covers the whole key. */
  hash(op: Op): void {
    op.hash = hashBytes(op.bytes, op.keyAt, op.keyLength, this.hashKey);
  }

  /** The slot of the lock with this key. */
  slotOfKey(bytes: Uint8Array, keyAt: number, keyLength: number, namespaceLength: number): number {
    const { hashKey } = this;
    const hash = hashBytes(bytes, keyAt, keyLength, hashKey);
    return slotOf(slotHash(bytes, keyAt, keyLength, keyAt + namespaceLength, hash, hashKey), this.slots);
  }

  /** Sets hash and slot. A tag counts only in the name, not in the namespace before it. */
  locate(op: Op): void {
    this.hash(op);
    const nameAt = op.keyAt + op.namespaceLength;
    const forSlot = slotHash(op.bytes, op.keyAt, op.keyLength, nameAt, op.hash, this.hashKey);
    op.slot = slotOf(forSlot, this.slots);
  }

  /** The lowest and the highest slot of this slot's place. */
  placeAround(slot: number): { first: number; last: number } {
    const first = slot - (slot % LIMITS.slots);
    return { first, last: first + this.slotsFrom(first) - 1 };
  }

  protected slotsFrom(first: number): number {
    return Math.min(LIMITS.slots, this.slots - first);
  }

  /**
   * Whether this process would have chosen the same slot as the sender of a forward. Without places, a slot depends
   * only on values that are as fixed as the cluster's id, which the handshake has compared.
   */
  agreesWith(_forward: Op): boolean {
    return true;
  }
}

/** The locator for a cluster with places. It is a subclass so that other clusters pay nothing per op. */
export class PlaceLocator extends SlotLocator {
  private readonly places: Places;

  constructor(places: Places, hashKey: HashKey) {
    super(places.slots, hashKey);
    this.places = places;
  }

  override slotOfKey(bytes: Uint8Array, keyAt: number, keyLength: number, namespaceLength: number): number {
    const hash = hashBytes(bytes, keyAt, keyLength, this.hashKey);
    return this.slotFor(bytes, keyAt, keyLength, keyAt + namespaceLength, hash);
  }

  override locate(op: Op): void {
    this.hash(op);
    op.slot = this.slotFor(op.bytes, op.keyAt, op.keyLength, op.keyAt + op.namespaceLength, op.hash);
  }

  override agreesWith({ kind, bytes, keyAt, keyLength, hash, slot }: Op): boolean {
    if (kind === Kind.list) return true;
    const end = keyAt + keyLength;
    const nameAt = nameStart(bytes, keyAt, end);
    // Stubs and batches follow their locks into any slot, and grant nothing there without a checked acquire.
    if (bytes[nameAt] === STUB_KEY || bytes[nameAt] === BATCH_KEY) return true;
    if (this.places.check(bytes, nameAt, end - nameAt) !== '') return false;
    return slot === this.slotFor(bytes, keyAt, keyLength, nameAt, hash);
  }

  protected override slotsFrom(first: number): number {
    return this.places.slotsAround(first);
  }

  private slotFor(bytes: Uint8Array, keyAt: number, keyLength: number, nameAt: number, hash: number): number {
    const forSlot = slotHash(bytes, keyAt, keyLength, nameAt, hash, this.hashKey);
    const end = keyAt + keyLength;
    if (bytes[nameAt] === SESSION_KEY) return this.places.slotOfSession(forSlot, bytes, nameAt + 1, end);
    return this.places.slotOf(forSlot, bytes, nameAt, end);
  }
}

/** A forward doesn't carry the length of its namespace, which ends with a zero byte. Ids may contain zeros too. */
function nameStart(bytes: Uint8Array, keyAt: number, end: number): number {
  let at = keyAt;
  while (at < end && bytes[at] > BATCH_KEY) at++;
  return at < end && bytes[at] === 0 ? at + 1 : keyAt;
}
