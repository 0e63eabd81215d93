/**
 * A client for Holdfast's HTTP API, with one request at a time on each keep-alive connection. It uses raw
 * sockets, so that the benchmark measures the server and not an HTTP library.
 */
import { randomUUID } from 'node:crypto';
import { connect as connectTo, type Socket } from 'node:net';
import type { LockClient, Shape } from '../../alternative.ts';

const TTL_MS = 30_000;
/** The minimum number of connections, which matters in the open model. */
const CONNECTIONS_MIN = 8;
/** Shared by all connections. A stream would allocate a buffer for each response. */
const READ_BUFFER = Buffer.alloc(64 * 1024);

interface Target {
  readonly url: string;
  readonly status?: string;
}

interface Waiting {
  readonly request: string;
  readonly expected: string;
  resolve(): void;
  reject(error: Error): void;
}

class HttpConnection {
  private readonly socket: Socket;
  private readonly onIdle: (connection: HttpConnection) => void;
  private waiting: Waiting | undefined;
  private text = '';

  constructor(url: URL, onIdle: (connection: HttpConnection) => void) {
    this.onIdle = onIdle;
    const callback = (length: number): boolean => {
      this.data(READ_BUFFER.toString('latin1', 0, length));
      return true;
    };
    const onread = { buffer: READ_BUFFER, callback };
    this.socket = connectTo({ host: url.hostname, port: Number(url.port), noDelay: true, onread });
    this.socket.on('error', (error) => this.waiting?.reject(error));
    this.socket.on('close', () => this.waiting?.reject(new Error('the server closed the connection')));
  }

  send(waiting: Waiting): void {
    this.waiting = waiting;
    this.socket.write(waiting.request, 'latin1');
  }

  close(): void {
    this.waiting = undefined;
    this.socket.destroy();
  }

  private data(text: string): void {
    this.text += text;
    const headEnd = this.text.indexOf('\r\n\r\n');
    if (headEnd < 0) return;
    const length = /\r\ncontent-length: *(\d+)/i.exec(this.text.slice(0, headEnd + 2))?.[1] ?? '0';
    if (this.text.length < headEnd + 4 + Number(length)) return;
    const { expected, resolve, reject } = this.waiting!;
    const response = this.text;
    this.text = '';
    this.waiting = undefined;
    this.onIdle(this);
    if (response.startsWith(expected, 'HTTP/1.1 '.length)) resolve();
    else reject(new Error(response.split('\r\n', 1)[0]));
  }
}

class HttpClient implements LockClient {
  private readonly shape: Shape;
  private readonly host: string;
  private readonly connections: HttpConnection[] = [];
  private readonly idle: HttpConnection[];
  private readonly queue: Waiting[] = [];
  private readonly tokens: string[] = [];

  /** If set, the status that every response must have, instead of the lock API's statuses. */
  private readonly status: string | undefined;

  constructor({ url, status }: Target, shape: Shape) {
    this.status = status;
    const parsed = new URL(url);
    this.shape = shape;
    this.host = parsed.host;
    const count = Math.max(shape.concurrency, CONNECTIONS_MIN);
    for (let i = 0; i < count; i++)
      this.connections.push(new HttpConnection(parsed, (idle) => this.next(idle)));
    this.idle = [...this.connections];
  }

  acquire(block: number): Promise<void> {
    const token = (this.tokens[block] = randomUUID());
    const body = `{"ttlMs":${TTL_MS},"lockToken":"${token}"}`;
    const head = `Content-Type: application/json\r\nContent-Length: ${body.length}`;
    return this.request('POST', block, `${head}\r\n\r\n${body}`, '201');
  }

  release(block: number): Promise<void> {
    return this.request('DELETE', block, `Holdfast-Lock-Token: ${this.tokens[block]}\r\n\r\n`, '204');
  }

  async close(): Promise<void> {
    for (const connection of this.connections) connection.close();
  }

  private request(method: string, block: number, rest: string, expected: string): Promise<void> {
    const path = `/v1/locks/${this.shape.nameOf(block)}`;
    const request = `${method} ${path} HTTP/1.1\r\nHost: ${this.host}\r\n${rest}`;
    return new Promise((resolve, reject) => {
      const waiting = { request, expected: this.status ?? expected, resolve, reject };
      // The connections take turns, because the server closes one that stays idle.
      const connection = this.idle.shift();
      if (connection === undefined) this.queue.push(waiting);
      else connection.send(waiting);
    });
  }

  private next(idle: HttpConnection): void {
    const waiting = this.queue.shift();
    if (waiting === undefined) this.idle.push(idle);
    else idle.send(waiting);
  }
}

export async function connect(target: unknown, shape: Shape): Promise<LockClient> {
  return new HttpClient(target as Target, shape);
}
