/**
 * The transport of a link: a WebSocket to the peer's front (npm `ws`). The link
 * knows only the interface `Wire`, so the simulation can use its own transport.
 */
import { Buffer } from 'node:buffer';
import { createHash } from 'node:crypto';
import { type createConnection, isIP, type Socket } from 'node:net';
import { connect as connectTls, type TLSSocket } from 'node:tls';
import { WebSocket } from 'ws';
import { LIMITS } from '../../platform/limits.ts';
import { freeReadBuffers } from '../../platform/resources/socket-buffers.ts';
import { BINARY, maskedHeaderBytes, writeMaskedHeader } from '../../protocol/masked-header.ts';
import { type Dialed, Dialer } from './dialer.ts';

/** One connection to a peer. It is never reused after it breaks. */
export interface Wire {
  /** Sends a copy of the frame. Allowed after `opened`; does nothing after the connection has closed. */
  send(frame: Uint8Array): void;
  /** Bytes that have not been written to the network yet. */
  readonly unsent: number;
  /** SHA-256 of the peer's certificate; undefined without TLS. Available after `opened`. */
  readonly certificate?: Uint8Array | undefined;
  /** Closes the connection at once. No event follows. */
  close(): void;
}

/** These callbacks are never invoked synchronously from a method of the wire. */
export interface WireEvents {
  opened(): void;
  /** A whole frame arrived. The receiver may change its bytes, and must not use them after the call. */
  message(frame: Uint8Array<ArrayBuffer>): void;
  /** Called once, as the last event. */
  closed(reason: string): void;
}

/** Starts to connect to HOST:PORT. */
export type OpenWire = (address: string, events: WireEvents, tls?: boolean) => Wire;

/** The path at which a process accepts links from its peers. */
export const PEER_PATH = '/v1/peer';

/** The largest frame of responses: one round's responses plus one listing page. */
const FRAME_BYTES_MAX = 2 * LIMITS.roundResponseBytesMax;

/**
 * Opens a WebSocket without compression and with a mask of zeros, to save time.
 * Masks protect proxies from scripts in web pages, and no browser is involved here.
 */
export const openWebSocket: OpenWire = (address, events, tls) => new WebSocketWire(address, events, tls);

class WebSocketWire implements Wire {
  private readonly ws: WebSocket;
  private readonly copies = new Copies();
  private readonly dialer = new Dialer();
  private socket: Socket | undefined;
  private isClosed = false;
  certificate: Uint8Array | undefined;

  constructor(address: string, events: WireEvents, tls = false) {
    this.ws = new WebSocket(`${tls ? 'wss' : 'ws'}://${address}${PEER_PATH}`, {
      // The types of `ws` lack this form of the option, which it passes on to `http.request`.
      createConnection: connectWith(this.dialer, tls) as unknown as typeof createConnection,
      perMessageDeflate: false,
      autoPong: false,
      maxPayload: FRAME_BYTES_MAX,
      handshakeTimeout: LIMITS.peerSilenceMs,
      skipUTF8Validation: true,
    });
    let fault = '';
    const end = (reason: string): void => {
      if (this.isClosed) return;
      this.isClosed = true;
      events.closed(reason);
    };
    this.ws.on('upgrade', ({ socket }) => {
      this.socket = socket;
      const shown = tls ? (socket as TLSSocket).getPeerX509Certificate() : undefined;
      this.certificate = shown && createHash('sha256').update(shown.raw).digest();
    });
    this.ws.on('open', () => {
      freeReadBuffers(this.ws, this.socket!);
      if (!this.isClosed) events.opened();
    });
    this.ws.on('ping', (payload) => this.ws.pong(Buffer.from(payload)));
    this.ws.on('message', (data, isBinary) => {
      if (this.isClosed) return;
      if (isBinary) return events.message(data as Buffer<ArrayBuffer>);
      end('it sent a text message');
      this.ws.terminate();
    });
    this.ws.on(
      'error',
      (error) => (fault = error.message || (error as NodeJS.ErrnoException).code || 'error'),
    );
    this.ws.on('close', (code, reason) => {
      this.dialer.stop();
      const text = reason.toString();
      end(text !== '' ? text : fault !== '' ? fault : `closed with ${code}`);
    });
  }

  get unsent(): number {
    return this.ws.bufferedAmount;
  }

  send(frame: Uint8Array): void {
    if (this.isClosed || this.ws.readyState !== WebSocket.OPEN) return;
    const copy = this.copies.take(frame);
    // `ws.send` would write the header and the payload as two buffers, and allocate several objects.
    this.socket!.write(copy.bytes, copy.written);
  }

  close(): void {
    this.isClosed = true;
    this.dialer.stop();
    this.ws.terminate();
  }
}

function connectWith(dialer: Dialer, tls: boolean) {
  return ({ host, port }: { host: string; port: string | number }, done: Dialed): void =>
    dialer.dial(host, Number(port), (error, socket) => {
      if (socket === undefined || !tls) return done(error, socket);
      // The handshake of the link proves that the certificate belongs to the peer (handshake.ts).
      const secure = connectTls({ socket, servername: isIP(host) ? '' : host, rejectUnauthorized: false });
      const timer = setTimeout(
        () => secure.destroy(new Error('the TLS handshake timed out')),
        LIMITS.peerSilenceMs,
      );
      // A request rejects a socket that has unread bytes, so it must not get this one before the handshake is over.
      secure.once('error', done).once('close', () => clearTimeout(timer));
      secure.once('secureConnect', () => {
        clearTimeout(timer);
        done(null, secure.off('error', done));
      });
    });
}

const CHUNK_BYTES = 512 * 1024;

interface Chunk {
  readonly bytes: Buffer;
  used: number;
  /** Frames in the chunk that have not been written to the network yet. */
  waiting: number;
  readonly written: () => void;
}

/** Reuses memory for the copies of frames: a new buffer for each would keep the garbage collector busy. */
class Copies {
  private current = newChunk();
  private spare: Chunk | undefined;

  /** Returns the frame as a WebSocket message. */
  take(frame: Uint8Array): { bytes: Uint8Array; written: () => void } {
    const headerBytes = maskedHeaderBytes(frame.length);
    const length = headerBytes + frame.length;
    if (this.current.waiting === 0) this.current.used = 0;
    if (this.current.used + length > CHUNK_BYTES) this.nextChunk(length);
    const { current } = this;
    const bytes = current.bytes.subarray(current.used, current.used + length);
    writeMaskedHeader(bytes, frame.length, BINARY);
    bytes.set(frame, headerBytes);
    current.used += length;
    current.waiting++;
    return { bytes, written: current.written };
  }

  /** Keeps the full chunk as the spare one, to use it again when all of it has been written. */
  private nextChunk(atLeast: number): void {
    const full = this.current;
    const { spare } = this;
    if (spare !== undefined && spare.waiting === 0 && atLeast <= spare.bytes.length) {
      spare.used = 0;
      this.current = spare;
    } else {
      this.current = newChunk(Math.max(atLeast, CHUNK_BYTES));
    }
    this.spare = full;
  }
}

function newChunk(bytes = CHUNK_BYTES): Chunk {
  const chunk: Chunk = {
    bytes: Buffer.allocUnsafeSlow(bytes),
    used: 0,
    waiting: 0,
    written: () => void chunk.waiting--,
  };
  return chunk;
}
