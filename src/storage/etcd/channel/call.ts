/**
 * One unary gRPC call on an HTTP/2 stream, from its request to a response, an error status or its
 * deadline. storage/etcd/channel/session.ts explains how it detects a frozen peer.
 */
import { EtcdError, GrpcStatus, neverSent } from '../grpc/failure.ts';
import { GrpcMessages } from '../http2/grpc-messages.ts';
import type { Receiver } from '../grpc/transport.ts';

/**
 * A call that has no response after this time sends a ping, and then waits equally long for the ping's
 * response.
 */
const QUIET_MS_MAX = 500;

/** Interval for further pings during a long call. The connection limits how often it sends one. */
const PING_AGAIN_MS = 6_000;

/**
 * etcd resets a stream at the deadline that its request names, which often comes before the call's own timer.
 * That deadline is rounded down, and etcd's clock may run faster.
 */
const PEER_EARLY_MS = 5;

/** A proxy in front of etcd has not passed the request on. */
const HTTP_TOO_LARGE = 413;

export interface Ping {
  readonly responded: boolean;
}

/** The parts of a connection that a call uses. */
export interface CallConnection {
  readonly address: { readonly label: string };
  ping(): Ping;
  release(call: Call, hasResponse: boolean, message?: Uint8Array): void;
  cut(reason: string): void;
}

export class Call implements Receiver {
  private readonly connection: CallConnection;
  private readonly timeoutMs: number;
  private readonly quietMs: number;
  private readonly deadline: number;
  private readonly resolve: (message: Uint8Array) => void;
  private readonly reject: (error: Error) => void;
  private timer: NodeJS.Timeout;
  private readonly response = new GrpcMessages();
  private open = true;

  constructor(
    session: CallConnection,
    timeoutMs: number,
    resolve: (message: Uint8Array) => void,
    reject: (error: Error) => void,
  ) {
    this.connection = session;
    this.timeoutMs = timeoutMs;
    this.resolve = resolve;
    this.reject = reject;
    this.quietMs = Math.min(timeoutMs / 3, QUIET_MS_MAX);
    this.deadline = performance.now() + timeoutMs;
    // The socket already keeps the thread alive. With an unreferenced timer, Node reuses its timer list
    // for the next call.
    this.timer = setTimeout(() => this.sendPing(), this.quietMs).unref();
  }

  get isOpen(): boolean {
    return this.open;
  }

  /** Fails the call because its request could not be sent. */
  notSent(cause: Error): void {
    this.fail(neverSent(cause.message, { ...this.where(), cause }));
  }

  /** Fails the call because its connection was lost, or its request was lost on the way to etcd's leader. */
  lost(reason: string): void {
    this.fail(new EtcdError(-1, reason, this.where()));
  }

  private sendPing(): void {
    const ping = this.connection.ping();
    this.timer = setTimeout(() => this.checkPing(ping), this.quietMs);
  }

  /**
   * Checks the ping and the deadline, after one more turn of the event loop: if
   * this thread was busy, timers run first, and the response may still be in the
   * socket.
   */
  private checkPing(ping: Ping): void {
    setImmediate(() => {
      if (!this.open) return;
      const leftMs = this.deadline - performance.now();
      if (!ping.responded) this.connection.cut(`the member does not respond to pings ${this.within}`);
      else if (leftMs <= 0) this.connection.cut(`no response ${this.within}`);
      else if (leftMs > PING_AGAIN_MS) this.timer = setTimeout(() => this.sendPing(), PING_AGAIN_MS);
      else this.timer = setTimeout(() => this.checkPing(ping), leftMs);
    });
  }

  data(chunk: Uint8Array): boolean {
    if (!this.open) return true;
    try {
      this.response.add(chunk);
      const message = this.response.next();
      if (message !== undefined) this.succeed(message);
      return true;
    } catch (cause) {
      this.fail(new EtcdError(-1, 'the response was not understood', { ...this.where(), cause }));
      return false;
    }
  }

  /** Reads the status from the trailers, or from the headers of a response that has no message. */
  headers(get: (name: string) => string | undefined): void {
    const http = get(':status');
    if (http !== undefined && Number(http) !== 200) {
      const status = Number(http) === HTTP_TOO_LARGE ? GrpcStatus.invalidArgument : -1;
      this.fail(new EtcdError(status, `HTTP status ${http}`, this.where()));
      return;
    }
    const status = get('grpc-status');
    if (status === undefined || status === '0') return;
    const detail = decodeMessage(get('grpc-message') ?? '');
    this.fail(new EtcdError(Number(status), `${detail} (gRPC status ${status})`, this.where()));
  }

  closed(isRejected: boolean): void {
    // The response has nearly always arrived by now. Creating an error with its stack would cost more than
    // the call.
    if (!this.open) return;
    const isAtDeadline = performance.now() > this.deadline - PEER_EARLY_MS;
    if (isRejected) this.fail(neverSent('stream refused', this.where()));
    else if (isAtDeadline) this.connection.cut(`no response ${this.within}`);
    else this.fail(new EtcdError(-1, 'the stream ended without a response', this.where()));
  }

  private get within(): string {
    return `within ${Math.round(this.timeoutMs)} ms`;
  }

  private where(): { address: string } {
    return { address: this.connection.address.label };
  }

  private succeed(message: Uint8Array): void {
    if (!this.end(true, message)) return;
    this.resolve(message);
  }

  private fail(error: Error): void {
    if (!this.end(error instanceof EtcdError && error.status >= 0)) return;
    this.reject(error);
  }

  private end(hasResponse: boolean, message?: Uint8Array): boolean {
    if (!this.open) return false;
    this.open = false;
    clearTimeout(this.timer);
    this.connection.release(this, hasResponse, message);
    return true;
  }
}

/** Decodes the percent-encoding of gRPC. A malformed message is returned unchanged. */
function decodeMessage(text: string): string {
  try {
    return decodeURIComponent(text);
  } catch {
    return text;
  }
}
