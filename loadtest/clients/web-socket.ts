/**
 * Sends calls over WebSockets. The calls on one socket between two flushes are combined into one frame, up to
 * `opsPerFrame`.
 */
import { GrowingBytes } from '../../src/protocol/bytes.ts';
import type { LoadSettings } from '../settings.ts';
import type { Subprotocol } from '../transport/connection.ts';
import { maskedHeaderBytes, writeMaskedHeader } from '../../src/protocol/masked-header.ts';
import { Sockets } from '../transport/sockets.ts';
import type { Call, OnResponse, Transport } from './call.ts';

/** One of the two subprotocols. */
export interface Codec {
  readonly subprotocol: Subprotocol;
  readonly opcode: number;
  /** Appends the request to a frame's payload. */
  write(payload: GrowingBytes, id: number, call: Call, isSentOnce: boolean): void;
  /** Completes the payload of a frame. */
  finish(payload: GrowingBytes, ops: number): void;
  /**
   * Decodes view[at, end). `find` returns the pending call for an id; `done` is called for each final
   * response.
   */
  read(view: DataView, at: number, end: number, find: (id: number) => Call | undefined, done: OnDone): void;
}

export type OnDone = (id: number, call: Call) => void;

interface Outgoing {
  readonly payload: GrowingBytes;
  ops: number;
}

export class WebSocketTransport implements Transport {
  private readonly codec: Codec;
  private readonly count: number;
  private readonly opsPerFrame: number;
  private readonly onResponse: OnResponse;
  private readonly sockets: Sockets;
  private readonly outgoing: Outgoing[] = [];
  /** Sockets with an unsent frame. */
  private touched: number[] = [];
  /** Pending calls by id, and the ids that can be reused. */
  private readonly calls: (Call | undefined)[] = [];
  private readonly free: number[] = [];
  private readonly find = (id: number): Call | undefined => this.calls[id];
  private readonly done: OnDone;

  constructor(settings: LoadSettings, codec: Codec, onResponse: OnResponse) {
    this.codec = codec;
    this.count = settings.sockets;
    this.opsPerFrame = settings.opsPerFrame;
    this.onResponse = onResponse;
    this.done = (id, call) => {
      this.calls[id] = undefined;
      this.free.push(id);
      this.onResponse(call);
    };
    this.sockets = new Sockets(settings, codec.subprotocol, {
      onResponses: (view, at, end) => {
        codec.read(view, at, end, this.find, this.done);
        this.flush();
      },
      onCut: (socket) => this.cut(socket),
    });
  }

  open(): Promise<void> {
    return this.sockets.open(this.count);
  }

  send(call: Call): void {
    const { socket } = call;
    const id = this.free.pop() ?? this.calls.length;
    this.calls[id] = call;
    const outgoing = (this.outgoing[socket] ??= { payload: new GrowingBytes(new ArrayBuffer(256)), ops: 0 });
    if (outgoing.ops === 0) this.touched.push(socket);
    this.codec.write(outgoing.payload, id, call, call.isSentOnce && this.sockets.usesSentOnce);
    if (++outgoing.ops >= this.opsPerFrame) this.sendFrame(socket, outgoing);
  }

  flush(): void {
    const touched = this.touched;
    this.touched = [];
    for (const socket of touched) {
      const outgoing = this.outgoing[socket];
      if (outgoing.ops > 0) this.sendFrame(socket, outgoing);
    }
    this.sockets.flush();
  }

  end(): void {
    this.sockets.end();
  }

  private sendFrame(socket: number, outgoing: Outgoing): void {
    const { payload } = outgoing;
    this.codec.finish(payload, outgoing.ops);
    const headBytes = maskedHeaderBytes(payload.length);
    const frame = Buffer.allocUnsafe(headBytes + payload.length);
    writeMaskedHeader(frame, payload.length, this.codec.opcode);
    frame.set(payload.bytes.subarray(0, payload.length), headBytes);
    payload.reset();
    outgoing.ops = 0;
    this.sockets.send(socket, frame);
  }

  /** Fails all pending calls of a lost socket and drops its unsent frame. */
  private cut(socket: number): void {
    const outgoing = this.outgoing[socket];
    if (outgoing !== undefined) {
      outgoing.payload.reset();
      outgoing.ops = 0;
    }
    const lost = [...this.calls.entries()].filter(([, call]) => call?.socket === socket);
    for (const [id, call] of lost) {
      call!.status = 0;
      call!.code = 'cut';
      this.done(id, call!);
    }
  }
}
