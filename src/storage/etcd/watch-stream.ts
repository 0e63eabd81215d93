/**
 * A connection to one etcd member with one watch on it. The watch has the connection to itself, so that
 * nothing else can close it. Pings show whether the member is still alive, because a watch may receive
 * nothing for days. The watch requires a leader: a member that is cut off from its cluster would
 * otherwise keep it open without sending events.
 */
import type { Address } from './grpc/addresses.ts';
import type { Access } from './grpc/credentials.ts';
import { GrpcMessages } from './http2/grpc-messages.ts';
import { openFrameConnection } from './http2/connection.ts';
import { grpcPieces } from './grpc/messages.ts';
import { Method } from './grpc/methods.ts';
import type { PingBackoff } from './grpc/ping-backoff.ts';
import { decodeWatchResponse, type WatchResponse } from './grpc/rare-messages.ts';
import type { Receiver, Transport } from './grpc/transport.ts';
import { WireError } from './grpc/wire.ts';

const PING_RESPONSE_MS_MAX = 2_000;

export interface WatchListener {
  responded(response: WatchResponse): void;
  /**
   * The stream has ended, or the member is gone. Called at most once.
   * @param isDismissed the peer has ended the connection on purpose
   */
  lost(reason: string, isDismissed: boolean): void;
}

export class WatchStream implements Receiver {
  isOpen = true;
  private readonly listener: WatchListener;
  private readonly pings: PingBackoff;
  private readonly transport: Transport;
  private readonly messages = new GrpcMessages();
  private timer: NodeJS.Timeout | undefined;

  /** @throws ConfigError when a certificate can't be read */
  constructor(access: Access, address: Address, token: string, request: Uint8Array, listener: WatchListener) {
    this.listener = listener;
    this.pings = access.pings;
    const lost = (reason: string) => this.lose(reason, this.pings.slowDownIfAsked(reason));
    const goingAway = () => this.lose('the member is going away', true);
    const ready = () => {
      this.transport.request(
        { path: Method.watch, token, needsLeader: true, pieces: grpcPieces(request) },
        this,
      );
      this.pingLater();
    };
    const certificates = access.tls ? access.certificates() : undefined;
    this.transport = openFrameConnection(address, certificates, { ready, goingAway, lost });
  }

  headers(get: (name: string) => string | undefined): void {
    const http = get(':status') ?? '200';
    const status = get('grpc-status') ?? '0';
    if (http !== '200') this.lose(`HTTP status ${http}`);
    else if (status !== '0') this.lose(`${get('grpc-message') ?? ''} (gRPC status ${status})`);
  }

  data(chunk: Uint8Array): boolean {
    try {
      this.messages.add(chunk);
      for (let message; this.isOpen && (message = this.messages.next()) !== undefined;) {
        this.listener.responded(decodeWatchResponse(message));
      }
    } catch (error) {
      if (!(error instanceof WireError)) throw error;
      this.lose(`the response was not understood: ${error.message}`);
    }
    return true;
  }

  closed(): void {
    this.lose('the stream ended');
  }

  close(): void {
    this.isOpen = false;
    clearTimeout(this.timer);
    this.transport.destroy();
  }

  private pingLater(): void {
    this.timer = setTimeout(() => {
      this.timer = setTimeout(() => this.lose('the member does not respond to pings'), PING_RESPONSE_MS_MAX);
      this.transport.ping(() => {
        clearTimeout(this.timer);
        if (this.isOpen) this.pingLater();
      });
    }, this.pings.intervalMs);
  }

  private lose(reason: string, isDismissed = false): void {
    if (!this.isOpen) return;
    this.close();
    this.listener.lost(reason, isDismissed);
  }
}
