/**
 * HTTP/2 servers that replace etcd members, for behaviour that a real etcd
 * cannot be made to show. They are stopped at the end of the test.
 */
import { createServer } from 'node:http2';
import type { IncomingHttpHeaders, ServerHttp2Stream } from 'node:http2';
import type { AddressInfo, Server } from 'node:net';
import { onTestFinished } from 'vitest';

/** A flow-control window so large that only the socket limits the data. */
const WINDOW_BYTES = 2 ** 30;

/** The status that the member returns. */
export interface MemberState {
  cluster?: number;
  hasLeader?: boolean;
  isLearner?: boolean;
  /** Raft's term, at most 127. */
  term?: number;
  /** The status is only for the role root. */
  deniesStatus?: boolean;
}

/** Encodes a message with one number. */
export const RESPONSE = Buffer.from([0x10, 1]);

/** Where to listen. By default on a free port of 127.0.0.1. */
export interface Location {
  readonly host?: string;
  readonly port?: number;
}

export async function listen(
  server: Server,
  { host = '127.0.0.1', port = 0 }: Location = {},
): Promise<number> {
  await new Promise<void>((resolve) => server.listen(port, host, resolve));
  onTestFinished(() => void server.close());
  return (server.address() as AddressInfo).port;
}

/** `onStream` gets every call except status calls. */
export function startMember(
  onStream: (stream: ServerHttp2Stream, headers: IncomingHttpHeaders) => void,
  state: MemberState = {},
  location: Location = {},
): Promise<number> {
  const server = createServer({ settings: { initialWindowSize: WINDOW_BYTES } });
  server.on('session', (session) => {
    session.setLocalWindowSize(WINDOW_BYTES);
    session.on('error', () => undefined);
    onTestFinished(() => session.destroy());
  });
  server.on('stream', (stream: ServerHttp2Stream, headers) => {
    stream.on('error', () => undefined);
    if (!String(headers[':path']).endsWith('/Status')) onStream(stream, headers);
    else if (state.deniesStatus) rejectWith(stream, 7, 'etcdserver: permission denied');
    else respondWith(stream, encodeState(state));
  });
  return listen(server as unknown as Server, location);
}

export function respond(stream: ServerHttp2Stream): void {
  respondWith(stream, RESPONSE);
}

export function respondWith(stream: ServerHttp2Stream, message: Buffer): void {
  stream.resume();
  stream.respond({ ':status': 200, 'content-type': 'application/grpc' }, { waitForTrailers: true });
  stream.on('wantTrailers', () => stream.sendTrailers({ 'grpc-status': '0' }));
  stream.end(Buffer.concat([Buffer.from([0, 0, 0, 0, message.length]), message]));
}

export function rejectWith(stream: ServerHttp2Stream, status: number, message: string): void {
  stream.resume();
  stream.respond({ 'grpc-status': String(status), 'grpc-message': message }, { endStream: true });
}

/** A StatusResponse { header=1 { cluster_id=1 raft_term=4 } leader=4 isLearner=10 }. */
function encodeState({ cluster = 1, hasLeader = true, isLearner = false, term = 1 }: MemberState): Buffer {
  return Buffer.from([0x0a, 4, 0x08, cluster, 0x20, term, 0x20, Number(hasLeader), 0x50, Number(isLearner)]);
}
