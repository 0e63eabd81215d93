/**
 * A network without a service: every acquire is granted and every release succeeds, in
 * the next turn of the event loop. It shows what the client alone costs.
 */
import { type Host, systemHost } from '../../../src/client/host.ts';
import * as Op from '../../../src/client/protocol/ops.ts';
import type { OpenSocket, SocketEvents } from '../../../src/client/transport/socket.ts';
import { CLAIM } from '../../../src/client/protocol/wire.ts';

/** The sizes of a response without sections, and of a claim section. */
const HEAD_BYTES = 12;
const CLAIM_BYTES = 20;
/** More than all callers of a benchmark get in one turn. */
const RESPONSES_BYTES = 4 * 1024 * 1024;
const TTL_MS = 30_000;

export function hostWithoutService(): Host {
  return { ...systemHost(), openSocket };
}

const openSocket: OpenSocket = (_url, _apiKey, events) => {
  const responses = new Responses(events);
  setImmediate(() => events.opened());
  return { send: (frame) => responses.to(frame), close() {}, keepProcess() {} };
};

class Responses {
  private readonly events: SocketEvents;
  private readonly bytes = new Uint8Array(RESPONSES_BYTES);
  private readonly view = new DataView(this.bytes.buffer);
  private length = 0;

  constructor(events: SocketEvents) {
    this.events = events;
  }

  to(requests: Uint8Array): void {
    if (this.length === 0) setImmediate(() => this.deliver());
    const view = new DataView(requests.buffer, requests.byteOffset, requests.length);
    for (let at = 0; at < requests.length; at += view.getUint16(at, true)) {
      this.respond(view.getUint8(at + 2), view.getUint32(at + 4, true));
    }
  }

  private respond(op: number, id: number): void {
    const view = this.view;
    const start = this.length;
    const isClaim = op === Op.acquire || op === Op.renew;
    this.length += HEAD_BYTES + (isClaim ? CLAIM_BYTES : 0);
    view.setUint32(start, this.length - start, true);
    view.setUint32(start + 4, id, true);
    view.setUint16(start + 8, 200, true);
    view.setUint8(start + 10, 0);
    view.setUint8(start + 11, isClaim ? CLAIM : 0);
    if (!isClaim) return;
    view.setBigUint64(start + HEAD_BYTES, 1n, true);
    view.setUint32(start + HEAD_BYTES + 8, TTL_MS, true);
    view.setUint32(start + HEAD_BYTES + 12, 0, true);
    view.setUint32(start + HEAD_BYTES + 16, TTL_MS, true);
  }

  private deliver(): void {
    const frame = this.bytes.slice(0, this.length);
    this.length = 0;
    this.events.received(frame);
  }
}
