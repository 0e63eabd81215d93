/** Direct routing: splits each binary frame among the sockets of its locks' owners, as the TypeScript client does. */
import { Routes } from '../../src/client/routing/routes.ts';
import { copyWords } from '../../src/platform/byte-ranges.ts';
import { Kind, Op } from '../../src/platform/op.ts';
import { readOptions } from '../../src/protocol/binary/options.ts';
import { REQUEST_LAYOUT } from '../../src/protocol/binary/request.ts';
import { Event, RESPONSE_HEAD_BYTES, RESPONSE_STATUS_AT } from '../../src/protocol/binary/response.ts';
import { BINARY, maskedHeaderBytes, writeMaskedHeader } from '../../src/protocol/masked-header.ts';

const { FIXED_BYTES, Flag, OPTIONAL_LENGTHS_BYTES } = REQUEST_LAYOUT;
const DETAIL_AT = RESPONSE_HEAD_BYTES + 4;

export class Router {
  private readonly servers: number;
  /** By socket. A server sends them soon after the socket's first frame. */
  private readonly routes: (Routes | undefined)[] = [];
  /** The socket of each request of the current frame. */
  private readonly targets: number[] = [];
  private readonly op = new Op();

  constructor(servers: number) {
    this.servers = servers;
  }

  /** Consecutive sockets, one to each server, are those of one client. */
  groupOf(socket: number): number[] {
    return Array.from({ length: this.servers }, (_, i) => socket - (socket % this.servers) + i);
  }

  /** Looks for new routes among the responses in view[at, end). */
  read(socket: number, view: DataView, at: number, end: number): void {
    for (; at < end; at += view.getUint32(at, true)) {
      if (view.getUint16(at + RESPONSE_STATUS_AT, true) !== Event.routes) continue;
      const json = Buffer.from(
        view.buffer,
        view.byteOffset + at + DETAIL_AT,
        view.getUint32(at + RESPONSE_HEAD_BYTES, true),
      );
      this.routes[socket] = new Routes(json.toString());
    }
  }

  forget(socket: number): void {
    this.routes[socket] = undefined;
  }

  split(socket: number, frame: Buffer, send: (socket: number, frame: Buffer) => void): void {
    if (this.routes[socket] === undefined) return send(socket, frame);
    const view = new DataView(frame.buffer, frame.byteOffset, frame.length);
    const shortLength = frame[1] & 0x7f;
    const start = maskedHeaderBytes(shortLength === 127 ? frame.length : shortLength);
    const group = this.groupOf(socket);
    const lengths = group.map(() => 0);
    for (let at = start, i = 0; at < frame.length; at += view.getUint16(at, true), i++) {
      this.targets[i] = this.ownerOf(socket, group, frame, view, at);
      lengths[this.targets[i] - group[0]] += view.getUint16(at, true);
    }
    for (const [member, length] of lengths.entries()) {
      if (length === 0) continue;
      let to = maskedHeaderBytes(length);
      const part = Buffer.allocUnsafe(to + length);
      const partView = new DataView(part.buffer, part.byteOffset, part.length);
      writeMaskedHeader(part, length, BINARY);
      for (let at = start, i = 0; at < frame.length; at += view.getUint16(at, true), i++)
        if (this.targets[i] === group[member])
          to = copyWords(view, at, view.getUint16(at, true), partView, to);
      send(group[member], part);
    }
  }

  /** The ops of sessions, and locks without a known owner, stay on `socket`. */
  private ownerOf(
    socket: number,
    group: readonly number[],
    frame: Buffer,
    view: DataView,
    at: number,
  ): number {
    const kind = frame[at + 2];
    if (kind > Kind.get) return socket;
    let nameAt = at + FIXED_BYTES[kind];
    if (frame[at + 3] & Flag.optional)
      nameAt = readOptions(view, nameAt, frame.length, this.op) + OPTIONAL_LENGTHS_BYTES;
    const nameLength = view.getUint16(at + (kind <= Kind.renew ? 12 : 8), true);
    const slot = this.routes[socket]!.slotOfBytes(frame, nameAt, nameLength);
    for (const member of group) if (this.routes[member]?.owns(slot)) return member;
    return socket;
  }
}
