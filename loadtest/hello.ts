/**
 * A bare uWebSockets.js server that responds "hello" to every HTTP request and grants every binary frame with
 * one acquire or release. It shows the limit of both transports on this machine. Its only argument is the
 * port.
 */
import type { WebSocket } from 'uWebSockets.js';
import { loadUws } from '../src/api/server/load-uws.ts';
import { Kind } from '../src/platform/op.ts';
import { OpResponse, ResponseBytes, Section, writeResponse } from '../src/protocol/binary/response.ts';

const KIND_AT = 2;
const ID_AT = 4;
const response = new OpResponse();
/** The responses of this event-loop turn. Like Holdfast, the server sends them in one frame per socket. */
const unsent = new Map<WebSocket<unknown>, ResponseBytes>();

function message(socket: WebSocket<unknown>, frame: ArrayBuffer): void {
  const bytes = new Uint8Array(frame);
  const isAcquire = bytes[KIND_AT] === Kind.acquire;
  response.id = bytes[ID_AT] | (bytes[ID_AT + 1] << 8) | (bytes[ID_AT + 2] << 16) | (bytes[ID_AT + 3] << 24);
  response.status = isAcquire ? 201 : 204;
  response.sections = isAcquire ? Section.claim : 0;
  response.fencingToken++;
  if (unsent.size === 0) setImmediate(send);
  if (!unsent.has(socket)) unsent.set(socket, new ResponseBytes());
  writeResponse(unsent.get(socket)!, response);
}

function send(): void {
  for (const [socket, { bytes, length }] of unsent) socket.send(bytes.subarray(0, length), true);
  unsent.clear();
}

const port = Number(process.argv[2]);
loadUws()
  .App()
  .ws('/v1/ws', { message, close: (socket) => void unsent.delete(socket) })
  .any('/*', (response) => void response.end('hello'))
  .listen('127.0.0.1', port, (socket) => {
    if (socket === false) process.exit(1);
    process.stdout.write('listening\n');
  });
process.on('disconnect', () => process.exit());
