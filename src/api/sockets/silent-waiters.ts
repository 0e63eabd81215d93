/**
 * Withdraws the queued waits of a socket whose client has stopped responding. A machine that loses power
 * closes no socket, and each of its waits would otherwise get the lock for a full TTL.
 *
 *   responding ─silence─► pinged ─more silence─► its waits are withdrawn
 *        ▲──────any frame or pong──┘
 *
 * A grant shortens both times, so that the other waits are gone before that claim can expire. The claim
 * itself is never ended, because the grant may have arrived. The socket stays open: a client that was only
 * paused finds a retryable error.
 */
import type { ErrorCode } from '../../platform/errors.ts';
import { LIMITS } from '../../platform/limits.ts';
import type { Log } from '../../platform/log.ts';
import { CLAIM_EXPIRES_AT, type ResponseBytes } from '../../protocol/binary/response.ts';
import { isClaim } from '../../protocol/binary/response-peek.ts';
import type { SocketWriter } from './socket-writer.ts';

/** The response to a withdrawn wait. Every released client retries after this code, unlike `cancelled`. */
export const WITHDRAWN: { readonly code: ErrorCode; readonly detail: string } = {
  code: 'overloaded',
  detail: 'The wait was withdrawn because this connection did not respond to a ping in time. Retry.',
};

export interface QueuedWait {
  /** Ends the wait with WITHDRAWN, unless it is granted first. */
  withdraw(): void;
}

/** The sockets of the process that have queued waits. Other sockets cost a sweep nothing. */
export class SilentWaiters {
  readonly sockets = new Set<QueuedWaits>();
  private readonly log: Log<'info'>;
  private sweptAt = -Infinity;

  constructor(log: Log<'info'>) {
    this.log = log;
  }

  sweep(now: number): void {
    const elapsedMs = Math.min(now - this.sweptAt, LIMITS.waiterSilenceStepMsMax);
    this.sweptAt = now;
    for (const socket of this.sockets) {
      const waits = socket.sweep(elapsedMs);
      if (waits > 0)
        this.log.info({ requestId: socket.requestId, waits }, 'withdrew the waits of a silent client');
    }
  }
}

/** The queued waits of one socket. */
export class QueuedWaits {
  /** The handshake's request id. */
  readonly requestId: string;
  private readonly all: SilentWaiters;
  private readonly writer: Pick<SocketWriter, 'ping'>;
  private readonly waits = new Set<QueuedWait>();
  private pingInMs: number = LIMITS.waiterPingMs;
  private withdrawInMs: number = LIMITS.waiterSilenceMs;

  constructor(all: SilentWaiters, writer: Pick<SocketWriter, 'ping'>, requestId: string) {
    this.all = all;
    this.writer = writer;
    this.requestId = requestId;
  }

  /** The client has sent a frame or a pong. */
  heard(): void {
    this.pingInMs = LIMITS.waiterPingMs;
    this.withdrawInMs = LIMITS.waiterSilenceMs;
  }

  add(wait: QueuedWait): void {
    this.waits.add(wait);
    this.all.sockets.add(this);
  }

  /** The wait has got the worker's final response, which is at `at`. */
  decided(wait: QueuedWait, source: ResponseBytes, at: number): void {
    if (!this.waits.delete(wait) || !isClaim(source, at)) return;
    // A claim in a session may have too little time left for any client to respond.
    const claimMs = Math.max(LIMITS.ttlMsMin, source.view.getUint32(at + CLAIM_EXPIRES_AT, true));
    this.pingInMs = 0;
    this.withdrawInMs = Math.min(this.withdrawInMs, claimMs * LIMITS.waiterSilenceTtlShare);
  }

  delete(wait: QueuedWait): void {
    this.waits.delete(wait);
  }

  clear(): void {
    this.waits.clear();
    this.all.sockets.delete(this);
  }

  /** Returns the number of waits that it has withdrawn. */
  sweep(elapsedMs: number): number {
    this.pingInMs -= elapsedMs;
    this.withdrawInMs -= elapsedMs;
    if (this.waits.size === 0 || this.withdrawInMs <= 0) return this.withdrawAll();
    if (this.pingInMs <= 0) {
      this.pingInMs = Infinity;
      this.writer.ping('');
    }
    return 0;
  }

  /** Begins with the latest, so that no withdrawal lets a later wait of this socket through. */
  private withdrawAll(): number {
    const waits = [...this.waits].reverse();
    this.clear();
    for (const wait of waits) wait.withdraw();
    return waits.length;
  }
}
