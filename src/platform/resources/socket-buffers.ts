/**
 * Frees the buffers of `ws` sockets as soon as they are used up. Node allocates one for each read, and a server
 * cannot supply its own. The hot path leaves so little other garbage that only full collections would free them.
 */
import type { Socket } from 'node:net';
import type { WebSocket } from 'ws';

/** Smaller buffers come with enough objects to cause young collections. */
export const FREED_BYTES_MIN = 512;

/** Nothing else may use the memory. */
export function freeBuffer({ buffer }: Uint8Array): void {
  (buffer as ArrayBuffer).transfer(0);
}

/**
 * Makes the messages of an open socket valid only during their events.
 *
 * @param ws must have `autoPong` off, because that would write from a buffer that was read. Respond with a copy.
 */
export function freeReadBuffers(ws: WebSocket, socket: Socket): void {
  let last: Buffer | undefined;
  ws.on('message', (message: Buffer) => (last = message));
  // Runs after the listener of `ws`, which keeps a chunk that ends within a message.
  socket.on('data', (chunk: Buffer) => {
    const { buffer, length } = chunk;
    const isUsedUp = last?.buffer === buffer && last.byteOffset + last.length === length;
    if (isUsedUp && length >= FREED_BYTES_MIN && length === buffer.byteLength) freeBuffer(chunk);
    last = undefined;
  });
}
