/**
 * What calls and watches need of HTTP/2: streams with one request, and pings.
 * storage/etcd/http2/connection.ts implements it, and for comparison the tests do with
 * `node:http2`.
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
  /** undefined: the peer may go on responding forever. */
  readonly timeoutMs?: number;
  /** A member without a leader rejects the call, and ends it when it has lost its leader for some seconds. */
  readonly needsLeader?: boolean;
  /** Sent one after the other. They are not read any more once the call is over. */
  readonly pieces: readonly Uint8Array[];
}

/** Gets what arrives for one request. */
export interface Receiver {
  /** False: the call is over. The rest of its answer doesn't matter. */
  readonly isOpen: boolean;
  /** Called with the headers of the answer, and with its trailers. */
  headers(get: (name: string) => string | undefined): void;
  /** The chunk is valid only during the call. False: the answer makes no sense, and the stream must be cancelled. */
  data(chunk: Uint8Array): boolean;
  /** The stream has ended. `isRejected`: the peer has certainly not processed the request. */
  closed(isRejected: boolean): void;
}

export interface TransportEvents {
  /** The settings of the peer have arrived. */
  ready(): void;
  /** There are no new streams any more; those that the peer accepted go on. */
  goingAway(): void;
  /** Nothing will arrive any more. */
  lost(reason: string): void;
}

export interface Transport {
  /** Whether new streams are possible. */
  readonly isOpen: boolean;
  /** @throws Error if the request can't be sent; nothing was sent then */
  request(request: Request, receiver: Receiver): void;
  /** There is at most one unanswered ping. */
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

/** @param onread gets what arrives, instead of the socket's events */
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
