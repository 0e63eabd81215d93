/**
 * Sends calls over HTTP/1.1 keep-alive connections, each with up to `pipelining` requests in flight. Acquires
 * supply their own lock token, so every request is idempotent and can be pipelined.
 *
 * undici's dispatch costs 20 µs of CPU time per request; the agent of node:http costs 43 µs.
 */
import { Client, type Dispatcher } from 'undici';
import { tokenText, type Call, type OnResponse, type Transport } from './call.ts';
import { acquireFields, recordResponse } from './json.ts';

/** The response timeout, longer than the longest allowed wait. */
const RESPONSE_MS = 320_000;

interface Request {
  readonly method: 'GET' | 'PUT' | 'POST' | 'DELETE';
  readonly path: string;
  readonly body?: string;
  readonly token?: string;
}

export class HttpTransport implements Transport {
  private readonly clients: Client[];
  private readonly onResponse: OnResponse;
  private readonly authorization: string | undefined;

  constructor(url: string, sockets: number, pipelining: number, onResponse: OnResponse) {
    const { protocol, host, password } = new URL(url);
    const origin = `${protocol.replace('ws', 'http')}//${host}`;
    this.authorization = password === '' ? undefined : `Bearer ${decodeURIComponent(password)}`;
    this.onResponse = onResponse;
    const times = { headersTimeout: RESPONSE_MS, bodyTimeout: RESPONSE_MS, keepAliveTimeout: RESPONSE_MS };
    this.clients = Array.from({ length: sockets }, () => new Client(origin, { pipelining, ...times }));
  }

  /** Checks that the server is reachable. The other connections open on first use. */
  async open(): Promise<void> {
    const { body } = await this.clients[0].request({ method: 'GET', path: '/readyz' });
    await body.dump();
  }

  send(call: Call): void {
    const { method, path, body, token } = requestOf(call);
    const headers: string[] = [];
    if (body !== undefined) headers.push('content-type', 'application/json');
    if (token !== undefined) headers.push('holdfast-lock-token', token);
    if (this.authorization !== undefined) headers.push('authorization', this.authorization);
    const options = { method, path, headers, body: body ?? null, idempotent: true, blocking: false };
    this.clients[call.socket].dispatch(options, new ResponseHandler(call, this.onResponse));
  }

  flush(): void {}

  end(): void {
    for (const client of this.clients) void client.destroy();
  }
}

class ResponseHandler implements Dispatcher.DispatchHandler {
  private readonly call: Call;
  private readonly onResponse: OnResponse;
  private status = 0;
  private chunks: Buffer[] = [];

  constructor(call: Call, onResponse: OnResponse) {
    this.call = call;
    this.onResponse = onResponse;
  }

  onRequestStart(): void {}

  onResponseStart(_controller: Dispatcher.DispatchController, status: number): void {
    this.status = status;
  }

  onResponseData(_controller: Dispatcher.DispatchController, chunk: Buffer): void {
    this.chunks.push(chunk);
  }

  onResponseEnd(): void {
    const chunks = this.chunks;
    const text = chunks.length === 1 ? chunks[0].toString() : Buffer.concat(chunks).toString();
    recordResponse(this.call, this.status, text === '' ? {} : (JSON.parse(text) as object));
    this.onResponse(this.call);
  }

  onResponseError(): void {
    this.call.status = 0;
    this.call.code = 'cut';
    // undici throws if it gets a new request while it fails those of a refused connection.
    queueMicrotask(() => this.onResponse(this.call));
  }
}

function requestOf(call: Call): Request {
  const { kind } = call;
  const lock = `/v1/locks/${encodeURIComponent(call.name)}`;
  switch (kind) {
    case 'acquire':
      return { method: 'POST', path: lock, body: JSON.stringify(acquireFields(call)) };
    case 'renew':
      return { method: 'PUT', path: lock, token: tokenText(call.token!) };
    case 'release':
      return { method: 'DELETE', path: lock, token: tokenText(call.token!) };
    case 'get':
      return { method: 'GET', path: lock };
    case 'cached':
      return { method: 'GET', path: `${lock}?consistency=cached` };
    case 'session.open': {
      const body = JSON.stringify({ sessionId: tokenText(call.session!), ttlMs: call.ttlMs });
      return { method: 'POST', path: '/v1/sessions', body };
    }
    case 'session.keepalive':
      return { method: 'PUT', path: `/v1/sessions/${tokenText(call.session!)}` };
    case 'session.end':
      return { method: 'DELETE', path: `/v1/sessions/${tokenText(call.session!)}` };
  }
}
