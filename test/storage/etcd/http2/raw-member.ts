/**
 * A server that responds to calls with frames that a test writes byte by byte, for
 * what no HTTP/2 library would send. It is stopped at the end of the test.
 */
import { createServer } from 'node:net';
import type { Socket } from 'node:net';
import { onTestFinished } from 'vitest';
import { listen } from '../fake-member.ts';

const PREFACE_BYTES = 24;
const HEAD_BYTES = 9;

export const Type = {
  data: 0,
  headers: 1,
  priority: 2,
  reset: 3,
  settings: 4,
  pushPromise: 5,
  ping: 6,
  goAway: 7,
  windowUpdate: 8,
  continuation: 9,
} as const;
export const END_STREAM = 1;
export const ACK = 1;
export const END_HEADERS = 4;
export const PADDED = 8;

export interface Frame {
  readonly type: number;
  readonly flags: number;
  readonly stream: number;
  readonly payload: Buffer;
}

export function frame(
  type: number,
  flags: number,
  stream: number,
  payload: readonly number[] | Buffer,
): Buffer {
  const head = Buffer.alloc(HEAD_BYTES);
  head.writeUIntBE(payload.length, 0, 3);
  head[3] = type;
  head[4] = flags;
  head.writeUInt32BE(stream, 5);
  return Buffer.concat([head, Buffer.from(payload)]);
}

export function uint32(...values: number[]): Buffer {
  const bytes = Buffer.alloc(4 * values.length);
  for (const [i, value] of values.entries()) bytes.writeUInt32BE(value, 4 * i);
  return bytes;
}

/** Encodes headers as plain literals. */
export function headers(values: Readonly<Record<string, string>>): Buffer {
  const string = (text: string) => Buffer.from([text.length, ...Buffer.from(text, 'latin1')]);
  return Buffer.concat(
    Object.entries(values).flatMap(([name, value]) => [Buffer.from([0]), string(name), string(value)]),
  );
}

/** A gRPC message. */
export function message(bytes: readonly number[]): Buffer {
  return Buffer.concat([Buffer.from([0]), uint32(bytes.length), Buffer.from(bytes)]);
}

export const SETTINGS = frame(Type.settings, 0, 0, []);

/** One connection of a client. */
export interface RawClient {
  readonly socket: Socket;
  readonly frames: readonly Frame[];
  /** Resolves once the frames that have arrived satisfy the condition. */
  until(condition: (frames: readonly Frame[]) => boolean): Promise<void>;
}

/** Whether this many requests have arrived completely. */
export function requests(count: number): (frames: readonly Frame[]) => boolean {
  return (frames) =>
    frames.filter(({ type, flags }) => type <= Type.headers && (flags & END_STREAM) !== 0).length >= count;
}

export function startRawMember(onClient: (client: RawClient) => Promise<void> | void): Promise<number> {
  const server = createServer({ noDelay: true }, (socket) => {
    const frames: Frame[] = [];
    const waiting = new Set<() => void>();
    let rest = Buffer.alloc(0);
    let skipped = false;
    socket.on('error', () => undefined);
    onTestFinished(() => void socket.destroy());
    socket.on('data', (chunk: Buffer) => {
      rest = Buffer.concat([rest, chunk]);
      if (!skipped && rest.length >= PREFACE_BYTES) {
        rest = rest.subarray(PREFACE_BYTES);
        skipped = true;
      }
      while (skipped && rest.length >= HEAD_BYTES && rest.length >= HEAD_BYTES + rest.readUIntBE(0, 3)) {
        const end = HEAD_BYTES + rest.readUIntBE(0, 3);
        const [type, flags] = rest.subarray(3, 5);
        frames.push({ type, flags, stream: rest.readUInt32BE(5), payload: rest.subarray(HEAD_BYTES, end) });
        rest = rest.subarray(end);
      }
      for (const look of waiting) look();
    });
    const until = (condition: (frames: readonly Frame[]) => boolean): Promise<void> =>
      new Promise((resolve) => {
        const look = () => {
          if (!condition(frames)) return;
          waiting.delete(look);
          resolve();
        };
        waiting.add(look);
        look();
      });
    void onClient({ socket, frames, until });
  });
  return listen(server);
}
