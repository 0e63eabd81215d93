/**
 * The parts of HTTP/2 that calls and watches need: streams with one request, and pings.
 * storage/etcd/http2/connection.ts implements this interface. The tests also implement it with
 * `node:http2`, for comparison.
 */
import { connect as connectTcp, isIP } from 'node:net';
import type { OnReadOpts, Socket } from 'node:net';
import { connect as connectTls } from 'node:tls';
import type { Endpoint } from '../../../platform/config/urls/address.ts';
import type { Address } from './addresses.ts';
import type { Certificates } from './credentials.ts';

export interface Request {
  readonly path: string;
  /** The login token, or '' if none is needed. */
  readonly token: string;
  /** If undefined, the response has no deadline. */
  readonly timeoutMs?: number;
  /** A member without a leader rejects the call, and ends it when it has lost its leader for some seconds. */
  readonly needsLeader?: boolean;
  /** The pieces are sent in order, and are not read after the call has ended. */
  readonly pieces: readonly Uint8Array[];
}

/** Receives the response to one request. */
export interface Receiver {
  /** False once the call has ended. The rest of its response is then ignored. */
  readonly isOpen: boolean;
  /** Called with the headers of the response, and with its trailers. */
  headers(get: (name: string) => string | undefined): void;
  /**
   * The chunk is valid only during this call. Returns false if the response is malformed and the stream
   * must be cancelled.
   */
  data(chunk: Uint8Array): boolean;
  /** The stream has ended. `isRejected`: the peer has certainly not processed the request. */
  closed(isRejected: boolean): void;
}

export interface TransportEvents {
  /** The settings of the peer have arrived. */
  ready(): void;
  /** No new streams are possible. Streams that the peer has accepted continue. */
  goingAway(): void;
  /** The connection is lost, and nothing more will arrive. */
  lost(reason: string): void;
}

export interface Transport {
  /** Whether new streams are possible. */
  readonly isOpen: boolean;
  /** @throws Error if the request can't be sent; nothing was sent then */
  request(request: Request, receiver: Receiver): void;
  /** At most one ping is outstanding at a time. */
  ping(responded: () => void): void;
  /** Closes the socket immediately. Data that the kernel does not have yet is never sent. */
  destroy(): void;
}

export type OpenTransport = (
  address: Address,
  certificates: Certificates | undefined,
  events: TransportEvents,
) => Transport;

/** The header for `needsLeader`. */
export const NEEDS_LEADER = ['hasleader', 'true'] as const;

/** The headers that all requests with this path and token have. */
export function headersOf(endpoint: Endpoint, path: string, token: string): Record<string, string> {
  const { protocol, host } = new URL(endpoint.url);
  return {
    ':method': 'POST',
    ':scheme': protocol.slice(0, -1),
    ':authority': host,
    ':path': path,
    'content-type': 'application/grpc',
    te: 'trailers',
    ...(token !== '' && { token }),
  };
}

/** The value of the header `grpc-timeout`. */
export function timeoutText(timeoutMs: number): string {
  return `${Math.max(1, Math.floor(timeoutMs))}m`;
}

/** @param onread receives the incoming data, instead of the socket's `data` events */
export function openSocket(
  { host, ip, port }: Address,
  certificates: Certificates | undefined,
  onread?: OnReadOpts,
): Socket {
  const reader = onread && { onread };
  if (certificates === undefined) return connectTcp({ host: ip, port, noDelay: true, ...reader });
  return connectTls({
    host: ip,
    port,
    ALPNProtocols: ['h2'],
    ...(isIP(host) === 0 && { servername: host }),
    ...certificates,
    ...reader,
  }).setNoDelay(true);
}
