/** A WebSocket proxy that reads a client's requests in either protocol, and can delay a frame or fail calls. */
import { once } from 'node:events';
import { createServer, type IncomingMessage } from 'node:http';
import type { AddressInfo } from 'node:net';
import type { Duplex } from 'node:stream';
import { WebSocket, WebSocketServer } from 'ws';
import { CODES } from '../../src/platform/errors.ts';

export interface TappedRequest {
  readonly id: number;
  readonly op: string | undefined;
  readonly ttlMs?: number;
  readonly sentOnce?: boolean;
}

const BINARY_OPS = [undefined, 'acquire', 'renew', 'release', 'get', 'verify', undefined, 'ping'];
const SENT_ONCE = 16;

export class Tap {
  readonly requests: TappedRequest[] = [];
  /** Makes new connections select the protocols that 0.3.0 knows. */
  isOldServer = false;
  /** Acts as a process that responds to pings, but holds renewals or rejects them. */
  renewalFault: 'holds' | 'moving' | undefined;
  /** The next so many frames with anything but pings never get a response. */
  callsToHold = 0;
  /** Rejects everything except pings with `moving`. */
  rejectsCalls = false;
  private readonly server = createServer();
  private readonly sockets: WebSocket[] = [];
  private trap: { matches(request: TappedRequest): boolean; caught(deliver: () => void): void } | undefined;

  static async start(toPort: number): Promise<Tap> {
    const tap = new Tap();
    tap.server.on('upgrade', (request, socket, head) => tap.connect(toPort, request, socket, head));
    await once(tap.server.listen(0, '127.0.0.1'), 'listening');
    return tap;
  }

  get url(): string {
    return `http://127.0.0.1:${(this.server.address() as AddressInfo).port}`;
  }

  /**
   * Withholds the next frame with such a request, and breaks the client's side of its connection.
   * Resolves with a function that delivers the frame.
   */
  withhold(matches: (request: TappedRequest) => boolean): Promise<() => void> {
    return new Promise((caught) => (this.trap = { matches, caught }));
  }

  stop(): void {
    this.server.close();
    for (const socket of this.sockets) socket.terminate();
  }

  private connect(toPort: number, request: IncomingMessage, socket: Duplex, head: Buffer): void {
    const offered = request.headers['sec-websocket-protocol']!.split(/,\s*/);
    const known = offered.filter((name) => !this.isOldServer || !/v1\.\d/.test(name));
    const far = new WebSocket(`ws://127.0.0.1:${toPort}/v1/ws`, known);
    this.sockets.push(far);
    socket.on('error', () => undefined);
    far.on('error', () => socket.destroy());
    far.on('open', () => {
      const acceptor = new WebSocketServer({ noServer: true, handleProtocols: () => far.protocol });
      acceptor.handleUpgrade(request, socket, head, (near) => this.join(near, far));
    });
  }

  private join(near: WebSocket, far: WebSocket): void {
    this.sockets.push(near);
    far.on('message', (frame, binary) => near.send(frame, { binary }));
    near.on('error', () => undefined);
    near.on('close', () => this.renewalFault && far.terminate());
    near.on('message', (frame: Buffer, binary) => {
      const requests: TappedRequest[] = binary ? decode(frame) : [JSON.parse(String(frame))].flat();
      const deliver = (): void => far.send(frame, { binary });
      this.requests.push(...requests);
      if (this.callsToHold > 0 && requests.some(({ op }) => op !== 'ping')) {
        this.callsToHold--;
        return;
      }
      const failed = requests.filter(({ op }) =>
        this.rejectsCalls ? op !== 'ping' : op === 'renew' && this.renewalFault,
      );
      if (this.rejectsCalls || this.renewalFault === 'moving')
        for (const { id } of failed) near.send(movingOf(id, binary), { binary });
      if (failed.length > 0) return;
      if (!this.trap || !requests.some(this.trap.matches)) return deliver();
      this.trap.caught(deliver);
      this.trap = undefined;
      near.terminate();
    });
  }
}

function movingOf(id: number, isBinary: boolean): Buffer {
  const { status, wire } = CODES.moving;
  if (!isBinary) return Buffer.from(JSON.stringify({ id, status, code: 'moving', retryable: true }));
  const frame = Buffer.alloc(12);
  frame.writeUInt32LE(frame.length, 0);
  frame.writeUInt32LE(id, 4);
  frame.writeUInt16LE(status, 8);
  frame[10] = wire;
  return frame;
}

function decode(frame: Buffer): TappedRequest[] {
  const requests: TappedRequest[] = [];
  for (let at = 0; at < frame.length; at += frame.readUInt16LE(at)) {
    const op = BINARY_OPS[frame[at + 2]];
    const ttlMs = op === 'renew' ? frame.readUInt32LE(at + 8) : 0;
    requests.push({ id: frame.readUInt32LE(at + 4), op, ttlMs, sentOnce: (frame[at + 3] & SENT_ONCE) !== 0 });
  }
  return requests;
}
