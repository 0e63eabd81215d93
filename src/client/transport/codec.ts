/**
 * The client's side of the binary protocol `holdfast.v1.4.bin`. Integers are little-endian, and strings
 * are UTF-8. A frame contains consecutive requests or responses, without padding.
 *
 *   request := size:u16 op:u8 flags:u8 id:u32 body          the bodies: BODIES
 *   response := size:u32 id:u32 status:u16 code:u8 sections:u8 section* trailer
 */
import { INTEGER_OPTIONS } from '../acquire-options.ts';
import { type OpResponse, type Holder, MODES } from '../protocol/response.ts';
import { Reader, TOO_SHORT, type Writer } from '../protocol/bytes.ts';
import { processOwner } from './any-socket.ts';
import { givenOwnerOf, PLAIN_PARAMS, type Call } from './call.ts';
import * as Op from '../protocol/ops.ts';
import { codeOf } from '../errors.ts';
import * as Wire from '../protocol/wire.ts';

/** The fields of each body. All numbers, including the lengths of strings, come first; the strings follow. */
const BODIES: Readonly<Record<number, number>> = {
  [Op.acquire]: Wire.TTL + Wire.NAME + Wire.TOKEN + Wire.OWNER + Wire.METADATA,
  [Op.renew]: Wire.TTL + Wire.NAME + Wire.TOKEN + Wire.METADATA,
  // The handle's token comes between the name and the call's token.
  [Op.adopt]: Wire.TTL + Wire.NAME + Wire.TOKEN + Wire.OLD_TOKEN,
  [Op.release]: Wire.NAME + Wire.TOKEN,
  [Op.downgrade]: Wire.NAME + Wire.TOKEN,
  [Op.get]: Wire.NAME,
  [Op.verify]: Wire.FENCING_TOKEN + Wire.NAME + Wire.TOKEN,
  [Op.ping]: 0,
  [Op.cancel]: 0,
  [Op.watch]: Wire.NAME,
  [Op.force]: Wire.FENCING_TOKEN + Wire.NAME + Wire.REASON,
  [Op.sessionOpen]: Wire.TTL + Wire.TOKEN + Wire.OWNER,
  [Op.sessionKeepAlive]: Wire.TOKEN,
  [Op.sessionEnd]: Wire.TOKEN,
};

/** The fixed options are limit and lockDelayMs. Later ones go into the extension: count:u8 value:u32*. */
const EXTENDED = INTEGER_OPTIONS.slice(2);

function has(fields: number, field: number): boolean {
  return (fields & field & 0xff) !== 0;
}

/** Appends the request for this call. `offersEarly`: as the server's response to a ping has said. */
export function writeCall(out: Writer, call: Call, offersEarly = false): void {
  const { params, op } = call;
  const start = out.length;
  let fields = BODIES[op];
  let flags = op === Op.acquire || op === Op.renew || op === Op.adopt ? Wire.WANTS_EVENTS : 0;
  if (op === Op.acquire && (params !== PLAIN_PARAMS || call.waitMs > 0)) {
    fields += Wire.OPTIONAL;
    flags |= Wire.HAS_OPTIONAL;
  }
  if (call.wasAcquireSentOnce) flags |= Wire.SENT_ONCE;
  if (offersEarly && call.early === 'marked') flags |= Wire.EARLY;
  if (params.standby) flags |= Wire.STANDBY;
  writeBody(out, call, fields);
  const { view } = out;
  if (op === Op.adopt) {
    flags |= Wire.HAS_OPTIONAL;
    const ownerLength = writeOwner(out, call);
    view.setUint16(out.length, ownerLength, true);
    out.length += 2;
  }
  if (params.outcome) flags |= params.outcome === 'succeeded' ? Wire.SUCCEEDED : Wire.FAILED;
  if (params.firing) {
    flags |= Wire.HAS_FIRING;
    const keyLength = out.text(params.firing);
    view.setUint32(out.length, params.keepMs, true);
    view.setUint16(out.length + 4, keyLength, true);
    out.length += 6;
  }
  view.setUint16(start, out.length - start, true);
  view.setUint8(start + 2, op);
  view.setUint8(start + 3, flags);
  view.setUint32(start + 4, call.id, true);
}

/** Returns its length in bytes. */
function writeOwner(out: Writer, call: Call): number {
  const owner = givenOwnerOf(call);
  return owner === undefined ? out.append(processOwner().bytes) : out.text(owner);
}

function writeBody(out: Writer, call: Call, fields: number): void {
  const { name, token, ttlMs, waitMs, params } = call;
  const { view } = out;
  let at = out.length + Wire.HEAD_BYTES;
  let extended = has(fields, Wire.OPTIONAL) ? EXTENDED.length : 0;
  while (extended > 0 && params[EXTENDED[extended - 1]] === 0) extended--;
  out.length = at + (fields >> 8) + (extended && 1 + 4 * extended);
  if (has(fields, Wire.TTL)) {
    view.setUint32(at, ttlMs, true);
    at += 4;
  }
  if (has(fields, Wire.FENCING_TOKEN)) {
    view.setBigUint64(at, BigInt(params.fencingToken), true);
    at += 8;
  }
  if (has(fields, Wire.NAME)) at = out.sizedString(at, name);
  if (params.oldToken) view.setUint8(at++, out.text(params.oldToken));
  if (has(fields, Wire.TOKEN)) view.setUint8(at++, out.text(token));
  if (has(fields, Wire.OWNER)) {
    view.setUint16(at, writeOwner(out, call), true);
    at += 2;
  }
  if (has(fields, Wire.METADATA)) at = out.sizedString(at, params.metadata);
  if (has(fields, Wire.REASON)) at = out.sizedString(at, params.reason);
  if (has(fields, Wire.OPTIONAL)) {
    view.setUint8(at, params.mode | (extended && Wire.HAS_EXTENSION));
    view.setUint16(at + 1, params.limit, true);
    view.setUint32(at + 3, waitMs, true);
    view.setUint32(at + 7, params.lockDelayMs, true);
    at += 11;
    if (extended > 0) view.setUint8(at++, extended);
    for (let i = 0; i < extended; i++, at += 4) view.setUint32(at, params[EXTENDED[i]], true);
    view.setUint8(at, out.text(params.sessionId));
    view.setUint8(at + 1, 0);
  }
}

/**
 * Calls `take` for each response of a frame. The same object is reused for all of them.
 * Throws a RangeError if the frame does not follow the protocol.
 */
export function readResponses(frame: Uint8Array, response: OpResponse, take: (id: number) => void): void {
  const reader = new Reader(frame);
  for (let next = 0; next < reader.length;) {
    reader.at = next;
    const size = reader.u32();
    if (size < 12 || next + size > reader.length) throw new RangeError(TOO_SHORT);
    next += size;
    const id = reader.u32();
    response.status = reader.u16();
    response.code = codeOf(reader.u8(), response.status);
    const sections = reader.u8();
    readSections(reader, response, sections);
    response.forced = undefined;
    if (reader.at < next) readTrailer(reader, response, sections, next);
    take(id);
  }
}

function readSections(reader: Reader, response: OpResponse, sections: number): void {
  if (sections & Wire.CLAIM) {
    response.fencingToken = reader.u64();
    response.ttlMs = reader.u32();
    response.waitedMs = reader.u32();
    response.expiresInMs = reader.u32();
    if (sections === Wire.CLAIM) return;
  }
  response.token = sections & Wire.LOCK_TOKEN ? reader.text(reader.u8()) : '';
  response.holder = sections & Wire.HOLDER ? readHolder(reader, false) : undefined;
  response.queueLength = sections & Wire.QUEUE ? reader.u32() : 0;
  response.retryAfterMs = sections & Wire.QUEUE ? reader.u32() : 0;
  if (sections & Wire.STATE) readState(reader, response);
  if (sections & Wire.VERDICT) {
    const current = reader.u8() === 1;
    const fencingToken = reader.u64();
    const expiresInMs = reader.u32();
    response.verdict = current ? { current, fencingToken, expiresInMs } : { current };
  }
  response.detail = '';
  if (!(sections & Wire.DETAIL)) return;
  if (sections & Wire.STATE) readDelay(reader, response);
  else response.detail = reader.text(response.code === '' ? reader.u32() : reader.u16());
}

/** Reads the remaining lock delay that follows a state (0 if none). Later bytes concern only cached reads. */
function readDelay(reader: Reader, response: OpResponse): void {
  const end = reader.u32() + reader.at;
  const delayEndsInMs = reader.u32();
  reader.at = end;
  if (delayEndsInMs > 0) response.state = { ...response.state!, delayEndsInMs };
}

/** The sections tell what follows them: permits after holders, a session's forced locks, or a ping's numbers. */
function readTrailer(reader: Reader, response: OpResponse, sections: number, end: number): void {
  if (sections & (Wire.HOLDER | Wire.STATE)) readPermits(reader, response, sections, end);
  else if (sections === Wire.CLAIM)
    response.forced = Array.from({ length: reader.u16() }, () => reader.u64());
  else if (sections & Wire.DETAIL && sections & Wire.LOCK_TOKEN && reader.at + 8 <= end) {
    response.restore = reader.u64();
    response.offersEarly = reader.at < end && (reader.u8() & Wire.OFFERS_EARLY) !== 0;
  }
}

/** Reads the permits that follow the last section if a holder has more than one. */
function readPermits(reader: Reader, response: OpResponse, sections: number, end: number): void {
  const withPermits = (holder: Holder): Holder => {
    const permits = holder.mode === 'semaphore' && reader.at + 2 <= end ? reader.u16() : 1;
    return permits > 1 ? { ...holder, permits } : holder;
  };
  if (sections & Wire.HOLDER) response.holder = withPermits(response.holder!);
  if (sections & Wire.STATE)
    response.state = { ...response.state!, holders: response.state!.holders.map(withPermits) };
}

function readHolder(reader: Reader, hasMetadata: boolean): Holder {
  const expiresInMs = reader.u32();
  const fencingToken = reader.u64();
  const mode = MODES[reader.u8()] ?? 'exclusive';
  const ownerLength = reader.u16();
  const metadataLength = hasMetadata ? reader.u16() : 0;
  const owner = reader.text(ownerLength);
  const holder = { owner, fencingToken, mode, expiresInMs };
  if (metadataLength === 0) return holder;
  return { ...holder, metadata: JSON.parse(reader.text(metadataLength)) as Record<string, unknown> };
}

function readState(reader: Reader, response: OpResponse): void {
  const held = reader.u8() === 1;
  const mode = MODES[reader.u8()] ?? 'exclusive';
  const limit = reader.u16();
  const queueLength = reader.u32();
  const revision = reader.u64();
  const holders = Array.from({ length: reader.u16() }, () => readHolder(reader, true));
  const inForce = held ? { mode, ...(limit > 0 && { limit }) } : {};
  response.state = { name: '', held, ...inForce, holders, queueLength, revision };
}
