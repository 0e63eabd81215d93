/**
 * The binary frames that two processes exchange after the handshake (handshake.ts). Each process opens
 * its own link to each peer. Forwards travel in one direction on a link, and responses in the other.
 *
 *   to the owner                                                         little-endian
 *     frame   := seenRejections:u32 sentAt:f64 (report | wanted? group*)    without groups it is a ping
 *     report  := ff:7 fe size:u32 json                 the sender's health (cluster/peers/health-report.ts)
 *     wanted  := ff:8 size:u32 slot:u16*               the slots that the sender waits for, ascending
 *     group   := term:8 size:u32 forward*              the 16 hex digits of the term; bytes of its forwards
 *     forward                                          as in forward.ts
 *
 *   to the sender
 *     frame   := response*                               as in protocol/binary/response.ts, ids of forwards
 *       status 102–105: events; the id is the origin of the claim
 *       code not_owner: the only section is `detail`, the whole forward
 *       id 2^32 - 1:    the response to a ping; page := now:f64, on the owner's clock
 *       id 2^32 - 2:    the owner's report; page := json
 *       id 2^32 - 3:    the owner's backlog (backlog.ts); page := read:u32 senders:u16 fill:u8 state:u8
 *
 * - `waitedMs`: the time from the receipt of the request to `sentAt`, rounded down.
 * - `sentAt`: a lower bound, on the owner's clock, for when the first forward was added to the frame.
 *   Arrival time minus `sentAt` is therefore never less than the frame's age, so the owner can detect
 *   forwards that have already timed out at the sender.
 * - `seenRejections`: how many `not_owner` responses the sender had received on this socket by then. A
 *   forward that was added before the sender saw a rejection could overtake the rejected op, so the
 *   owner rejects that forward as well.
 * - `wanted`: replaces the sender's previous list on this socket, which starts out empty. It is encoded
 *   like a group whose term has all bits set. Terms are 64 random bits, and never have this value.
 * - Reports are sent when they have changed. The sender sends one only after it has received one.
 * - A slot is a u16 below the cluster's number of slots.
 */
import { CODES } from '../../platform/errors.ts';
import type { Op } from '../../platform/op.ts';
import { OpResponse, RESPONSE_HEAD_BYTES, Section, writeResponse } from '../../protocol/binary/response.ts';
import { type ByteSource, GrowingBytes } from '../../protocol/bytes.ts';
import { decodeReport, encodeReport, type Report } from './health-report.ts';
import type { BacklogReport } from './backlog.ts';
import { readForward, writeForward } from './forward.ts';

/** The id of a response that belongs to a whole frame and not to one forward. */
export const NO_FORWARD = 0xffff_ffff;
/** The id of the owner's report, and the second half of the reserved term id that marks the sender's. */
export const REPORT = 0xffff_fffe;
/** Likewise for the owner's backlog. */
export const BACKLOG = 0xffff_fffd;

/** A frame of this size is sent before the event-loop turn ends. */
export const FRAME_SEAL_BYTES = 256 * 1024;

const FRAME_HEAD_BYTES = 12;
const GROUP_HEAD_BYTES = 12;
/** Both halves of the reserved term id that marks the list of wanted slots. */
const WANTED_HALF = 0xffff_ffff;
const BACKLOG_BYTES = 8;
const PONG_BYTES = RESPONSE_HEAD_BYTES + 12;

interface Group {
  term: string;
  /** `term` as bytes. */
  readonly termBytes: Buffer;
  readonly forwards: GrowingBytes;
}

/** Builds frames one at a time, reusing the same memory. */
export class FrameWriter {
  /** Bytes of all forwards in the frame. */
  length = 0;
  private readonly groups: Group[] = [];
  private used = 0;
  private current: Group | undefined;
  private readonly out = new GrowingBytes();

  add(term: string, op: Op, id: number, waitedMs: number): void {
    let group = this.current;
    if (group === undefined || group.term !== term) group = this.groupOf(term);
    const before = group.forwards.length;
    writeForward(group.forwards, op, id, waitedMs);
    this.length += group.forwards.length - before;
  }

  /**
   * Returns the whole frame, valid until the next call, and begins a new one.
   *
   * @param wanted in ascending order; undefined if the list has not changed
   */
  seal(seenRejections: number, sentAt: number, wanted?: Uint16Array): Uint8Array {
    const { out } = this;
    const wantedBytes = wanted === undefined ? 0 : GROUP_HEAD_BYTES + 2 * wanted.length;
    out.reset();
    out.ensure(FRAME_HEAD_BYTES + wantedBytes + this.length + this.used * GROUP_HEAD_BYTES);
    out.view.setUint32(0, seenRejections, true);
    out.view.setFloat64(4, sentAt, true);
    if (wanted !== undefined) writeWanted(out.view, FRAME_HEAD_BYTES, wanted);
    let at = FRAME_HEAD_BYTES + wantedBytes;
    for (let i = 0; i < this.used; i++) {
      const { termBytes, forwards } = this.groups[i];
      out.bytes.set(termBytes, at);
      out.view.setUint32(at + 8, forwards.length, true);
      out.bytes.set(forwards.bytes.subarray(0, forwards.length), at + GROUP_HEAD_BYTES);
      at += GROUP_HEAD_BYTES + forwards.length;
    }
    this.clear();
    return out.bytes.subarray(0, at);
  }

  /** Removes all forwards and passes them to `give`, in insertion order within each term. */
  takeBack(op: Op, give: (op: Op) => void): void {
    const { groups, used } = this;
    for (let i = 0; i < used; i++) {
      const { bytes, view, length } = groups[i].forwards;
      for (let at = 0; at >= 0 && at < length;) {
        at = readForward(bytes, view, at, length, op);
        give(op);
      }
    }
    this.clear();
  }

  private clear(): void {
    for (let i = 0; i < this.used; i++) this.groups[i].forwards.reset();
    this.used = 0;
    this.length = 0;
    this.current = undefined;
  }

  /** A linear search is enough, because there is at most one group per term of the peer. */
  private groupOf(term: string): Group {
    const { groups } = this;
    let i = 0;
    while (i < this.used && groups[i].term !== term) i++;
    if (i === groups.length)
      groups.push({ term: '', termBytes: Buffer.alloc(8), forwards: new GrowingBytes() });
    if (i === this.used) this.used++;
    if (groups[i].term !== term) {
      groups[i].term = term;
      groups[i].termBytes.write(term, 'hex');
    }
    this.current = groups[i];
    return groups[i];
  }
}

/** Returns a ping that carries a report. */
export function reportFrame(seenRejections: number, sentAt: number, report: Report): Uint8Array {
  const body = Buffer.from(encodeReport(report));
  const head = Buffer.alloc(FRAME_HEAD_BYTES + GROUP_HEAD_BYTES);
  head.writeUInt32LE(seenRejections, 0);
  head.writeDoubleLE(sentAt, 4);
  head.writeUInt32BE(WANTED_HALF, FRAME_HEAD_BYTES);
  head.writeUInt32BE(REPORT, FRAME_HEAD_BYTES + 4);
  head.writeUInt32LE(body.length, FRAME_HEAD_BYTES + 8);
  return Buffer.concat([head, body]);
}

/** Reads `size:u32 json`, which must fill source[at, end). Returns undefined if it is malformed. */
function readSizedReport(bytes: Uint8Array, view: DataView, at: number, end: number): Report | undefined {
  if (at + 4 > end || at + 4 + view.getUint32(at, true) !== end) return undefined;
  return decodeReport(Buffer.from(bytes.subarray(at + 4, end)).toString());
}

function writeWanted(view: DataView, at: number, slots: Uint16Array): void {
  view.setUint32(at, WANTED_HALF);
  view.setUint32(at + 4, WANTED_HALF);
  view.setUint32(at + 8, 2 * slots.length, true);
  for (let i = 0; i < slots.length; i++) view.setUint16(at + GROUP_HEAD_BYTES + 2 * i, slots[i], true);
}

/** Capacity of the cache of term ids, more than a peer has at a time. The cache is cleared when full. */
const TERM_IDS_MAX = 256;

/** Reads a frame that was sent to the owner: a cursor over its forwards. */
export class FrameReader {
  seenRejections = 0;
  sentAt = 0;
  /** Number of forwards in the frame. */
  count = 0;
  /** The slots that the sender's requests are waiting for, or undefined if the list has not changed. */
  wanted: Uint16Array | undefined;
  /** The last report that any frame has carried. */
  report: Report | undefined;
  /** The term of the current forward. */
  term = '';
  private readonly slots: number;
  private bytes = new Uint8Array(0);
  private view = new DataView(new ArrayBuffer(0));
  private at = 0;
  private groupEnd = 0;
  /** Caches the hex string of each term id, keyed by its two 32-bit halves. */
  private readonly terms = new Map<number, Map<number, string>>();

  constructor(slots: number) {
    this.slots = slots;
  }

  /** Validates the whole frame, using `op` as a cursor, then rewinds. Returns false if it is malformed. */
  begin(bytes: Uint8Array<ArrayBuffer>, view: DataView<ArrayBuffer>, op: Op): boolean {
    this.bytes = bytes;
    this.view = view;
    if (bytes.length < FRAME_HEAD_BYTES) return false;
    this.seenRejections = view.getUint32(0, true);
    this.sentAt = view.getFloat64(4, true);
    this.count = 0;
    const groups = this.readPreamble();
    if (groups < 0) return false;
    for (let at = groups; at < bytes.length;) {
      const first = at + GROUP_HEAD_BYTES;
      if (first > bytes.length) return false;
      const end = first + view.getUint32(at + 8, true);
      if (end === first || end > bytes.length || this.isWanted(at)) return false;
      for (at = first; at < end; this.count++) {
        at = readForward(bytes, view, at, end, op);
        if (at < 0 || op.slot >= this.slots) return false;
      }
    }
    this.at = groups;
    this.groupEnd = groups;
    return !Number.isNaN(this.sentAt);
  }

  /** Points `op` at the next forward, with its waiting time in `receivedAt`. Returns false at the end. */
  next(op: Op): boolean {
    if (this.at === this.bytes.length) return false;
    if (this.at === this.groupEnd) {
      this.term = this.termId(this.view.getUint32(this.at), this.view.getUint32(this.at + 4));
      this.groupEnd = this.at + GROUP_HEAD_BYTES + this.view.getUint32(this.at + 8, true);
      this.at += GROUP_HEAD_BYTES;
    }
    this.at = readForward(this.bytes, this.view, this.at, this.groupEnd, op);
    return true;
  }

  /** Reads `report` or `wanted`, if present. Returns where the groups begin, or -1 if it is malformed. */
  private readPreamble(): number {
    const { view, bytes } = this;
    this.wanted = undefined;
    const first = FRAME_HEAD_BYTES + GROUP_HEAD_BYTES;
    if (first > bytes.length || view.getUint32(FRAME_HEAD_BYTES) !== WANTED_HALF) return FRAME_HEAD_BYTES;
    if (view.getUint32(FRAME_HEAD_BYTES + 4) === REPORT) {
      this.report = readSizedReport(bytes, view, first - 4, bytes.length);
      return this.report === undefined ? -1 : bytes.length;
    }
    if (!this.isWanted(FRAME_HEAD_BYTES)) return FRAME_HEAD_BYTES;
    const size = view.getUint32(first - 4, true);
    if (size % 2 !== 0 || first + size > bytes.length) return -1;
    const wanted = new Uint16Array(size / 2);
    for (let i = 0, least = 0; i < wanted.length; i++) {
      wanted[i] = view.getUint16(first + 2 * i, true);
      if (wanted[i] < least || wanted[i] >= this.slots) return -1;
      least = wanted[i] + 1;
    }
    this.wanted = wanted;
    return first + size;
  }

  private isWanted(at: number): boolean {
    return this.view.getUint32(at) === WANTED_HALF && this.view.getUint32(at + 4) === WANTED_HALF;
  }

  private termId(high: number, low: number): string {
    let byLow = this.terms.get(high);
    if (byLow === undefined) {
      if (this.terms.size === TERM_IDS_MAX) this.terms.clear();
      byLow = new Map();
      this.terms.set(high, byLow);
    }
    let text = byLow.get(low);
    if (text === undefined) {
      if (byLow.size === TERM_IDS_MAX) byLow.clear();
      text = high.toString(16).padStart(8, '0') + low.toString(16).padStart(8, '0');
      byLow.set(low, text);
    }
    return text;
  }
}

const response = new OpResponse();
const forward = new GrowingBytes();
const pong = new GrowingBytes();

/**
 * Appends the response `not_owner` to a forward. It contains the whole forward, because the sender
 * keeps no copy.
 */
export function writeNotOwner(out: GrowingBytes, op: Op): void {
  forward.reset();
  writeForward(forward, op, op.id, 0);
  response.id = op.id;
  response.status = CODES.not_owner.status;
  response.code = CODES.not_owner.wire;
  response.sections = Section.detail;
  response.detailBytes = forward.bytes;
  response.detailAt = 0;
  response.detailLength = forward.length;
  writeResponse(out, response);
}

/**
 * Points `op` at the forward inside the `not_owner` response at source[at, end). Returns false if it is
 * invalid.
 */
export function readNotOwner(source: ByteSource, at: number, end: number, op: Op): boolean {
  const { bytes, view } = source;
  const from = at + RESPONSE_HEAD_BYTES + 2;
  if (from > end || view.getUint8(at + 11) !== Section.detail) return false;
  if (from + view.getUint16(from - 2, true) !== end) return false;
  return readForward(bytes, view, from, end, op) === end && op.id === view.getUint32(at + 4, true);
}

/** Appends the response to a ping. */
export function writePong(out: GrowingBytes, now: number): void {
  pong.view.setFloat64(0, now, true);
  writePage(out, NO_FORWARD, pong.bytes, 8);
}

/** Appends the owner's report. */
export function writeReport(out: GrowingBytes, report: Report): void {
  const json = Buffer.from(encodeReport(report));
  writePage(out, REPORT, json, json.length);
}

/** Returns the owner's report from the response at source[at, end), or undefined if it is malformed. */
export function readReport({ bytes, view }: ByteSource, at: number, end: number): Report | undefined {
  return readSizedReport(bytes, view, at + RESPONSE_HEAD_BYTES, end);
}

export function writeBacklog(out: GrowingBytes, { read, senders, fill, state }: BacklogReport): void {
  pong.view.setUint32(0, read, true);
  pong.view.setUint16(4, senders, true);
  pong.view.setUint8(6, fill);
  pong.view.setUint8(7, state);
  writePage(out, BACKLOG, pong.bytes, BACKLOG_BYTES);
}

/** Returns undefined if the response at source[at, end) is malformed. */
export function readBacklog({ view }: ByteSource, at: number, end: number): BacklogReport | undefined {
  const from = at + RESPONSE_HEAD_BYTES + 4;
  if (from + BACKLOG_BYTES > end) return undefined;
  return {
    read: view.getUint32(from, true),
    senders: Math.max(1, view.getUint16(from + 4, true)),
    fill: view.getUint8(from + 6),
    state: view.getUint8(from + 7),
  };
}

function writePage(out: GrowingBytes, id: number, bytes: Uint8Array, length: number): void {
  response.id = id;
  response.status = 200;
  response.code = 0;
  response.sections = Section.detail;
  response.detailBytes = bytes;
  response.detailAt = 0;
  response.detailLength = length;
  writeResponse(out, response);
}

/**
 * Returns the owner's clock from the ping response at source[at, end), or NaN if it is not a ping
 * response.
 */
export function readPong({ view }: ByteSource, at: number, end: number): number {
  const isPong =
    end - at === PONG_BYTES &&
    view.getUint32(at + 4, true) === NO_FORWARD &&
    view.getUint8(at + 10) === 0 &&
    view.getUint8(at + 11) === Section.detail &&
    view.getUint32(at + RESPONSE_HEAD_BYTES, true) === 8;
  return isPong ? view.getFloat64(at + RESPONSE_HEAD_BYTES + 4, true) : NaN;
}

/**
 * Returns the number of responses in the frame, or -1 if it is empty or their sizes don't add up to its
 * length.
 */
export function countResponses({ view, length }: ByteSource): number {
  let count = 0;
  let at = 0;
  while (at + RESPONSE_HEAD_BYTES <= length) {
    const size = view.getUint32(at, true);
    if (size < RESPONSE_HEAD_BYTES) return -1;
    at += size;
    count++;
  }
  return at === length && count > 0 ? count : -1;
}
