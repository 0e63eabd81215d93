/** Encodes calls and decodes responses in holdfast.v1.bin. */
import { codeOfWire } from '../../src/platform/errors.ts';
import { Kind, KindFlag, Op, OpFlag, SESSION_KEY } from '../../src/platform/op.ts';
import {
  RESPONSE_HEAD_BYTES,
  RESPONSE_ID_AT,
  RESPONSE_STATUS_AT,
  CLAIM_EXPIRES_AT,
  CLAIM_WAITED_AT,
  Event,
  FINAL_STATUS_MIN,
  Section,
} from '../../src/protocol/binary/response.ts';
import { type GrowingBytes, readU64 } from '../../src/protocol/bytes.ts';
import { writeRequest } from '../frames/write-request.ts';
import { FLAGS_AT, SENT_ONCE } from '../frames/frames.ts';
import { BINARY } from '../../src/protocol/masked-header.ts';
import type { Call as CallKind } from '../workload.ts';
import type { Call } from './call.ts';
import type { Codec, OnDone } from './web-socket.ts';

const KINDS: Readonly<Record<CallKind, number>> = {
  acquire: Kind.acquire,
  renew: Kind.renew,
  release: Kind.release,
  get: Kind.get,
  cached: Kind.get,
  'session.open': Kind.sessionOpen,
  'session.keepalive': Kind.sessionRenew,
  'session.end': Kind.sessionEnd,
};

const NO_BYTES = Buffer.alloc(0);
const SESSION_PREFIX = Buffer.from([SESSION_KEY]);

export class BinaryCodec implements Codec {
  readonly subprotocol = 'holdfast.v1.bin';
  readonly opcode = BINARY;
  private readonly op = new Op();
  private readonly bytes = Buffer.alloc(1024);
  private readonly wantsEvents: boolean;

  constructor(wantsEvents: boolean) {
    this.wantsEvents = wantsEvents;
  }

  write(payload: GrowingBytes, id: number, call: Call, isSentOnce: boolean): void {
    const op = this.op;
    op.clear();
    op.kind = KINDS[call.kind];
    if (call.kind === 'cached') op.flags = KindFlag.cached.bit;
    if (this.wantsEvents && (call.kind === 'acquire' || call.kind === 'renew')) op.flags = OpFlag.events;
    op.id = id;
    op.bytes = this.bytes;
    const { session, name } = call;
    if (call.kind.startsWith('session.')) {
      // A session's key is a one-byte prefix followed by its id.
      op.keyLength = this.put(0, Buffer.concat([SESSION_PREFIX, session!]));
      op.ttlMs = call.kind === 'session.open' ? call.ttlMs : 0;
    } else {
      const token = call.token ?? NO_BYTES;
      op.keyLength = this.bytes.write(name, 0);
      op.tokenAt = op.keyLength;
      op.tokenLength = this.put(op.tokenAt, token);
      if (call.kind === 'acquire') this.fillAcquire(op, call);
    }
    const at = payload.length;
    writeRequest(payload, op);
    if (isSentOnce) payload.bytes[at + FLAGS_AT] |= SENT_ONCE;
  }

  finish(): void {}

  read(view: DataView, at: number, end: number, find: (id: number) => Call | undefined, done: OnDone): void {
    for (let next = at; next < end; next += view.getUint32(next, true)) {
      const id = view.getUint32(next + RESPONSE_ID_AT, true);
      const call = find(id);
      if (call === undefined) continue;
      const status = view.getUint16(next + RESPONSE_STATUS_AT, true);
      if (status < FINAL_STATUS_MIN) {
        if (status === Event.queued) call.wasQueued = true;
        continue;
      }
      const code = view.getUint8(next + 10);
      call.status = status;
      call.code = code === 0 ? '' : (codeOfWire(code) ?? `status ${status}`);
      if (view.getUint8(next + 11) & Section.claim) {
        call.fencingToken = readU64(view, next + RESPONSE_HEAD_BYTES);
        call.waitedMs = view.getUint32(next + CLAIM_WAITED_AT, true);
        call.expiresInMs = view.getUint32(next + CLAIM_EXPIRES_AT, true);
      }
      done(id, call);
    }
  }

  private fillAcquire(op: Op, call: Call): void {
    op.mode = call.mode;
    op.limit = call.limit;
    op.waitMs = call.waitMs;
    op.ownerAt = op.tokenAt + op.tokenLength;
    if (call.owner !== '') op.ownerLength = this.bytes.write(call.owner, op.ownerAt);
    if (call.session === undefined) {
      op.ttlMs = call.ttlMs;
    } else {
      op.sessionAt = op.ownerAt + op.ownerLength;
      op.sessionLength = this.put(op.sessionAt, call.session);
    }
  }

  /** Returns the number of bytes copied. */
  private put(at: number, bytes: Buffer): number {
    return bytes.copy(this.bytes, at);
  }
}
