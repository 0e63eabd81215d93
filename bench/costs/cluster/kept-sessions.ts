/**
 * Thousands of sessions on one socket. Each gets a keep-alive every third of its TTL, and those are spread evenly
 * as if each had its own client. If the socket closes, the next server takes over.
 */
import { randomBytes } from 'node:crypto';
import { WebSocket } from 'ws';
import { writeRequest } from '../../../loadtest/frames/write-request.ts';
import { Kind, Op } from '../../../src/platform/op.ts';
import { OpResponse, readResponse } from '../../../src/protocol/binary/response.ts';
import { GrowingBytes } from '../../../src/protocol/bytes.ts';
import { until } from '../../../harness/patience.ts';
import { quantile } from '../../../loadtest/results/statistics.ts';

export const SESSION_TTL_MS = 30_000;
export const KEEP_ALIVE_MS = SESSION_TTL_MS / 3;
const RETRY_MS = 500;
const OPENS_PER_TICK = 500;
/** The sessions that acquire their locks at the same time. */
const FILLING = 100;

interface Session {
  readonly id: Buffer;
  state: 'new' | 'alive' | 'lost' | 'abandoned';
  /** 0 = no request is open. */
  sentAt: number;
  promisedUntil: number;
}

export class KeptSessions {
  private readonly urls: readonly string[];
  private readonly sessions: Session[];
  private readonly timer: NodeJS.Timeout;
  private readonly startedAt = performance.now();
  private socket!: WebSocket;
  private connections = 0;
  private keepAlives = 0;
  /** The sessions whose request must be sent, or sent again. */
  private due: number[];
  private latenciesMs: number[] = [];
  private isStopped = false;

  private constructor(wsUrls: readonly string[], count: number) {
    this.urls = wsUrls;
    this.sessions = Array.from({ length: count }, () => ({
      id: randomBytes(16),
      state: 'new',
      sentAt: 0,
      promisedUntil: Infinity,
    }));
    this.due = [...this.sessions.keys()];
    this.connect();
    this.timer = setInterval(() => this.tick(), 1);
  }

  /** @param wsUrls each has any API key as its password */
  static async open(wsUrls: readonly string[], count: number): Promise<KeptSessions> {
    const kept = new KeptSessions(wsUrls, count);
    await until(() => kept.sessions.every(({ state }) => state !== 'new'), {
      timeout: 60_000,
      interval: 100,
    });
    return kept;
  }

  /** The id of the session that gets this lock, out of `locks`. */
  idOf(lock: number, locks: number): Uint8Array {
    const { length } = this.sessions;
    const filling = Math.min(FILLING, length);
    const group = Math.floor(lock / (filling * Math.ceil(locks / length)));
    return this.sessions[(group * filling + (lock % filling)) % length].id;
  }

  /** Stops the keep-alives of these many sessions after a last one, which they all get at once. */
  abandon(count: number): void {
    this.send([...this.sessions.keys()].slice(0, count));
    for (const session of this.sessions.slice(0, count)) session.state = 'abandoned';
  }

  /** The sessions that have ended or missed a deadline so far. */
  get lostSessions(): number {
    const now = performance.now();
    const isLost = ({ state, promisedUntil }: Session): boolean =>
      state === 'lost' || (state === 'alive' && promisedUntil < now);
    return this.sessions.filter(isLost).length;
  }

  /** The keep-alives since the last call, and the lost sessions. */
  take(): { keepAliveP95Ms: number; lostSessions: number } {
    const { latenciesMs, lostSessions } = this;
    this.latenciesMs = [];
    return { keepAliveP95Ms: quantile(latenciesMs, 0.95), lostSessions };
  }

  async stop(): Promise<void> {
    this.isStopped = true;
    clearInterval(this.timer);
    this.socket.terminate();
  }

  private connect(): void {
    const url = this.urls[this.connections++ % this.urls.length];
    const headers = { authorization: `Bearer ${new URL(url).password}` };
    this.socket = new WebSocket(url, 'holdfast.v1.bin', { headers });
    this.socket.on('message', (bytes: Buffer) => this.read(bytes));
    // The close that follows handles it.
    this.socket.on('error', () => undefined);
    this.socket.on('close', () => {
      for (const [i, { sentAt }] of this.sessions.entries()) if (sentAt !== 0) this.retry(i);
      if (!this.isStopped) this.connect();
    });
  }

  private tick(): void {
    if (this.socket.readyState !== WebSocket.OPEN) return;
    const { length } = this.sessions;
    const numbers = this.due.splice(0, OPENS_PER_TICK);
    const wanted = Math.floor(((performance.now() - this.startedAt) * length) / KEEP_ALIVE_MS);
    for (; this.keepAlives < wanted; this.keepAlives++)
      if (this.sessions[this.keepAlives % length].state === 'alive') numbers.push(this.keepAlives % length);
    this.send(numbers);
  }

  private send(numbers: readonly number[]): void {
    const frame = new GrowingBytes();
    const op = new Op();
    for (const i of numbers) {
      const session = this.sessions[i];
      if (session.sentAt !== 0 || session.state === 'lost' || session.state === 'abandoned') continue;
      session.sentAt = performance.now();
      const kind = session.state === 'new' ? Kind.sessionOpen : Kind.sessionRenew;
      // `writeRequest` takes the id from a key, after its first byte.
      const key = { bytes: session.id, keyAt: -1, keyLength: 1 + session.id.length };
      writeRequest(frame, Object.assign(op, key, { kind, id: i, ttlMs: SESSION_TTL_MS }));
    }
    if (frame.length > 0) this.socket.send(frame.bytes.subarray(0, frame.length));
  }

  private read(bytes: Buffer): void {
    const { length } = bytes;
    const frame = { bytes, length, view: new DataView(bytes.buffer, bytes.byteOffset, length) };
    const response = new OpResponse();
    const now = performance.now();
    for (let at = 0; at < length;) {
      at = readResponse(frame, at, response);
      const session = this.sessions.at(response.id);
      if (session === undefined || session.state === 'abandoned') continue;
      if (response.status >= 500) this.retry(response.id);
      else if (response.status >= 300 || session.promisedUntil < now) session.state = 'lost';
      else {
        if (session.state === 'alive') this.latenciesMs.push(now - session.sentAt);
        session.state = 'alive';
        session.promisedUntil = session.sentAt + response.waitedMs + response.expiresInMs;
      }
      session.sentAt = 0;
    }
  }

  private retry(i: number): void {
    this.sessions[i].sentAt = 0;
    setTimeout(() => this.due.push(i), RETRY_MS).unref();
  }
}
