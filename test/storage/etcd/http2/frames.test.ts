/** Tests frames and headers without a connection. */
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { FrameReader, ProtocolError } from '../../../../src/storage/etcd/http2/frames.ts';
import { decodeHeaders, encodeHeader, encodeHeaders } from '../../../../src/storage/etcd/http2/headers.ts';
import { frame, headers, SETTINGS, Type } from './raw-member.ts';

/** Splits the bytes at these positions, each given as a fraction of the length. */
function cut(bytes: Buffer, places: readonly number[]): Buffer[] {
  const ends = [...places.map((place) => Math.floor(place * bytes.length)), bytes.length].sort(
    (a, b) => a - b,
  );
  return ends.map((end, i) => bytes.subarray(i === 0 ? 0 : ends[i - 1], end));
}

/** Reads like a connection, which uses one buffer again and again. */
function readAll(chunks: readonly Buffer[]): Buffer[] {
  const reader = new FrameReader();
  const buffer = Buffer.alloc(Math.max(...chunks.map((chunk) => chunk.length)));
  const found: Buffer[] = [];
  for (const chunk of chunks) {
    chunk.copy(buffer);
    reader.add(buffer.subarray(0, chunk.length));
    while (reader.next()) {
      const payload = Buffer.from(reader.bytes.slice(reader.at, reader.end));
      found.push(frame(reader.type, reader.flags, reader.stream, payload));
    }
  }
  return found;
}

const byte = fc.integer({ min: 0, max: 255 });
const place = fc.double({ min: 0, max: 1, noNaN: true });
const anyFrame = fc
  .tuple(byte, byte, fc.integer({ min: 0, max: 0x7fffffff }), fc.uint8Array({ maxLength: 300 }))
  .map(([type, flags, stream, payload]) => frame(type, flags, stream, Buffer.from(payload)));

describe('frames', () => {
  it('are found wherever the stream of bytes is cut', async () => {
    const run = (frames: Buffer[], places: number[]) => {
      const all = [SETTINGS, ...frames];
      expect(readAll(cut(Buffer.concat(all), places))).toEqual(all);
    };
    await fc.assert(
      fc.property(fc.array(anyFrame, { maxLength: 6 }), fc.array(place, { maxLength: 12 }), run),
      {
        numRuns: 500,
      },
    );
    const all = Buffer.concat([SETTINGS, frame(Type.data, 1, 1, [1, 2, 3]), frame(Type.ping, 0, 0, [])]);
    expect(readAll([...all].map((one) => Buffer.from([one])))).toHaveLength(3);
  });

  it('that are invalid are rejected as soon as their header has arrived', () => {
    const tooLong = frame(Type.data, 0, 1, Buffer.alloc(16_385)).subarray(0, 9);
    expect(() => readAll([Buffer.concat([SETTINGS, tooLong])])).toThrow(/a frame of 16385 bytes/);
    expect(() => readAll([Buffer.from('HTTP/1.1 400 Bad Request')])).toThrow(/no HTTP\/2/);
  });
});

describe('headers', () => {
  const decode = (hex: string) =>
    Object.fromEntries(decodeHeaders(Buffer.from(hex.replaceAll(' ', ''), 'hex')));

  it('of the examples of RFC 7541 without a dynamic table are read', () => {
    expect(decode('400a 6375 7374 6f6d 2d6b 6579 0d63 7573 746f 6d2d 6865 6164 6572')).toEqual({
      'custom-key': 'custom-header',
    });
    expect(decode('8286 8441 8cf1 e3c2 e5f2 3a6b a0ab 90f4 ff')).toEqual({
      ':method': 'GET',
      ':scheme': 'http',
      ':path': '/',
      ':authority': 'www.example.com',
    });
    expect(
      decode('4882 6402 5885 aec3 771a 4b61 96d0 7abe 9410 54d4 44a8 2005 9504 0b81 66e0 82a6 2d1b ff'),
    ).toEqual({
      ':status': '302',
      'cache-control': 'private',
      date: 'Mon, 21 Oct 2013 20:13:21 GMT',
    });
  });

  it('that were encoded are decoded again, whatever their length', async () => {
    const text = (maxLength: number) =>
      fc.uint8Array({ minLength: 1, maxLength }).map((bytes) => Buffer.from(bytes).toString('latin1'));
    const run = (name: string, value: string) => {
      const block = Buffer.concat([
        encodeHeaders({ ':method': 'POST', [name]: value }),
        encodeHeader('te', value),
      ]);
      expect(Object.fromEntries(decodeHeaders(block))).toEqual({
        te: value,
        ':method': 'POST',
        [name]: value,
      });
    };
    await fc.assert(fc.property(text(200), text(20_000), run), { numRuns: 200 });
  });

  it('that are damaged are either decoded or rejected, and never crash the decoder', async () => {
    const good = headers({ ':status': '200', 'grpc-status': '14', 'grpc-message': 'etcdserver: no leader' });
    const run = (bytes: Uint8Array) => {
      try {
        decodeHeaders(bytes);
      } catch (error) {
        expect(error).toBeInstanceOf(ProtocolError);
      }
    };
    await fc.assert(fc.property(fc.uint8Array({ maxLength: 100 }), run), { numRuns: 5_000 });
    for (let at = 0; at < good.length; at++)
      for (const bit of [1, 64, 128]) run(good.map((b, i) => (i === at ? b ^ bit : b)));
    for (const wrong of [
      '80',
      'be',
      '3f01',
      '00',
      '0001',
      '000161',
      '7fffffffffff',
      '0082ffff00',
      '0081fe00',
    ])
      expect(() => decode(wrong), wrong).toThrow(ProtocolError);
  });
});
