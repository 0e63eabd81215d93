/** A WebSocket proxy that reads a client's requests in either protocol, and can delay a frame or fail calls. */
import { once } from 'node:events';
import { createServer, type IncomingMessage } from 'node:http';
import type { AddressInfo } from 'node:net';
import type { Duplex } from 'node:stream';
import { WebSocket, WebSocketServer } from 'ws';
import { moveEvent } from '../../src/api/transports/sockets/move-event.ts';
import { CODES, type ErrorCode } from '../../src/platform/errors.ts';

export interface TappedRequest {
  readonly id: number;
  readonly op: string | undefined;
  /** In the binary protocol, only an acquire has these two. */
  readonly name?: string;
  readonly owner?: string;
  readonly ttlMs?: number;
  readonly sentOnce?: boolean;
  readonly early?: boolean;
  readonly standby?: boolean;
  /** Only in the binary protocol. */
  readonly bytes?: Buffer;
}

interface Process {
  readonly load: number;
  readonly region: string;
}

const BINARY_OPS: Record<number, string> = {
  1: 'acquire',
  2: 'renew',
  3: 'release',
  4: 'get',
  5: 'verify',
  7: 'ping',
  12: 'session.keepalive',
  13: 'session.end',
};
const OPTIONAL = 2;
const EXTENSION = 128;
const SENT_ONCE = 16;
const STANDBY = 64;
const EARLY = 128;
const INTERIM_STATUS = 108;

export class Tap {
  readonly requests: TappedRequest[] = [];
  readonly frames: TappedRequest[][] = [];
  /** The responses and events that the server has sent. */
  messages = 0;
  /** Makes new connections select no protocol after v1.0. */
  isOldServer = false;
  /** The server gets this JSON op under a name that it doesn't know. */
  unknownOp: string | undefined;
  /** Acts as a process that responds to pings, but holds renewals or rejects them. */
  renewalFault: 'holds' | 'moving' | undefined;
  /** The next so many frames with anything but pings never get a response. */
  callsToHold = 0;
  /** Rejects everything except pings with `rejection`. `overloaded` also spares renewals and releases. */
  rejectsCalls = false;
  rejection: ErrorCode = 'moving';
  /** While calls are rejected, those with this op get no response instead. */
  heldOp: string | undefined;
  /** What new connections learn about their process. While it is set, the server also sees connections close. */
  process: Process | undefined;
  /** Each side sees the other one close. */
  passesCloses = false;
  dropsResponses = false;
  /** Acts as if the slot owner failed before each release's commit: an early one gets only its interim response. */
  losesReleases = false;
  isDown = false;
  handshakes = 0;
  openLinks = 0;
  /** The connections that have carried more than pings. */
  readonly used: WebSocket[] = [];
  private readonly server = createServer();
  private readonly sockets: WebSocket[] = [];
  private readonly lostReleases: (() => void)[] = [];
  private readonly broken = new Set<WebSocket>();
  private gate: { matches(request: TappedRequest): boolean; deliveries: (() => void)[] } | undefined;
  private trap: { matches(request: TappedRequest): boolean; caught(deliver: () => void): void } | undefined;
  private grantTrap: ((deliver: () => void) => void) | undefined;

  static async start(toPort: number, prefix = ''): Promise<Tap> {
    const tap = new Tap();
    const to = `ws://127.0.0.1:${toPort}${prefix}/v1/ws`;
    tap.server.on('upgrade', (request, socket, head) => tap.connect(to, request, socket, head));
    await once(tap.server.listen(0, '127.0.0.1'), 'listening');
    return tap;
  }

  static askToMove(link: WebSocket, below: number): void {
    const binary = link.protocol.endsWith('bin');
    link.send(moveEvent(below, binary), { binary });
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

  /** Keeps back the matching acquires, and passes on everything else. The result delivers them in order. */
  delayAcquires(matches: (request: TappedRequest) => boolean = () => true): () => void {
    return this.delay((request) => request.op === 'acquire' && matches(request));
  }

  /** Like `delayAcquires`, for any request. */
  delay(matches: (request: TappedRequest) => boolean): () => void {
    const deliveries: (() => void)[] = [];
    this.gate = { matches, deliveries };
    return () => {
      this.gate = undefined;
      for (const deliver of deliveries) deliver();
    };
  }

  /** Keeps back the next frame that begins with a grant. Resolves with a function that delivers it. */
  delayGrant(): Promise<() => void> {
    return new Promise((caught) => (this.grantTrap = caught));
  }

  /** Ends `losesReleases`, and responds to the lost ones as a server does after the failure of their slot owner. */
  failLostReleases(): void {
    this.losesReleases = false;
    for (const fail of this.lostReleases.splice(0)) fail();
  }

  /** The different names or owners of the acquires so far. */
  acquired(field: 'name' | 'owner'): Set<string | undefined> {
    return new Set(this.requests.filter(({ op }) => op === 'acquire').map((request) => request[field]));
  }

  /** Breaks the client's side of the connections that it has used. The server notices nothing. */
  breakLinks(): void {
    for (const link of this.used) {
      this.broken.add(link);
      link.terminate();
    }
  }

  /** Ends all connections, and accepts no more. */
  goDown(): void {
    this.isDown = true;
    for (const socket of this.sockets) socket.terminate();
  }

  stop(): void {
    this.server.close();
    this.goDown();
  }

  private connect(to: string, request: IncomingMessage, socket: Duplex, head: Buffer): void {
    this.handshakes++;
    if (this.isDown) return void socket.destroy();
    const offered = request.headers['sec-websocket-protocol']!.split(/,\s*/);
    const known = offered.filter((name) => !this.isOldServer || !/v1\.\d/.test(name));
    const { authorization } = request.headers;
    const far = new WebSocket(to, known, { headers: authorization ? { authorization } : {} });
    this.sockets.push(far);
    socket.on('error', () => undefined);
    far.on('error', () => socket.destroy());
    far.on('open', () => {
      const acceptor = new WebSocketServer({ noServer: true, handleProtocols: () => far.protocol });
      acceptor.handleUpgrade(request, socket, head, (near) => this.join(near, far));
    });
  }

  private lose({ id, early }: TappedRequest, near: WebSocket, binary: boolean): void {
    if (early)
      near.send(binary ? binaryResponse(id, INTERIM_STATUS, 0) : JSON.stringify({ event: 'released', id }));
    this.lostReleases.push(() => near.send(rejectionOf('outcome_unknown', id, binary), { binary }));
  }

  private join(near: WebSocket, far: WebSocket): void {
    this.sockets.push(near);
    this.openLinks++;
    let unreported = this.process;
    far.on('close', () => this.passesCloses && near.terminate());
    far.on('message', (frame: Buffer, binary) => {
      if (this.dropsResponses) return;
      this.messages += countMessages(frame, binary);
      if (this.grantTrap && beginsWithGrant(frame, binary)) {
        this.grantTrap(() => near.send(frame, { binary }));
        this.grantTrap = undefined;
        return;
      }
      near.send(
        unreported && /v1\.[3-9]/.test(far.protocol) ? greetingOf(unreported, frame, binary) : frame,
        {
          binary,
        },
      );
      unreported = undefined;
    });
    near.on('error', () => undefined);
    near.on('close', () => {
      this.openLinks--;
      if (this.renewalFault || this.process) far.terminate();
      else if (this.passesCloses && !this.broken.has(near)) far.close();
    });
    near.on('message', (frame: Buffer, binary) => {
      const requests: TappedRequest[] = binary ? decode(frame) : [JSON.parse(String(frame))].flat();
      const deliver = (): void => far.send(frame, { binary });
      const pass = (one: TappedRequest): void => far.send(one.bytes ?? JSON.stringify(one), { binary });
      this.requests.push(...requests);
      this.frames.push(requests);
      if (!this.used.includes(near) && requests.some(({ op }) => op !== 'ping')) this.used.push(near);
      if (this.callsToHold > 0 && requests.some(({ op }) => op !== 'ping')) {
        this.callsToHold--;
        return;
      }
      if (this.losesReleases)
        return requests.forEach((one) => (one.op === 'release' ? this.lose(one, near, binary) : pass(one)));
      if (this.unknownOp !== undefined)
        return requests.forEach((one) => pass(one.op === this.unknownOp ? { ...one, op: 'unknown' } : one));
      const admitted: unknown[] = this.rejection === 'overloaded' ? ['ping', 'renew', 'release'] : ['ping'];
      const failed = requests.filter(({ op }) =>
        this.rejectsCalls ? !admitted.includes(op) : op === 'renew' && this.renewalFault,
      );
      if (this.rejectsCalls || this.renewalFault === 'moving')
        for (const { id, op } of failed)
          if (!op || op !== this.heldOp) near.send(rejectionOf(this.rejection, id, binary), { binary });
      if (failed.length > 0) {
        const others = this.rejection === 'overloaded' ? requests.filter((one) => !failed.includes(one)) : [];
        return others.forEach(pass);
      }
      const { gate } = this;
      if (gate)
        return requests.forEach((one) =>
          gate.matches(one) ? gate.deliveries.push(() => pass(one)) : pass(one),
        );
      if (!this.trap || !requests.some(this.trap.matches)) return deliver();
      this.trap.caught(deliver);
      this.trap = undefined;
      near.terminate();
    });
  }
}

/** Replaces the load and the region in the response to a ping. */
function greetingOf({ load, region }: Process, pong: Buffer, isBinary: boolean): Buffer {
  if (!isBinary)
    return Buffer.from(String(pong).replace(/"load":\d+/, `"load":${load},"region":"${region}"`));
  const queueAt = 13 + pong[12];
  const detailBytes = pong.readUInt32LE(queueAt + 8);
  const detailEnd = queueAt + 12 + detailBytes;
  const frame = Buffer.concat([
    pong.subarray(0, detailEnd),
    Buffer.from(` ${region}`),
    pong.subarray(detailEnd),
  ]);
  frame.writeUInt32LE(frame.length, 0);
  frame.writeUInt32LE(load, queueAt);
  frame.writeUInt32LE(detailBytes + 1 + region.length, queueAt + 8);
  return frame;
}

function beginsWithGrant(frame: Buffer, isBinary: boolean): boolean {
  return (isBinary ? frame.readUInt16LE(8) : [JSON.parse(String(frame))].flat()[0].status) === 201;
}

function rejectionOf(code: ErrorCode, id: number, isBinary: boolean): Buffer {
  const { status, wire } = CODES[code];
  if (!isBinary) return Buffer.from(JSON.stringify({ id, status, code, retryable: true }));
  return binaryResponse(id, status, wire);
}

function binaryResponse(id: number, status: number, code: number): Buffer {
  const frame = Buffer.alloc(12);
  frame.writeUInt32LE(frame.length, 0);
  frame.writeUInt32LE(id, 4);
  frame.writeUInt16LE(status, 8);
  frame[10] = code;
  return frame;
}

function decode(frame: Buffer): TappedRequest[] {
  const requests: TappedRequest[] = [];
  for (let at = 0; at < frame.length; at += frame.readUInt16LE(at)) {
    const op = BINARY_OPS[frame[at + 2]];
    const ttlMs = op === 'renew' ? frame.readUInt32LE(at + 8) : 0;
    const bytes = frame.subarray(at, at + frame.readUInt16LE(at));
    requests.push({
      bytes,
      id: frame.readUInt32LE(at + 4),
      op,
      ttlMs,
      ...(op === 'acquire' && { ...labelsOf(bytes), standby: (frame[at + 3] & STANDBY) !== 0 }),
      early: op === 'release' && (frame[at + 3] & EARLY) !== 0,
      sentOnce: (frame[at + 3] & SENT_ONCE) !== 0,
    });
  }
  return requests;
}

function labelsOf(acquire: Buffer): { name: string; owner: string } {
  const optionalBytes = acquire[19] & EXTENSION ? 18 : 13;
  const nameAt = 19 + (acquire[3] & OPTIONAL ? optionalBytes : 0);
  const tokenAt = nameAt + acquire.readUInt16LE(12);
  const ownerAt = tokenAt + acquire[14];
  return {
    name: acquire.toString('utf8', nameAt, tokenAt),
    owner: acquire.toString('utf8', ownerAt, ownerAt + acquire.readUInt16LE(15)),
  };
}

function countMessages(frame: Buffer, isBinary: boolean): number {
  if (!isBinary) return [JSON.parse(String(frame))].flat().length;
  let count = 0;
  for (let at = 0; at < frame.length; at += frame.readUInt32LE(at)) count++;
  return count;
}
