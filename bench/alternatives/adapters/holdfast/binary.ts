/** Holdfast's binary WebSocket with prepared frames, as the load driver uses it. */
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
    const lock = { mode: 'exclusive', limit: 0, waitMs: 0, ttlMs: TTL_MS } as const;
    const settings = {
      blocks,
      opsPerFrame: locksPerBlock,
      lock,
      events: false,
      tokens: 'uuid',
      names,
      firstId: 0,
    } as const;
    this.locks = locksPerBlock;
    this.acquires = new Frames('acquire', settings);
    this.releases = new Frames('release', settings);
    Frames.seedTokens([this.acquires, this.releases]);
  }

  acquire(block: number): Buffer {
    const claim = ++this.claims;
    this.acquires.countTokens(block, claim);
    this.releases.countTokens(block, claim);
    return this.acquires.of(block);
  }

  release(block: number, isSentOnce: boolean): Buffer {
    for (let i = 0; i < this.locks; i++) this.releases.setSentOnce(block, i, isSentOnce);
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
}

export function connect(target: unknown, shape: Shape): Promise<LockClient> {
  const client = new SocketClient(new BinaryFrames(shape), shape.blocks, shape.locksPerBlock);
  return client.connect((target as { wsUrl: string }).wsUrl);
}
