/**
 * Stores ops that may have to be sent again, as strings with one character per byte of their records. A
 * string costs far less to allocate and collect than an ArrayBuffer with its views.
 */
import type { Op } from '../../platform/op.ts';
import { BatchBytes, readRecord, writeRecord } from '../../worker/channel/op-record.ts';

/** The size of a record has 16 bits. */
const RECORD_BYTES_MAX = 0xffff;

export class KeptOps {
  private readonly scratch = new BatchBytes(new ArrayBuffer(RECORD_BYTES_MAX));
  private readonly buffer = Buffer.from(this.scratch.bytes.buffer);
  /** The record that is in `scratch`. */
  private loaded = '';

  /** `op` must not have been read from this object. */
  keep(op: Op): string {
    this.scratch.length = 0;
    writeRecord(this.scratch, op);
    return (this.loaded = this.buffer.toString('latin1', 0, this.scratch.length));
  }

  /** The op's strings are valid until the next call of either method. */
  read(record: string, op: Op): void {
    if (record !== this.loaded) this.buffer.write((this.loaded = record), 'latin1');
    readRecord(this.scratch, 0, op);
  }
}
