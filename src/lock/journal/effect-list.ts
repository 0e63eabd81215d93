/**
 * Effects that were copied out of journal entries. They are stored as entries again, so the normal
 * replay applies them.
 */
import { copyWords, viewOf } from '../../platform/byte-ranges.ts';
import { type Effect, ENTRY_VERSION, putTime, TIME_BYTES } from './effects.ts';

/** Entries grow with the list, so a short list stays small. */
const ENTRY_BYTES_MIN = 512;
const ENTRY_BYTES_MAX = 64 * 1024;

export class EffectList {
  /** Total size of the effects. */
  bytes = 0;
  private readonly full: Uint8Array[] = [];
  private open: DataView | undefined;
  private at = 0;
  /** The last time in the open entry. */
  private timeMs = 0;

  add({ bytes, at, end, timeMs }: Effect): void {
    const length = end - at;
    if (this.open === undefined || this.at + TIME_BYTES + length > this.open.byteLength)
      this.begin(TIME_BYTES + length);
    if (timeMs !== this.timeMs) this.at = putTime(this.open!, this.at, timeMs);
    this.timeMs = timeMs;
    this.at = copyWords(viewOf(bytes), at, length, this.open!, this.at);
    this.bytes += length;
  }

  entries(): Uint8Array[] {
    return this.open === undefined ? [] : [...this.full, new Uint8Array(this.open.buffer, 0, this.at)];
  }

  private begin(length: number): void {
    if (this.open !== undefined) this.full.push(new Uint8Array(this.open.buffer, 0, this.at));
    const size = Math.min(ENTRY_BYTES_MAX, Math.max(ENTRY_BYTES_MIN, this.bytes));
    this.open = new DataView(new ArrayBuffer(Math.max(size, 1 + length)));
    this.open.setUint8(0, ENTRY_VERSION);
    this.at = 1;
    this.timeMs = 0;
  }
}
