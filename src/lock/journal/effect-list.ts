/**
 * Effects that were copied out of journal entries. They are stored as entries again, each with the values that it
 * shared with others, so the normal replay applies them.
 */
import { viewOf } from '../../platform/byte-ranges.ts';
import { ByteWriter } from './codec.ts';
import { COMPACT_VERSION, type Effect, EffectKind } from './effects.ts';
import { BASE_BYTES_MAX, Common, COMMON_BYTES_MAX, putBase, putTime, TIME_BYTES } from './shared-values.ts';

/** Entries grow with the list, so a short list stays small. */
const ENTRY_BYTES_MIN = 1_024;
const ENTRY_BYTES_MAX = 64 * 1024;
const SHARED_BYTES_MAX = TIME_BYTES + BASE_BYTES_MAX + COMMON_BYTES_MAX;

export class EffectList {
  /** Total size of the effects. */
  bytes = 0;
  private readonly full: Uint8Array[] = [];
  private open = new ByteWriter(new Uint8Array(0), 0);
  // What applies at the end of the open entry.
  private version = 0;
  private timeMs = 0;
  private base = 0;
  private readonly common = new Common();

  add({ bytes, at, end, kind, version, timeMs, base, common }: Effect): void {
    const length = end - at;
    if (version !== this.version || this.open.at + SHARED_BYTES_MAX + length > this.open.bytes.length)
      this.begin(version, SHARED_BYTES_MAX + length);
    const { open } = this;
    const from = viewOf(bytes);
    if (timeMs !== this.timeMs) open.at = putTime(open.view, open.at, (this.timeMs = timeMs));
    if (base !== this.base) open.at = putBase(open.view, open.at, (this.base = base));
    if (version === COMPACT_VERSION && (kind === EffectKind.granted || kind === EffectKind.queued))
      this.common.write(open, common.ttlMs, from, common.ownerAt, common.ownerLength, common.principalLength);
    open.copyWords(from, at, length);
    this.bytes += length;
  }

  entries(): Uint8Array[] {
    const { bytes, at } = this.open;
    return at === 0 ? [] : [...this.full, bytes.subarray(0, at)];
  }

  private begin(version: number, length: number): void {
    if (this.open.at > 0) this.full.push(this.open.bytes.subarray(0, this.open.at));
    const size = Math.min(ENTRY_BYTES_MAX, Math.max(ENTRY_BYTES_MIN, this.bytes));
    this.open = new ByteWriter(new Uint8Array(Math.max(size, 1 + length)), 0);
    this.open.u8(version);
    this.version = version;
    this.timeMs = this.base = this.common.at = 0;
  }
}
