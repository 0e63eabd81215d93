/** A set of slot numbers with one bit per slot, so that all 4,096 fit into 512 bytes of a response. */

/** The bitmap grows in steps of this many bytes. */
const STEP_BYTES = 64;

export class SlotSet {
  /** Slot n is bit n % 8 of byte n / 8. */
  bytes: Uint8Array;

  constructor(bytes: Uint8Array = new Uint8Array(0)) {
    this.bytes = bytes;
  }

  has(slot: number): boolean {
    return slot >> 3 < this.bytes.length && (this.bytes[slot >> 3] & (1 << (slot & 7))) !== 0;
  }

  add(slot: number): void {
    this.ensure(1 + (slot >> 3));
    this.bytes[slot >> 3] |= 1 << (slot & 7);
  }

  delete(slot: number): void {
    if (this.has(slot)) this.bytes[slot >> 3] ^= 1 << (slot & 7);
  }

  addAll({ bytes: other }: SlotSet): void {
    this.ensure(other.length);
    const { bytes } = this;
    for (let i = 0; i < other.length; i++) bytes[i] |= other[i];
  }

  subtract({ bytes: other }: SlotSet): void {
    const { bytes } = this;
    for (let i = Math.min(bytes.length, other.length) - 1; i >= 0; i--) bytes[i] &= ~other[i];
  }

  overlaps({ bytes: other }: SlotSet): boolean {
    const { bytes } = this;
    for (let i = Math.min(bytes.length, other.length) - 1; i >= 0; i--) if (bytes[i] & other[i]) return true;
    return false;
  }

  copy(): SlotSet {
    return new SlotSet(new Uint8Array(this.bytes));
  }

  /** The lowest slot that is not below `from`, or -1. */
  next(from: number): number {
    const { bytes } = this;
    for (let i = from >> 3, mask = 0xff << (from & 7); i < bytes.length; i++, mask = 0xff) {
      const bits = bytes[i] & mask;
      if (bits !== 0) return 8 * i + 31 - Math.clz32(bits & -bits);
    }
    return -1;
  }

  /** The number of slots from `first` to `last`, inclusive. */
  count(first: number, last: number): number {
    let count = 0;
    for (let slot = first; slot <= last; slot++) {
      if ((slot & 7) === 0 && slot + 7 <= last && this.bytes[slot >> 3] === 0xff) {
        count += 8;
        slot += 7;
      } else if (this.has(slot)) count++;
    }
    return count;
  }

  /** In ascending order. A slot that is deleted meanwhile is skipped. */
  *[Symbol.iterator](): IterableIterator<number> {
    for (let slot = this.next(0); slot >= 0; slot = this.next(slot + 1)) yield slot;
  }

  private ensure(length: number): void {
    const before = this.bytes;
    if (length <= before.length) return;
    this.bytes = new Uint8Array(STEP_BYTES * Math.ceil(length / STEP_BYTES));
    this.bytes.set(before);
  }
}
