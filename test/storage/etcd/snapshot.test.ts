/** The checksum at the end of an etcd snapshot is verified wherever the stream is cut into chunks. */
import { createHash } from 'node:crypto';
import { Readable } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { verified } from '../../../src/storage/etcd/maintenance/snapshot.ts';

function pass(bytes: Buffer, size: number): Promise<Buffer> {
  const chunks: Buffer[] = [];
  for (let at = 0; at < bytes.length; at += size) chunks.push(bytes.subarray(at, at + size));
  return buffer(verified(Readable.from(chunks)));
}

it('passes an intact snapshot on, and rejects a changed or truncated one', async () => {
  const inputs = [fc.uint8Array({ maxLength: 200 }), fc.integer({ min: 1, max: 80 }), fc.nat()] as const;
  const property = fc.property(...inputs, async (data, size, place) => {
    const bytes = Buffer.concat([data, createHash('sha256').update(data).digest()]);
    const at = place % bytes.length;
    expect(await pass(bytes, size)).toEqual(bytes);
    await expect(pass(bytes.subarray(0, at), size)).rejects.toThrow('checksum');
    bytes[at] ^= 1;
    await expect(pass(bytes, size)).rejects.toThrow('checksum');
  });
  await fc.assert(property);
});
