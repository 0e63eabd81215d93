/**
 * Sends calls over HTTP/1.1 keep-alive connections, each with up to `pipelining` requests in flight. Acquires
 * supply their own lock token, so every request is idempotent and can be pipelined.
 *
 * undici's dispatch costs 20 µs of CPU time per request; the agent of node:http costs 43 µs.
 */
import { type buildConnector, Client, type Dispatcher } from 'undici';
import { tokenText, type Call, type OnResponse, type Transport } from './call.ts';
import { acquireFields, recordResponse } from './json.ts';
import { openTunnel, proxyFor } from '../../src/client/transport/node/forward-proxy.ts';
import { fieldsOf, headersOf, type Server, tlsOptions } from '../transport/target.ts';

/** The response timeout, longer than the longest allowed wait. */
const RESPONSE_MS = 320_000;

interface Request {
  readonly method: 'GET' | 'PUT' | 'POST' | 'DELETE';
  readonly path: string;
  readonly body?: string;
  readonly token?: string;
  readonly session?: string;
}

export class HttpTransport implements Transport {
  private readonly clients: Client[];
  private readonly onResponse: OnResponse;
  /** By server: its path, and the headers of every request. */
  private readonly routes: readonly { readonly base: string; readonly headers: readonly string[] }[];

  constructor(servers: readonly Server[], sockets: number, pipelining: number, onResponse: OnResponse) {
    this.routes = servers.map((server) => ({
      base: new URL(server.url).pathname.replace(/\/$/, ''),
      headers: Object.entries(headersOf(server)).flat(),
    }));
    this.onResponse = onResponse;
    this.clients = Array.from({ length: sockets }, (_, i) =>
      newClient(new URL(servers[i % servers.length].url), pipelining),
    );
  }

  /** Checks that the server is reachable. The other connections open on first use. */
  async open(): Promise<void> {
    const { body } = await this.clients[0].request({ method: 'GET', path: `${this.routes[0].base}/readyz` });
    await body.dump();
  }

  send(call: Call): void {
    const { method, path, body, token, session } = requestOf(call);
    const route = this.routes[call.socket % this.routes.length];
    const headers = [...route.headers];
    if (body !== undefined) headers.push('content-type', 'application/json');
    if (token !== undefined) headers.push('holdfast-lock-token', token);
    if (session !== undefined) headers.push('holdfast-session-id', session);
    const options = {
      method,
      path: route.base + path,
      headers,
      body: body ?? null,
      idempotent: true,
      blocking: false,
    };
    this.clients[call.socket].dispatch(options, new ResponseHandler(call, this.onResponse));
  }

  flush(): void {}

  end(): void {
    for (const client of this.clients) void client.destroy();
  }
}

function newClient(url: URL, pipelining: number): Client {
  const times = { headersTimeout: RESPONSE_MS, bodyTimeout: RESPONSE_MS, keepAliveTimeout: RESPONSE_MS };
  const proxy = proxyFor(url);
  const tunnel: buildConnector.connector = (_, connected) =>
    void openTunnel(proxy!, url, AbortSignal.timeout(RESPONSE_MS), tlsOptions()).then(
      (socket) => connected(null, socket),
      (error: Error) => connected(error, null),
    );
  // HTTP/2, which a balancer may offer, would change what a connection and its pipelining mean.
  return new Client(url.origin, {
    pipelining,
    allowH2: false,
    ...times,
    connect: proxy ? tunnel : tlsOptions(),
  });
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
    recordResponse(this.call, this.status, fieldsOf(text));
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
      return { method: 'PUT', path: '/v1/sessions', session: tokenText(call.session!) };
    case 'session.end':
      return { method: 'DELETE', path: '/v1/sessions', session: tokenText(call.session!) };
  }
}
