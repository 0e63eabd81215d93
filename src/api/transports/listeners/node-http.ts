/** Requests and responses of `node:http`, with the methods that the front end calls. */
import type { IncomingMessage, ServerResponse } from 'node:http';
import { isIPv4 } from 'node:net';
import type { HttpRequest, HttpResponse } from './listener.ts';

const NO_BYTES = Buffer.alloc(0);
const ENDED = [true, true] as const;
const IPV6_GROUPS = 8;

export class NodeRequest implements HttpRequest {
  private readonly message: IncomingMessage;

  constructor(message: IncomingMessage) {
    this.message = message;
  }

  getCaseSensitiveMethod(): string {
    return this.message.method!;
  }

  getUrl(): string {
    return pathOf(this.message);
  }

  getQuery(): string {
    return this.message.url!.slice(this.getUrl().length + 1);
  }

  getHeader(name: string): string {
    return String(this.message.headers[name] ?? '');
  }

  forEach(visit: (name: string, value: string) => void): void {
    for (const name of Object.keys(this.message.headers)) visit(name, this.getHeader(name));
  }
}

export class NodeResponse implements HttpResponse {
  /** False once it has ended, was aborted, or has become a WebSocket. */
  isOpen = true;
  /** How many responses in a row were queued when its request arrived. */
  readonly queuedBefore: number;
  private readonly response: ServerResponse;
  private readonly remoteAddress: string;
  private aborted: (() => void) | undefined;
  private head = '200 OK';

  constructor(response: ServerResponse, remoteAddress: string, queuedBefore: number) {
    this.response = response;
    this.remoteAddress = remoteAddress;
    this.queuedBefore = queuedBefore;
  }

  /** Whether it waits for an earlier response of its connection to be sent. */
  get isQueued(): boolean {
    return this.response.socket === null && !this.response.writableFinished;
  }

  /** Whether the client has sent its whole request, and waits for the response. */
  get isAwaited(): boolean {
    return this.isOpen && this.response.req.complete;
  }

  /** Must be called when the connection has closed. */
  connectionClosed(): void {
    if (!this.isOpen) return;
    this.isOpen = false;
    this.aborted?.();
  }

  onAborted(aborted: () => void): void {
    this.aborted = aborted;
  }

  onData(receive: (chunk: Buffer<ArrayBuffer>, isLast: boolean) => void): void {
    const { req } = this.response;
    // With a known length, the last chunk is marked as such, and a body of one chunk needs no copy.
    let missing = Number(req.headers['content-length'] ?? 0) || Infinity;
    req.on('data', (chunk: Buffer<ArrayBuffer>) => receive(chunk, (missing -= chunk.length) === 0));
    if (missing === Infinity) req.on('end', () => receive(NO_BYTES, true));
  }

  getRemoteAddress(): ArrayBuffer {
    return addressBytes(this.remoteAddress);
  }

  getRemoteAddressAsText(): ArrayBuffer {
    return arrayBufferOf(Buffer.from(this.remoteAddress));
  }

  getRemotePort(): number {
    return this.response.req.socket.remotePort ?? 0;
  }

  cork(write: () => void): void {
    write();
  }

  writeStatus(head: Uint8Array): void {
    this.head = Buffer.from(head.buffer, head.byteOffset, head.length).toString('latin1');
  }

  end(body: Uint8Array, closeConnection: boolean): void {
    this.head += `\r\nContent-Length: ${body.length}${closeConnection ? '\r\nConnection: close' : ''}`;
    this.send(Buffer.from(body));
  }

  /** Node takes the whole body. Its listener closes a connection on which responses pile up. */
  tryEnd(body: Uint8Array): typeof ENDED {
    this.end(body, false);
    return ENDED;
  }

  getWriteOffset(): number {
    return 0;
  }

  onWritable(): void {}

  endWithoutBody(): void {
    this.send(undefined);
  }

  close(): void {
    this.response.req.socket.destroy();
    this.connectionClosed();
  }

  private send(body: Buffer | undefined): void {
    const [status, ...lines] = this.head.split('\r\n');
    const headers: string[] = [];
    for (const line of lines) {
      const colon = line.indexOf(': ');
      headers.push(line.slice(0, colon), line.slice(colon + 2));
    }
    this.isOpen = false;
    this.response.writeHead(Number.parseInt(status), headers).end(body);
  }
}

export function pathOf({ url = '' }: IncomingMessage): string {
  const query = url.indexOf('?');
  return query < 0 ? url : url.slice(0, query);
}

/** Copies only a buffer that shares its memory with others. */
export function arrayBufferOf({ buffer, byteOffset, byteLength }: Buffer): ArrayBuffer {
  const memory = buffer as ArrayBuffer;
  return byteLength === memory.byteLength ? memory : memory.slice(byteOffset, byteOffset + byteLength);
}

/** Converts the address of a socket to its 4 or 16 bytes. */
export function addressBytes(address: string): ArrayBuffer {
  if (isIPv4(address)) return Uint8Array.from(address.split('.'), Number).buffer;
  // URL rewrites an IPv4 suffix as two groups, and does not accept a zone such as %eth0.
  const normalized = new URL(`http://[${address.split('%')[0]}]`).hostname.slice(1, -1);
  const [first, last = []] = normalized.split('::').map((half) => (half === '' ? [] : half.split(':')));
  const groups = [...first, ...Array<string>(IPV6_GROUPS - first.length - last.length).fill(''), ...last];
  return arrayBufferOf(Buffer.from(groups.map((group) => group.padStart(4, '0')).join(''), 'hex'));
}
