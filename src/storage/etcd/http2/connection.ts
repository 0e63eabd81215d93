/**
 * The client side of an HTTP/2 connection, for small requests with small responses. It writes and reads
 * the frames itself, because `node:http2` costs almost three times as much CPU time.
 *
 *   request ─► waiting ─ the peer allows one more ─► open ─ END_STREAM, RST_STREAM ─► closed
 *                 └─ GOAWAY ─► refused                └─ GOAWAY that leaves it out ─► refused
 *
 * Any protocol violation by the peer ends the connection and all its calls, with unknown outcomes. Only
 * RST_STREAM with REFUSED_STREAM, and GOAWAY without an error, guarantee that a request was not
 * processed.
 */
import type { Socket } from 'node:net';
import type { Address } from '../grpc/addresses.ts';
import type { Certificates } from '../grpc/credentials.ts';
import { isStreaming } from '../grpc/methods.ts';
import { headersOf, NEEDS_LEADER, openSocket, timeoutText } from '../grpc/transport.ts';
import type { OpenTransport, Receiver, Request, Transport, TransportEvents } from '../grpc/transport.ts';
import { ErrorCode, Flag, FrameReader, FrameType, ProtocolError, readUint32 } from './frames.ts';
import { decodeHeaders, encodeHeader, encodeHeaders } from './headers.ts';
import { Outbox } from './outbox.ts';
import { RequestStream } from './stream.ts';

const PREFACE = Buffer.from('PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n');
const NEEDS_LEADER_HEADER = encodeHeader(...NEEDS_LEADER);
const READ_BYTES = 64 * 1024;
/** So large that streams hardly ever have to wait for the client. */
const STREAM_WINDOW = 16 * 1024 * 1024;
const CONNECTION_WINDOW = 2 * STREAM_WINDOW;
const INITIAL_WINDOW = 65_535;
const WINDOW_MAX = 0x7fffffff;
const STREAM_ID_MAX = 0x7fffffff;
const HEADER_BYTES_MAX = 64 * 1024;

/**
 * etcd sends a ping with every request to measure the network, unless its last ping is still
 * unacknowledged. Each ping wakes the thread. So pings are acknowledged at most this often, which is
 * still soon enough for a peer that checks whether the client is alive.
 */
const PING_RESPONSE_MS = 100;
/** If more pings than this are waiting, all are acknowledged immediately. */
const PINGS_HELD_MAX = 8;

const Setting = { headerTableSize: 1, enablePush: 2, maxConcurrentStreams: 3, initialWindowSize: 4 } as const;

export const openFrameConnection: OpenTransport = (address, certificates, events) =>
  new FrameConnection(address, certificates, events);

export class FrameConnection implements Transport {
  private readonly address: Address;
  private readonly events: TransportEvents;
  private readonly socket: Socket;
  private readonly out: Outbox;
  private readonly frames = new FrameReader();
  /** The encoded start of the header block for each path, with the token that it contains. */
  private readonly heads = new Map<string, { readonly token: string; readonly bytes: Uint8Array }>();
  /** Caches of the last timeout header and the last response headers, which are the same for all commits. */
  private timeout: { readonly ms: number; readonly bytes: Uint8Array } | undefined;
  private decoded: { readonly bytes: Uint8Array; readonly headers: ReadonlyMap<string, string> } | undefined;
  private readonly streams = new Map<number, RequestStream>();
  private waiting: RequestStream[] = [];
  private nextId: number;
  /** The limits that the peer has set. */
  private streamsMax = Infinity;
  private streamWindow = INITIAL_WINDOW;
  private window = INITIAL_WINDOW;
  /** Bytes received since the last WINDOW_UPDATE for the connection. */
  private received = 0;
  /** A header block that continues in the next frame. */
  private headers:
    { readonly stream: number; readonly flags: number; readonly bytes: Uint8Array } | undefined;
  /** Pings from the peer that have not been acknowledged yet. */
  private heldPings: Uint8Array[] = [];
  private pingTimer: NodeJS.Timeout | undefined;
  private pingAcknowledgedAt = -Infinity;
  private pings = 0;
  private onPing: (() => void) | undefined;
  private isReady = false;
  private isClosing = false;
  private isDestroyed = false;

  /** @param firstId the odd id of the first stream */
  constructor(
    address: Address,
    certificates: Certificates | undefined,
    events: TransportEvents,
    firstId = 1,
  ) {
    this.address = address;
    this.events = events;
    this.nextId = firstId;
    const callback = (length: number, buffer: Uint8Array) => {
      this.read(buffer.subarray(0, length));
      return true;
    };
    this.socket = openSocket(address, certificates, { buffer: new Uint8Array(READ_BYTES), callback });
    this.socket.on('error', (error) => events.lost(error.message));
    for (const event of ['end', 'close']) this.socket.on(event, () => events.lost('connection closed'));
    this.socket.once(certificates === undefined ? 'connect' : 'secureConnect', () => this.begin());
    this.out = new Outbox(this.socket);
  }

  get isOpen(): boolean {
    return !this.isClosing && !this.isDestroyed;
  }

  request({ path, token, timeoutMs, needsLeader, pieces }: Request, receiver: Receiver): void {
    if (!this.isOpen) throw new Error('the connection accepts no more calls');
    const head = [this.head(path, token)];
    if (timeoutMs !== undefined) head.push(this.timeoutHeader(timeoutMs));
    if (needsLeader) head.push(NEEDS_LEADER_HEADER);
    this.waiting.push(new RequestStream(receiver, head, pieces, isStreaming(path)));
    this.openStreams();
    this.out.flush();
  }

  ping(responded: () => void): void {
    this.onPing = responded;
    this.out.begin(FrameType.ping, 0, 0, 8);
    this.out.addUint32(0);
    this.out.addUint32(++this.pings);
    this.out.flush();
  }

  destroy(): void {
    this.isDestroyed = true;
    clearTimeout(this.pingTimer);
    this.socket.destroy();
  }

  private begin(): void {
    this.socket.write(PREFACE);
    this.out.begin(FrameType.settings, 0, 0, 18);
    this.out.addSetting(Setting.headerTableSize, 0);
    this.out.addSetting(Setting.enablePush, 0);
    this.out.addSetting(Setting.initialWindowSize, STREAM_WINDOW);
    this.allowMore(CONNECTION_WINDOW - INITIAL_WINDOW);
    this.out.flush();
  }

  /** Sends a WINDOW_UPDATE. @param stream 0 for the whole connection */
  private allowMore(bytes: number, stream = 0): void {
    this.out.begin(FrameType.windowUpdate, 0, stream, 4);
    this.out.addUint32(bytes);
  }

  private head(path: string, token: string): Uint8Array {
    const known = this.heads.get(path);
    if (known?.token === token) return known.bytes;
    const bytes = encodeHeaders(headersOf(this.address, path, token));
    this.heads.set(path, { token, bytes });
    return bytes;
  }

  private timeoutHeader(ms: number): Uint8Array {
    if (this.timeout?.ms !== ms) this.timeout = { ms, bytes: encodeHeader('grpc-timeout', timeoutText(ms)) };
    return this.timeout.bytes;
  }

  /** Opens as many of the waiting streams as the peer allows. */
  private openStreams(): void {
    while (this.waiting.length > 0 && this.streams.size < this.streamsMax && this.isOpen) {
      const stream = this.waiting.shift()!;
      if (!stream.receiver.isOpen) continue;
      this.streams.set(this.nextId, stream);
      stream.open(this.nextId, this.streamWindow, this.out);
      this.send(stream);
      this.nextId += 2;
      if (this.nextId > STREAM_ID_MAX) this.goAway(STREAM_ID_MAX);
    }
  }

  private send(stream: RequestStream): void {
    if (stream.receiver.isOpen) this.window -= stream.send(this.window, this.out);
    else this.cancel(stream);
  }

  /** Continues the requests that were waiting for a larger window. */
  private sendRest(): void {
    for (const stream of this.streams.values()) if (!stream.isSent) this.send(stream);
  }

  private cancel(stream: RequestStream): void {
    stream.cancel(this.out);
    this.close(stream, false);
  }

  private close(stream: RequestStream, isRejected: boolean): void {
    this.streams.delete(stream.id);
    stream.receiver.closed(isRejected);
    this.openStreams();
  }

  private read(chunk: Uint8Array): void {
    try {
      this.frames.add(chunk);
      while (!this.isDestroyed && this.frames.next()) this.take(this.frames);
    } catch (error) {
      if (!(error instanceof ProtocolError)) throw error;
      this.events.lost(error.message);
    }
    if (!this.isDestroyed) this.out.flush();
  }

  private take(frame: FrameReader): void {
    const { type, bytes, at } = frame;
    if (this.headers !== undefined && type !== FrameType.continuation) {
      throw new ProtocolError('headers without their end');
    }
    if (type === FrameType.data) this.takeData(frame);
    else if (type === FrameType.headers) this.takeHeaders(frame);
    else if (type === FrameType.continuation) this.continueHeaders(frame);
    else if (type === FrameType.reset) {
      frame.expect(4, true);
      const stream = this.streamOf(frame);
      if (stream !== undefined) this.close(stream, readUint32(bytes, at) === ErrorCode.refusedStream);
    } else if (type === FrameType.settings) this.takeSettings(frame);
    else if (type === FrameType.pushPromise) throw new ProtocolError('a push, which was switched off');
    else if (type === FrameType.ping) this.takePing(frame);
    else if (type === FrameType.goAway) this.takeGoAway(frame);
    else if (type === FrameType.windowUpdate) this.takeWindow(frame);
  }

  /** Returns undefined if the stream is closed already. */
  private streamOf({ stream }: FrameReader): RequestStream | undefined {
    if (stream % 2 === 0 || stream >= this.nextId) throw new ProtocolError(`a frame for stream ${stream}`);
    return this.streams.get(stream);
  }

  private takeData(frame: FrameReader): void {
    const length = frame.end - frame.at;
    this.received += length;
    if (this.received >= CONNECTION_WINDOW / 2) {
      this.allowMore(this.received);
      this.received = 0;
    }
    const stream = this.streamOf(frame);
    if (stream === undefined) return;
    stream.received += length;
    if (stream.received > STREAM_WINDOW) throw new ProtocolError('more data than it was allowed');
    if (stream.received >= STREAM_WINDOW / 2) {
      this.allowMore(stream.received, stream.id);
      stream.received = 0;
    }
    frame.removePadding();
    if (!stream.receiver.data(frame.bytes.subarray(frame.at, frame.end))) this.cancel(stream);
    else if (frame.flags & Flag.endStream) this.end(stream);
    else if (!stream.receiver.isOpen) stream.finish(this.out);
  }

  private takeHeaders(frame: FrameReader): void {
    this.streamOf(frame);
    frame.removePadding();
    if (frame.flags & Flag.priority) frame.skip(5);
    this.addHeaders(frame.stream, frame.flags, frame.flags, frame.payload());
  }

  private continueHeaders(frame: FrameReader): void {
    const begun = this.headers;
    if (begun?.stream !== frame.stream) throw new ProtocolError('the rest of unknown headers');
    const bytes = Buffer.concat([begun.bytes, frame.bytes.subarray(frame.at, frame.end)]);
    if (bytes.length > HEADER_BYTES_MAX) throw new ProtocolError('endless headers');
    this.addHeaders(frame.stream, begun.flags, frame.flags, bytes);
  }

  /** @param flags the flags of the block's first frame @param lastFlags the flags of the current frame */
  private addHeaders(id: number, flags: number, lastFlags: number, bytes: Uint8Array): void {
    this.headers = lastFlags & Flag.endHeaders ? undefined : { stream: id, flags, bytes };
    const stream = this.streams.get(id);
    if (this.headers !== undefined || stream === undefined) return;
    if (stream.receiver.isOpen) {
      if (this.decoded === undefined || Buffer.compare(this.decoded.bytes, bytes) !== 0)
        this.decoded = { bytes, headers: decodeHeaders(bytes) };
      const { headers } = this.decoded;
      // Skip informational responses, such as 100 Continue and 103 Early Hints.
      if (headers.get(':status')?.startsWith('1')) return;
      stream.receiver.headers((name) => headers.get(name));
    }
    if (flags & Flag.endStream) this.end(stream);
  }

  /** Handles the end of the response. If the request is not fully sent, the rest of it is cancelled. */
  private end(stream: RequestStream): void {
    if (!stream.isSent) return this.cancel(stream);
    stream.finish(this.out);
    this.close(stream, false);
  }

  private takeSettings(frame: FrameReader): void {
    const { bytes, flags, at, end } = frame;
    if (frame.stream !== 0 || (end - at) % 6 !== 0) throw new ProtocolError('malformed settings');
    if (flags & Flag.ack) return;
    for (let i = at; i < end; i += 6) {
      const name = (bytes[i] << 8) | bytes[i + 1];
      const value = readUint32(bytes, i + 2);
      if (name === Setting.maxConcurrentStreams) this.streamsMax = value;
      else if (name === Setting.initialWindowSize) this.setStreamWindow(value);
    }
    this.out.begin(FrameType.settings, Flag.ack, 0, 0);
    this.sendRest();
    this.openStreams();
    if (this.isReady) return;
    this.isReady = true;
    this.events.ready();
  }

  private setStreamWindow(bytes: number): void {
    if (bytes > WINDOW_MAX) throw new ProtocolError(`a window of ${bytes} bytes`);
    for (const stream of this.streams.values()) {
      stream.window = enlarged(stream.window, bytes - this.streamWindow);
    }
    this.streamWindow = bytes;
  }

  private takeWindow(frame: FrameReader): void {
    frame.expect(4, frame.stream !== 0);
    const bytes = readUint32(frame.bytes, frame.at) & WINDOW_MAX;
    if (bytes === 0) throw new ProtocolError('a window that grows by 0 bytes');
    if (frame.stream === 0) this.window = enlarged(this.window, bytes);
    else {
      const stream = this.streamOf(frame);
      if (stream !== undefined) stream.window = enlarged(stream.window, bytes);
    }
    this.sendRest();
  }

  private takePing(frame: FrameReader): void {
    frame.expect(8, false);
    const { bytes, flags, at } = frame;
    if (flags & Flag.ack) {
      if (readUint32(bytes, at) === 0 && readUint32(bytes, at + 4) === this.pings) this.onPing?.();
      return;
    }
    this.heldPings.push(frame.payload());
    const waitMs = this.pingAcknowledgedAt + PING_RESPONSE_MS - performance.now();
    if (waitMs <= 0 || this.heldPings.length > PINGS_HELD_MAX) this.respondToPings();
    else
      this.pingTimer ??= setTimeout(() => {
        this.respondToPings();
        this.out.flush();
      }, waitMs);
  }

  private respondToPings(): void {
    clearTimeout(this.pingTimer);
    this.pingTimer = undefined;
    this.pingAcknowledgedAt = performance.now();
    for (const payload of this.heldPings) {
      this.out.begin(FrameType.ping, Flag.ack, 0, payload.length);
      this.out.add(payload);
    }
    this.heldPings = [];
  }

  private takeGoAway(frame: FrameReader): void {
    const { bytes, at, end } = frame;
    if (frame.stream !== 0 || end - at < 8) throw new ProtocolError('a malformed GOAWAY');
    const code = readUint32(bytes, at + 4);
    if (code === ErrorCode.none) {
      this.goAway(readUint32(bytes, at) & STREAM_ID_MAX);
      return;
    }
    const why = Buffer.from(bytes.subarray(at + 8, end))
      .toString('latin1')
      .slice(0, 100);
    this.events.lost(`the member ended the connection with error ${code} ${why}`.trim());
  }

  /** Ends the connection after the streams up to `lastId`. */
  private goAway(lastId: number): void {
    this.isClosing = true;
    this.events.goingAway();
    const rejected = [...this.streams.values()].filter((stream) => stream.id > lastId);
    rejected.push(...this.waiting);
    this.waiting = [];
    for (const stream of rejected) this.close(stream, true);
  }
}

function enlarged(window: number, bytes: number): number {
  if (window + bytes > WINDOW_MAX) throw new ProtocolError('a window that is too large');
  return window + bytes;
}
