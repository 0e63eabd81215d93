/** Keeps the lines of one slot, and compresses them with zlib at the end: smaller than `Deflater`, but slower. */
import { Buffer } from 'node:buffer';
import { deflateRawSync } from 'node:zlib';
import { DICTIONARY, type Line } from './deflater.ts';

/**
 * A slot has few events per group, so allocating zlib's default memory would cost more than the compression
 * itself.
 */
const COMPRESSION = { level: 1, windowBits: 12, memLevel: 5, chunkSize: 1_024, dictionary: DICTIONARY };

export class ZlibLines {
  used = 0;
  /** One character per byte. */
  private lines: string[] = [];

  begin(firstLine: string): void {
    this.lines = [firstLine];
  }

  add({ view, fieldCount, fieldStarts }: Line): void {
    const length = fieldStarts[fieldCount] - fieldStarts[0];
    this.lines.push(Buffer.from(view.buffer, view.byteOffset + fieldStarts[0], length).toString('latin1'));
    this.used += length;
  }

  end(): Buffer {
    return deflateRawSync(Buffer.from(this.lines.join('\n'), 'latin1'), COMPRESSION);
  }
}
