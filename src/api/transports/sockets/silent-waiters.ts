/**
 * Has the queued waits of a socket passed over while its client does not respond. A machine that loses power
 * closes no socket, and each of its waits would otherwise get the lock for a full TTL. The waits keep their
 * positions, because the client may only be busy or paused.
 *
 *   responding ─silence─► pinged ─more silence─► silent
 *        ▲──────────────────┴──any frame or pong───┘
 *
 * A grant shortens both times, so that the other waits are marked before that claim can expire. The claim
 * itself is never ended, because the grant may have arrived.
 */
import { LIMITS } from '../../../platform/limits.ts';
import type { Log } from '../../../platform/log.ts';
import { CLAIM_EXPIRES_AT, type ResponseBytes } from '../../../protocol/binary/response.ts';
import { isClaim } from '../../../protocol/binary/response-peek.ts';
import type { SocketWriter } from './socket-writer.ts';
import type { OpenRequest } from '../../connections/open-request.ts';

/** After a grant, the limit is at most this share of the claim's TTL. The rest is for telling the owner. */
const WAITER_SILENCE_TTL_SHARE = 0.7;

export interface QueuedWait {
  readonly handle: Pick<OpenRequest, 'setSilent'> | undefined;
}

/** The sockets of the process that have queued waits. Other sockets cost a sweep nothing. */
export class SilentWaiters {
  readonly sockets = new Set<QueuedWaits>();
  private readonly log: Log<'info'>;

  constructor(log: Log<'info'>) {
    this.log = log;
  }

  /** @param ranMs the time since the last sweep, without stalls of this process */
  sweep(ranMs: number): void {
    for (const socket of this.sockets) {
      const waits = socket.sweep(ranMs);
      if (waits > 0)
        this.log.info({ requestId: socket.requestId, waits }, 'passing over the waits of a silent client');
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
  private silentInMs: number = LIMITS.waiterSilenceMs;
  private isSilent = false;

  constructor(all: SilentWaiters, writer: Pick<SocketWriter, 'ping'>, requestId: string) {
    this.all = all;
    this.writer = writer;
    this.requestId = requestId;
  }

  /** The client has sent a frame or a pong. */
  heard(): void {
    this.pingInMs = LIMITS.waiterPingMs;
    this.silentInMs = LIMITS.waiterSilenceMs;
  }

  add(wait: QueuedWait): void {
    this.waits.add(wait);
    this.all.sockets.add(this);
    if (this.isSilent) wait.handle?.setSilent?.(true);
  }

  /** The wait has got the worker's final response, which is at `at`. */
  decided(wait: QueuedWait, source: ResponseBytes, at: number): void {
    if (!this.waits.delete(wait) || !isClaim(source, at)) return;
    // A claim in a session may have too little time left for any client to respond.
    const claimMs = Math.max(LIMITS.ttlMsMin, source.view.getUint32(at + CLAIM_EXPIRES_AT, true));
    this.pingInMs = 0;
    this.silentInMs = Math.min(this.silentInMs, claimMs * WAITER_SILENCE_TTL_SHARE);
  }

  delete(wait: QueuedWait): void {
    this.waits.delete(wait);
  }

  clear(): void {
    this.waits.clear();
    this.isSilent = false;
    this.all.sockets.delete(this);
  }

  /** Returns the number of waits that have just become silent. */
  sweep(elapsedMs: number): number {
    if (this.waits.size === 0) {
      this.clear();
      return 0;
    }
    this.pingInMs -= elapsedMs;
    this.silentInMs -= elapsedMs;
    if (this.pingInMs <= 0) {
      this.pingInMs = Infinity;
      this.writer.ping('');
    }
    const isSilent = this.silentInMs <= 0;
    if (isSilent === this.isSilent) return 0;
    this.isSilent = isSilent;
    // In either direction, a later wait of this socket must not pass an earlier one.
    const waits = isSilent ? [...this.waits].reverse() : this.waits;
    for (const { handle } of waits) handle?.setSilent?.(isSilent);
    return isSilent ? this.waits.size : 0;
  }
}
