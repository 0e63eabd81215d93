/**
 * Reorders lines so that those of a few slots are compressed together. Events arrive in random order of slots,
 * and the compression state of all slots does not fit the CPU's cache. The lines of one slot keep their order.
 *
 *   bucket := (slot:u16 fieldCount:u16 (field:u16 start:u16)* end:u16 json)*      the JSON is cut at `end`
 */
import { type CurrentEvent, FIELD_COUNT } from '../event-writer.ts';
import type { Line } from './deflater.ts';

const BUCKETS = 64;
/** About a dozen events per slot, with 4,096 slots. */
const BUCKET_BYTES = 192 * 1024;

export class Buckets {
  private readonly onLine: (slot: number, line: Line) => void;
  private readonly bytes = new Uint8Array(BUCKETS * BUCKET_BYTES);
  private readonly view = new DataView(this.bytes.buffer);
  private readonly lengths = new Int32Array(BUCKETS);
  private readonly line = {
    view: this.view,
    fieldCount: 0,
    fields: new Uint8Array(FIELD_COUNT),
    fieldStarts: new Int32Array(FIELD_COUNT + 1),
  };

  /** @param onLine gets each line once, at the latest in `flush`. The line is valid only during the call */
  constructor(onLine: (slot: number, line: Line) => void) {
    this.onLine = onLine;
  }

  add({ slot, json, fieldCount, fields, fieldStarts }: CurrentEvent): void {
    const { view, lengths } = this;
    const bucket = slot % BUCKETS;
    const headBytes = 6 + 4 * fieldCount;
    if (lengths[bucket] + headBytes + json.length > BUCKET_BYTES) this.drain(bucket);
    const at = bucket * BUCKET_BYTES + lengths[bucket];
    view.setInt32(at, slot | (fieldCount << 16), true);
    for (let i = 0; i < fieldCount; i++)
      view.setInt32(at + 4 + 4 * i, fields[i] | (fieldStarts[i] << 16), true);
    view.setUint16(at + headBytes - 2, fieldStarts[fieldCount], true);
    this.bytes.set(json, at + headBytes);
    lengths[bucket] += headBytes + fieldStarts[fieldCount];
  }

  flush(): void {
    for (let bucket = 0; bucket < BUCKETS; bucket++) this.drain(bucket);
  }

  private drain(bucket: number): void {
    const { view, line } = this;
    const end = bucket * BUCKET_BYTES + this.lengths[bucket];
    for (let at = bucket * BUCKET_BYTES; at < end; at = line.fieldStarts[line.fieldCount]) {
      const count = view.getUint16(at + 2, true);
      const jsonAt = at + 6 + 4 * count;
      for (let i = 0; i < count; i++) {
        line.fields[i] = view.getUint16(at + 4 + 4 * i, true);
        line.fieldStarts[i] = jsonAt + view.getUint16(at + 6 + 4 * i, true);
      }
      line.fieldCount = count;
      line.fieldStarts[count] = jsonAt + view.getUint16(jsonAt - 2, true);
      this.onLine(view.getUint16(at, true), line);
    }
    this.lengths[bucket] = 0;
  }
}
