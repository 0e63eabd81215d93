/** The event that asks a client to move to a process with fewer than `below` sockets. */
import {
  Event,
  OpResponse,
  ResponseBytes,
  Section,
  writeResponse,
} from '../../../protocol/binary/response.ts';
import { NO_ID } from './binary-socket.ts';

/** A value of `below` that every process meets. */
export const ANY_LOAD = 0x7fff_ffff;

export function moveEvent(below: number, isBinary: boolean): Uint8Array {
  if (!isBinary) return Buffer.from(JSON.stringify({ event: 'move', below }));
  const event = new OpResponse();
  event.id = NO_ID;
  event.status = Event.move;
  event.sections = Section.queue;
  event.queueLength = below;
  const out = new ResponseBytes(new ArrayBuffer(32));
  writeResponse(out, event);
  return out.bytes.subarray(0, out.length);
}
