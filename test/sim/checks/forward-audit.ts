/**
 * Checks the ops that a process forwards to other processes and accepts from them. An op is forwarded only
 * once, is never resent after it may have arrived, and is rejected when it is too old.
 *
 *   taken ─► sent ─► response received, or timed out
 *     └──► returned: never sent, or the owner returned `not_owner`
 */
import { CODES } from '../../../src/platform/errors.ts';
import type { Op } from '../../../src/platform/op.ts';
import type { OpenWire } from '../../../src/cluster/peers/wire.ts';

/**
 * Sizes from the grammar in cluster/peers/frame.ts, written down again so that the audit
 * does not depend on that code.
 */
const FRAME_HEAD_BYTES = 12;
const GROUP_HEAD_BYTES = 12;
const FORWARD_HEAD_BYTES = 11;
const MORE_HEAD_BYTES = 22;
/** Flag: the request has fields that most ops don't have. */
const HAS_MORE = 0x80;
const FIXED_OPTIONS_BYTES = 11;
/** Flag in the mode: a count and that many further options follow the fixed ones. */
const HAS_EXTENSION = 0x80;
const HAS_FIRING_AT = 3;
const FIRING_HEAD_BYTES = 6;
/** This value and higher ones replace the term in a group without forwards. */
const NO_TERM = 0xffff_ffff_ffff_fffdn;
/** Type of the message that ends a handshake. Messages up to it are not frames. */
const WELCOME = 4;

function countForwards(frame: Uint8Array): number {
  const view = new DataView(frame.buffer, frame.byteOffset, frame.length);
  let count = 0;
  for (let at = FRAME_HEAD_BYTES; at < frame.length;) {
    const end = at + GROUP_HEAD_BYTES + view.getUint32(at + 8, true);
    at = view.getBigUint64(at) >= NO_TERM ? end : at + GROUP_HEAD_BYTES;
    for (; at < end; count++) {
      at += headBytes(view, at);
      const hasFiring = view.getUint8(at + HAS_FIRING_AT) === 1;
      at += view.getUint16(at, true);
      if (hasFiring) at += FIRING_HEAD_BYTES + view.getUint16(at + FIRING_HEAD_BYTES - 2, true);
    }
  }
  return count;
}

/** The number of bytes before the request of the forward at `at`, including its three optional strings. */
function headBytes(view: DataView, at: number): number {
  if ((view.getUint8(at + FORWARD_HEAD_BYTES - 1) & HAS_MORE) === 0) return FORWARD_HEAD_BYTES;
  const optionsAt = at + FORWARD_HEAD_BYTES;
  const hasExtension = (view.getUint8(optionsAt) & HAS_EXTENSION) !== 0;
  const extensionBytes = hasExtension ? 1 + 4 * view.getUint8(optionsAt + FIXED_OPTIONS_BYTES) : 0;
  const head = FORWARD_HEAD_BYTES + MORE_HEAD_BYTES + extensionBytes;
  let stringBytes = 0;
  for (let i = 1; i <= 3; i++) stringBytes += view.getUint8(at + head - i);
  return head + stringBytes;
}

function countRejections(frame: Uint8Array): number {
  const view = new DataView(frame.buffer, frame.byteOffset, frame.length);
  let count = 0;
  for (let at = 0; at < frame.length; at += view.getUint32(at, true))
    if (view.getUint8(at + 10) === CODES.not_owner.wire) count++;
  return count;
}

export class ForwardAudit {
  private readonly complain: (text: string) => void;
  private readonly peerConnections = new Set<number>();
  private readonly forwardTimes = new Map<string, number>();
  private taken = 0;
  private handed = 0;
  private returnedCount = 0;
  private rejected = 0;

  constructor(complain: (text: string) => void) {
    this.complain = complain;
  }

  get forwards(): number {
    return this.handed;
  }

  /** Routing passed the op to a link. */
  took(op: Op, now: number): void {
    if (this.peerConnections.has(op.connection)) {
      this.complain(`op ${op.id} of connection ${op.connection} came from a peer and was forwarded again`);
    }
    this.taken++;
    this.forwardTimes.set(`${op.connection} ${op.id}`, now);
  }

  /** A link returned an op to routing. */
  returned(op: Op): void {
    this.returnedCount++;
    if (this.returnedCount - this.rejected > this.taken - this.handed) {
      this.complain(`op ${op.id} of connection ${op.connection} is sent again though it may have arrived`);
    }
  }

  forwardedAt(connection: number, id: number): number | undefined {
    const key = `${connection} ${id}`;
    const at = this.forwardTimes.get(key);
    this.forwardTimes.delete(key);
    return at;
  }

  /** Counts the frames on all connections that `open` creates. */
  watch(open: OpenWire): OpenWire {
    return (address, events) => {
      let greeting = true;
      const wire = open(address, {
        opened: () => events.opened(),
        closed: (reason) => events.closed(reason),
        message: (frame) => {
          if (!greeting) this.rejected += countRejections(frame);
          if (frame[0] === WELCOME && frame.length > 33) greeting = false;
          events.message(frame);
        },
      });
      return {
        send: (frame) => {
          if (!greeting) this.handed += countForwards(frame);
          wire.send(frame);
        },
        get unsent() {
          return wire.unsent;
        },
        close: () => wire.close(),
      };
    };
  }

  /** Another process offers a forward to routing. */
  offered(connection: number, id: number, ageMs: number, ageMsMax: number): void {
    this.peerConnections.add(connection);
    if (ageMs > ageMsMax) {
      this.complain(
        `op ${id} of connection ${connection} was taken ${ageMs.toFixed(0)} ms after it was sent`,
      );
    }
  }
}
