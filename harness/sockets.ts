/** Simple WebSocket clients for both protocols, for tests. */
import { WebSocket } from 'ws';
import { Kind, Op } from '../src/platform/op.ts';
import { Event, OpResponse, readResponse, Section } from '../src/protocol/binary/response.ts';
import { GrowingBytes } from '../src/protocol/bytes.ts';
import { writeRequest } from '../loadtest/frames/write-request.ts';

const RESPONSE_MS = 20_000;
/** Time limit for connecting: the kernel accepts connections even for a frozen process. */
const HANDSHAKE_MS = 3_000;

export interface Closed {
  readonly code: number;
}

function open(url: string, protocols: string[], headers: Record<string, string>): Promise<WebSocket> {
  const socket = new WebSocket(url, protocols, { headers, handshakeTimeout: HANDSHAKE_MS });
  return new Promise((resolve, reject) => {
    socket.once('open', () => resolve(socket));
    socket.once('error', reject);
    socket.once('unexpected-response', (_, response) =>
      reject(new Error(`refused with ${response.statusCode}`)),
    );
  });
}

/** Resolves like `responses`, or rejects if they take too long. */
async function inTime<T>(responses: Promise<T>, what: string, responseMs = RESPONSE_MS): Promise<T> {
  let timer: NodeJS.Timeout | undefined;
  const late = new Promise<never>((_, reject) => {
    timer = setTimeout(() => reject(new Error(`${what}: no response within ${responseMs} ms`)), responseMs);
  });
  try {
    return await Promise.race([responses, late]);
  } finally {
    clearTimeout(timer);
  }
}

export class JsonSocket {
  readonly socket: WebSocket;
  readonly closed: Promise<Closed>;
  /** All received messages that are not a response to a pending request, including events. */
  readonly others: any[] = [];
  private readonly waiting = new Map<number, (response: any) => void>();
  private readonly listeners = new Set<() => void>();
  private next = 1;

  private constructor(socket: WebSocket) {
    this.socket = socket;
    this.closed = new Promise((resolve) => socket.once('close', (code) => resolve({ code })));
    socket.on('error', () => {});
    socket.on('message', (data) => this.received(JSON.parse(String(data))));
  }

  static async open(url: string, options: { protocols?: string[]; headers?: Record<string, string> } = {}) {
    return new JsonSocket(await open(url, options.protocols ?? ['holdfast.v1.json'], options.headers ?? {}));
  }

  ask(request: object): Promise<any> {
    return this.askAll([request], false).then(([response]) => response);
  }

  /** Sends all requests in one frame, as an array by default. */
  askAll(requests: readonly object[], asArray = true): Promise<any[]> {
    const numbered = requests.map((request) => ({ id: this.next++, ...request }));
    const responses = numbered.map(({ id }) => new Promise<any>((resolve) => this.waiting.set(id, resolve)));
    this.socket.send(JSON.stringify(asArray ? numbered : numbered[0]));
    return inTime(Promise.all(responses), JSON.stringify(numbered[0]));
  }

  /** Sends one request. Returns its id and a promise of its response. */
  begin(request: object, responseMs?: number): { readonly id: number; readonly response: Promise<any> } {
    const id = this.next++;
    const response = new Promise<any>((resolve) => this.waiting.set(id, resolve));
    this.socket.send(JSON.stringify({ id, ...request }));
    const timed = inTime(response, JSON.stringify(request), responseMs);
    // Prevents an unhandled rejection when a test closes the socket on purpose.
    timed.catch(() => undefined);
    return { id, response: timed };
  }

  /** Sends a frame that may get no response. */
  send(request: object): void {
    this.socket.send(JSON.stringify(request));
  }

  /** Returns the first event with these fields, received before or later, and removes it from `others`. */
  event(members: Readonly<Record<string, unknown>>): Promise<any> {
    const find = (): any => {
      const at = this.others.findIndex((other) =>
        Object.entries(members).every(([name, value]) => other[name] === value),
      );
      return at < 0 ? undefined : this.others.splice(at, 1)[0];
    };
    const found = new Promise<any>((resolve) => {
      const look = (): void => {
        const event = find();
        if (event === undefined) return;
        this.listeners.delete(look);
        resolve(event);
      };
      this.listeners.add(look);
      look();
    });
    return inTime(found, `event ${JSON.stringify(members)}`);
  }

  close(): void {
    this.socket.close();
  }

  /** Closes the TCP connection without a WebSocket close frame. */
  terminate(): void {
    this.socket.terminate();
  }

  private received(message: any): void {
    for (const response of Array.isArray(message) ? message : [message]) {
      const waiting = response.event === undefined ? this.waiting.get(response.id) : undefined;
      if (waiting === undefined) {
        this.others.push(response);
        continue;
      }
      this.waiting.delete(response.id);
      waiting(response);
    }
    for (const look of this.listeners) look();
  }
}

export interface BinaryRequest {
  readonly op: keyof typeof Kind | 'ping';
  readonly name?: string;
  readonly token?: Uint8Array;
  readonly ttlMs?: number;
  readonly owner?: string;
  readonly fencingToken?: number;
  readonly flags?: number;
  /** Marks a release as early, which needs the protocol v1.1 or later. It is called at the event `released`. */
  readonly onReleased?: () => void;
}

/** The fields of a response that tests use. */
export interface BinaryResponse {
  readonly status: number;
  readonly code: number;
  readonly fencingToken: number;
  readonly ttlMs: number;
  readonly waitedMs: number;
  readonly expiresInMs: number;
  readonly current: boolean;
  readonly held: boolean;
  readonly token: Uint8Array | undefined;
  readonly owner: string;
  readonly detail: string;
}

const PING = 7;

/** The connection ended before the response arrived, so the outcome is unknown. */
export class CutError extends Error {
  /** The close code: 1012 means that the server is stopping, 1006 that the connection broke. */
  readonly closeCode: number;

  constructor(closeCode: number) {
    super(`the connection ended with ${closeCode}`);
    this.closeCode = closeCode;
  }
}

interface Waiting {
  resolve(response: BinaryResponse): void;
  reject(error: Error): void;
  readonly onReleased: (() => void) | undefined;
}

export class BinarySocket {
  readonly socket: WebSocket;
  readonly closed: Promise<Closed>;
  private readonly waiting = new Map<number, Waiting>();
  private next = 1;

  private constructor(socket: WebSocket) {
    this.socket = socket;
    this.closed = new Promise((resolve) => socket.once('close', (code) => resolve({ code })));
    socket.on('error', () => {});
    socket.once('close', (code) => {
      for (const { reject } of this.waiting.values()) reject(new CutError(code));
      this.waiting.clear();
    });
    socket.on('message', (data: Buffer) => this.received(data));
  }

  static async open(
    url: string,
    headers: Record<string, string> = {},
    protocol = 'holdfast.v1.bin',
  ): Promise<BinarySocket> {
    return new BinarySocket(await open(url, [protocol], headers));
  }

  async ask(request: BinaryRequest): Promise<BinaryResponse> {
    return (await this.askAll([request]))[0];
  }

  /** The number of open requests. */
  get open(): number {
    return this.waiting.size;
  }

  /** Closes the TCP connection without a WebSocket close frame. */
  terminate(): void {
    this.socket.terminate();
  }

  /** Sends all requests in one frame. Rejects with a CutError if the connection ends first. */
  askAll(requests: readonly BinaryRequest[]): Promise<BinaryResponse[]> {
    const frame = new GrowingBytes();
    const responses = requests.map((request) => {
      const id = this.next++;
      writeRequest(frame, opOf(request, id));
      const { onReleased } = request;
      return new Promise<BinaryResponse>((resolve, reject) =>
        this.waiting.set(id, { resolve, reject, onReleased }),
      );
    });
    const all = Promise.all(responses);
    this.socket.send(frame.bytes.slice(0, frame.length));
    return inTime(all, requests[0].op);
  }

  close(): void {
    this.socket.close();
  }

  private received(data: Buffer): void {
    const view = new DataView(data.buffer, data.byteOffset, data.length);
    const response = new OpResponse();
    for (let at = 0; at < data.length;) {
      at = readResponse({ bytes: data, view, length: data.length }, at, response);
      const waiting = this.waiting.get(response.id);
      // Without the mark, that event is a wrong response, which the test must see.
      if (response.status === Event.released && waiting?.onReleased) {
        waiting.onReleased();
        continue;
      }
      waiting?.resolve(taken(response));
      this.waiting.delete(response.id);
    }
  }
}

function opOf(request: BinaryRequest, id: number): Op {
  const name = Buffer.from(request.name ?? '');
  const token = request.token ?? new Uint8Array(0);
  const owner = Buffer.from(request.owner ?? '');
  const op = new Op();
  op.kind = request.op === 'ping' ? PING : Kind[request.op];
  op.id = id;
  op.flags = request.flags ?? 0;
  op.ttlMs = request.ttlMs ?? 0;
  op.argument = request.fencingToken ?? 0;
  if (request.onReleased) op.isEarly = true;
  op.bytes = Buffer.concat([name, token, owner]);
  op.keyLength = name.length;
  op.tokenAt = name.length;
  op.tokenLength = token.length;
  op.ownerAt = name.length + token.length;
  op.ownerLength = owner.length;
  return op;
}

function taken(response: OpResponse): BinaryResponse {
  const has = (section: number): boolean => (response.sections & section) !== 0;
  const text = (bytes: Uint8Array, at: number, length: number) =>
    Buffer.from(bytes.subarray(at, at + length)).toString();
  const hasOwner = has(Section.labels | Section.holder | Section.state);
  return {
    status: response.status,
    code: response.code,
    fencingToken: response.fencingToken,
    ttlMs: response.ttlMs,
    waitedMs: response.waitedMs,
    expiresInMs: response.expiresInMs,
    current: has(Section.verdict) && response.current,
    held: has(Section.state) && response.holderCount > 0,
    token: has(Section.token)
      ? response.tokenBytes.slice(response.tokenAt, response.tokenAt + response.tokenLength)
      : undefined,
    owner: hasOwner ? text(response.ownerBytes, response.ownerAt, response.ownerLength) : '',
    detail: has(Section.detail) ? text(response.detailBytes, response.detailAt, response.detailLength) : '',
  };
}
