/**
 * Acquires millions of locks as fast as a cluster allows, and leaves them held. Unlike the load driver, it
 * prepares nothing, and sends large frames straight to each lock's owner.
 */
import { randomBytes } from 'node:crypto';
import { on, once } from 'node:events';
import { WebSocket } from 'ws';
import { writeRequest } from '../../../loadtest/frames/write-request.ts';
import { LIMITS } from '../../../src/platform/limits.ts';
import { Kind, Op } from '../../../src/platform/op.ts';
import { OpResponse, readResponse } from '../../../src/protocol/binary/response.ts';
import { GrowingBytes } from '../../../src/protocol/bytes.ts';
import { pause } from '../../../harness/servers/holdfast.ts';
import type { Owners } from '../../../harness/servers/owners.ts';

const OPS_PER_FRAME = 2_000;
const FRAMES_AT_ONCE = 4;
const TOKEN_BYTES = 16;
const NAME_BYTES = 20;
const RETRY_MS = 20;

const nameOf = (lock: number): string => `held/${String(lock).padStart(NAME_BYTES - 5, '0')}`;

export interface FillOptions {
  /** The id of the lock's session. */
  readonly sessionOf?: ((lock: number) => Uint8Array) | undefined;
  /** Each lock is released once it has been granted. */
  readonly releases?: boolean;
}

export function fillProcess(wsUrl: string, count: number, options: FillOptions): Promise<void> {
  return acquireAll(
    wsUrl,
    Array.from({ length: count }, (_, lock) => lock),
    options,
  );
}

/** @param wsUrls each has the API key as its password */
export async function fillOwners(
  wsUrls: readonly string[],
  owners: Owners,
  count: number,
  options: FillOptions,
): Promise<void> {
  const hosts = wsUrls.map((url) => new URL(url).host);
  const locks = hosts.map((): number[] => []);
  // Any process forwards the locks of a slot that has no owner at the moment.
  for (let lock = 0; lock < count; lock++)
    locks.at(hosts.indexOf(owners.addressOf(nameOf(lock))))!.push(lock);
  await Promise.all(wsUrls.map((url, i) => acquireAll(url, locks[i], options)));
}

async function acquireAll(url: string, locks: number[], { sessionOf, releases }: FillOptions): Promise<void> {
  const headers = { authorization: `Bearer ${new URL(url).password}` };
  const socket = new WebSocket(url, 'holdfast.v1.bin', { headers });
  await once(socket, 'open');
  const messages = on(socket, 'message', { close: ['close'] });
  const token = randomBytes(TOKEN_BYTES);
  const response = new OpResponse();
  for (let open = 0; open > 0 || locks.length > 0;) {
    while (locks.length > 0 && open <= (FRAMES_AT_ONCE - 1) * OPS_PER_FRAME) {
      const next = locks.splice(-OPS_PER_FRAME);
      socket.send(frameOf(Kind.acquire, next, token, sessionOf));
      open += next.length;
    }
    const { done, value } = await messages.next();
    if (done) throw new Error('a server closed the connection that acquires the held locks');
    const [bytes] = value as [Buffer];
    const { length } = bytes;
    const frame = { bytes, length, view: new DataView(bytes.buffer, bytes.byteOffset, length) };
    const unsent = locks.length;
    const granted: number[] = [];
    for (let at = 0; at < length; open--) {
      at = readResponse(frame, at, response);
      if (response.status >= 503) locks.push(response.id - 1);
      else if (response.status > 204) throw new Error(`a held lock was rejected with ${response.status}`);
      else if (releases && response.status < 204) granted.push(response.id - 1);
    }
    for (open += granted.length; granted.length > 0;)
      socket.send(frameOf(Kind.release, granted.splice(-OPS_PER_FRAME), token));
    if (locks.length > unsent) await pause(RETRY_MS);
  }
  socket.close();
}

function frameOf(
  kind: Kind,
  locks: readonly number[],
  token: Uint8Array,
  sessionOf?: FillOptions['sessionOf'],
): Uint8Array {
  const bytes = Buffer.concat([Buffer.alloc(NAME_BYTES), token, Buffer.alloc(TOKEN_BYTES)]);
  const op = Object.assign(new Op(), { kind, ttlMs: LIMITS.ttlMsMax, bytes });
  if (sessionOf)
    Object.assign(op, { ttlMs: 0, sessionAt: NAME_BYTES + TOKEN_BYTES, sessionLength: TOKEN_BYTES });
  Object.assign(op, { keyLength: NAME_BYTES, tokenAt: NAME_BYTES, tokenLength: TOKEN_BYTES });
  const frame = new GrowingBytes();
  for (const lock of locks) {
    op.id = lock + 1;
    bytes.write(nameOf(lock), 'latin1');
    // Ended tokens are remembered by the hash of the name, which some of the names share.
    bytes.writeUInt32LE(lock, NAME_BYTES);
    if (sessionOf) bytes.set(sessionOf(lock), op.sessionAt);
    writeRequest(frame, op);
  }
  return frame.bytes.subarray(0, frame.length);
}
