/** Holdfast's binary WebSocket with prepared frames, as the load driver uses it. */
import { randomBytes } from 'node:crypto';
import { Frames } from '../../../../loadtest/frames/frames.ts';
import { codeOfWire } from '../../../../src/platform/errors.ts';
import { RESPONSE_HEAD_BYTES } from '../../../../src/protocol/binary/response.ts';
import { readU64 } from '../../../../src/protocol/bytes.ts';
import { NAME_BYTES, type LockClient, type Shape } from '../../alternative.ts';
import { SocketClient, TTL_MS, type Codec, type OnResponse } from './socket.ts';

class BinaryFrames implements Codec {
  readonly subprotocol = 'holdfast.v1.bin';
  private readonly locks: number;
  private readonly acquires: Frames;
  private readonly releases: Frames;
  private claims = 0;

  constructor({ blocks, locksPerBlock, nameOf }: Shape) {
    const names = { nameBytes: NAME_BYTES, nameOf };
    const settings = { blocks, opsPerFrame: locksPerBlock, ttlMs: TTL_MS, names, firstId: 0 };
    this.locks = locksPerBlock;
    this.acquires = new Frames('acquire', settings);
    this.releases = new Frames('release', settings);
    for (let block = 0; block < blocks; block++) this.seedTokens(block);
  }

  acquire(block: number): Buffer {
    const claim = ++this.claims;
    this.acquires.countTokens(block, this.locks, claim);
    this.releases.countTokens(block, this.locks, claim);
    return this.acquires.of(block);
  }

  release(block: number): Buffer {
    return this.releases.of(block);
  }

  read(view: DataView, at: number, end: number, onResponse: OnResponse): void {
    for (; at < end; at += view.getUint32(at, true)) {
      const code = view.getUint8(at + 10);
      const fence = code === 0 && view.getUint8(at + 11) !== 0 ? readU64(view, at + RESPONSE_HEAD_BYTES) : 0;
      const status = view.getUint16(at + 8, true);
      onResponse(view.getUint32(at + 4, true), status, fence, code === 0 ? '' : (codeOfWire(code) ?? ''));
    }
  }

  private seedTokens(block: number): void {
    const seeds = randomBytes(12 * this.locks);
    for (let i = 0; i < this.locks; i++) {
      const seed = seeds.subarray(12 * i, 12 * (i + 1));
      this.acquires.setToken(block, i, seed, 0);
      this.releases.setToken(block, i, seed, 0);
    }
  }
}

export function connect(target: unknown, shape: Shape): Promise<LockClient> {
  const client = new SocketClient(new BinaryFrames(shape), shape.blocks, shape.locksPerBlock);
  return client.connect((target as { wsUrl: string }).wsUrl);
}
