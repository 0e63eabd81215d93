/**
 * Everything that waits for responses: client sockets, links from other processes and HTTP
 * requests. Each has a number, which its ops carry to the workers and back.
 *
 * A number is not reused until the 32-bit counter wraps around. Responses to a number that
 * no longer exists are dropped.
 *
 * An exception in one connection is reported, and affects neither the other connections nor the event loop.
 * `sweep` later ends its open requests, like any request that got no response from a worker.
 */
import type { ErrorCode } from '../../platform/errors.ts';
import { LIMITS } from '../../platform/limits.ts';
import type { OverloadReason } from '../../platform/metrics/overload-reasons.ts';
import { boundFor, Kind, type Op } from '../../platform/op.ts';
import { ResponseBytes } from '../../protocol/binary/response.ts';
import type { Rejecter } from '../../cluster/routing/rejecter.ts';
import { GROUP_HEAD_BYTES } from '../../worker/channel/messages.ts';
import { ConnectionTable } from './connection-table.ts';
import type { OpenRequest, Responder } from './open-request.ts';

export interface Connection {
  /** Receives complete responses, stored back to back in source[at, end). */
  responses(source: ResponseBytes, at: number, end: number): void;
  /** Rejects an op that never reached a worker. The response is buffered until `flush`. */
  reject(id: number, code: ErrorCode): void;
  flush(): void;
  /**
   * Only for connections that call `Waits.begin`: the wait `op` no longer counts as their open request.
   * Its responses go to the returned Responder.
   */
  trackWait?(op: Op, handle: OpenRequest): Responder;
  /** Called before `responses`, if these are the final responses to waits that were never tracked. */
  waitsDecided?(source: ResponseBytes, at: number, end: number): void;
  /** Only for links from other processes: see Rejecter.notOwner. */
  notOwner?(op: Op): void;
  /** Only for the connection of waits and watches: see Rejecter.isCancelled. */
  isCancelled?(id: number): boolean;
  /** Finds requests that got no response from a worker. Requests received before `overdue` are late. */
  sweep(now: number, overdue: number): void;
  /** Only for client sockets: closes the socket if no request is open, or if the grace period is over. */
  closeWhenIdle?(isTimeUp: boolean): void;
  /** Only for client sockets: whether a request has got `draining`. */
  readonly wasTurnedAway?: boolean;
  /** Called at shutdown: responds to all open requests and closes the connection. */
  shutDown(): void;
}

export class Connections implements Rejecter {
  /** Number of open requests. */
  open = 0;
  /** Bytes of large lock states that open batches hold. */
  largeStateBytes = 0;
  onError = (error: unknown): void => {
    throw error;
  };
  onOverloaded: (reason: OverloadReason) => void = () => {};
  private readonly closing = new AbortController();
  /** Aborted by `shutDown`, for requests that are between two queries (ask.ts). */
  readonly closed: AbortSignal = this.closing.signal;
  private readonly byNumber = new ConnectionTable<Connection>();
  private unflushed: Connection[] = [];
  private readonly defer: (run: () => void) => void;
  private readonly flushAll = (): void => {
    const connections = this.unflushed;
    this.unflushed = [];
    for (const connection of connections) {
      try {
        connection.flush();
      } catch (error) {
        this.onError(error);
      }
    }
  };

  /** @param defer runs a callback at the end of the event-loop turn */
  constructor(defer: (run: () => void) => void = setImmediate) {
    this.defer = defer;
  }

  get size(): number {
    return this.byNumber.size;
  }

  add(connection: Connection): number {
    return this.byNumber.add(connection);
  }

  get(number: number): Connection | undefined {
    return this.byNumber.get(number);
  }

  remove(number: number): void {
    this.byNumber.delete(number);
  }

  /** Whether `more` requests of this kind would exceed the limit of the process. */
  full(more: number, kind: number = Kind.acquire): boolean {
    return this.open + more > boundFor(kind, LIMITS.processRequestsMax);
  }

  /** Reports a request that meets a bound, and returns the code for its rejection. */
  overloaded(reason: OverloadReason = 'open_requests'): 'overloaded' {
    this.onOverloaded(reason);
    return 'overloaded';
  }

  /**
   * Delivers a worker's responses, which are grouped by connection (WorkerResponses in
   * worker/channel/messages.ts).
   */
  responses(buffer: ArrayBuffer, length: number): void {
    const source = new ResponseBytes(buffer, length);
    for (let at = 0; at < length;) {
      const number = source.view.getUint32(at, true);
      const from = at + GROUP_HEAD_BYTES;
      at = from + source.view.getUint32(at + 4, true);
      this.deliver(number, source, from, at);
    }
  }

  /** Delivers complete responses, stored back to back in source[at, end). */
  deliver(connection: number, source: ResponseBytes, at: number, end: number): void {
    try {
      this.byNumber.get(connection)?.responses(source, at, end);
    } catch (error) {
      this.onError(error);
    }
  }

  reject(connection: number, id: number, code: ErrorCode): void {
    if (code === 'overloaded') this.onOverloaded('routing_full');
    try {
      this.byNumber.get(connection)?.reject(id, code);
    } catch (error) {
      this.onError(error);
    }
  }

  notOwner(op: Op): void {
    this.byNumber.get(op.connection)?.notOwner?.(op);
  }

  isCancelled(connection: number, id: number): boolean {
    return this.byNumber.get(connection)?.isCancelled?.(id) ?? false;
  }

  /** Calls `flush` at the end of the turn, so that many rejections leave as one message. */
  flushLater(connection: Connection): void {
    if (this.unflushed.length === 0) this.defer(this.flushAll);
    this.unflushed.push(connection);
  }

  sweep(now: number, overdue: number): void {
    for (const connection of this.byNumber.values()) {
      try {
        connection.sweep(now, overdue);
      } catch (error) {
        this.onError(error);
      }
    }
  }

  /** Closes the clients' sockets without open requests, or all of them when the time has run out. */
  closeWhenIdle(isTimeUp: boolean): void {
    for (const connection of [...this.byNumber.values()]) connection.closeWhenIdle?.(isTimeUp);
  }

  /** Some clients look for another process only when their socket closes. Those that just renew can stay. */
  closeTurnedAway(): void {
    for (const connection of [...this.byNumber.values()])
      if (connection.wasTurnedAway) connection.closeWhenIdle?.(false);
  }

  shutDown(): void {
    this.closing.abort();
    for (const connection of [...this.byNumber.values()]) connection.shutDown();
  }
}
