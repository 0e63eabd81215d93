/**
 * One HTTP/2 connection to one etcd member, with unary gRPC calls on it.
 *
 *   connecting ─ settings arrived ─► ready ─ GOAWAY ─► draining ─► gone
 *        └─ error, timeout ─► gone ◄─ error, close, cut ─┘
 *
 * A connection is ready once the peer's SETTINGS have arrived. An open TCP
 * connection is not enough, because the kernel accepts connections for a stopped
 * process.
 *
 * A call that has waited for some time sends a ping. If the ping gets no response within the same time
 * again, the peer is considered frozen. The connection is closed if the peer is frozen, or if a call
 * reaches its deadline.
 *
 * etcd closes the connection (GOAWAY) after pings less than 5 s apart while it
 * sends nothing else. So all calls of a connection share one ping (storage/etcd/grpc/ping-backoff.ts).
 *
 * A call also fails if it was lost in a change of etcd's leader (lost-writes.ts). The member is not at
 * fault then, so the connection stays open.
 */
import { Call, type CallConnection, type Ping } from './call.ts';
import type { Address } from '../grpc/addresses.ts';
import type { Access, Certificates } from '../grpc/credentials.ts';
import { neverSent } from '../grpc/failure.ts';
import { openFrameConnection } from '../http2/connection.ts';
import { LostWrites } from './lost-writes.ts';
import { encodeEmpty, raftTermOf } from '../grpc/messages.ts';
import { Method } from '../grpc/methods.ts';
import type { PingBackoff } from '../grpc/ping-backoff.ts';
import { encodeProbe } from '../grpc/rare-messages.ts';
import type { OpenTransport, Request, Transport, TransportEvents } from '../grpc/transport.ts';

/** The timeout for a query of the Raft term. A member that takes longer is frozen. */
const TERM_QUERY_MS_MAX = 3_000;

type State = 'connecting' | 'ready' | 'draining' | 'gone';

export class Session implements CallConnection {
  readonly address: Address;
  /** Whether the member had a leader in its last status. */
  hasLeader = true;
  /** The member reports its status only to the role root, which this user lacks. */
  isStatusDenied = false;
  /** The peer has ended the connection on purpose, which does not mean that the member has failed. */
  isDismissed = false;
  /** Called repeatedly while a call has had no response for LIMITS.lostWriteMs. */
  onLate: (() => void) | undefined;
  private readonly pings: PingBackoff;
  private readonly transport: Transport;
  private readonly onReady: () => void;
  private readonly onEnd: (session: Session, reason: string) => void;
  private readonly calls = new Set<Call>();
  private readonly writes = new LostWrites(() => {
    this.queryTerm();
    this.onLate?.();
  });
  /** The login token of the last call. */
  private token = '';
  /** The query of the Raft term that is in progress. */
  private query: Call | undefined;
  private state: State = 'connecting';
  private currentPing: (Ping & { readonly sentAt: number }) | undefined;
  /** etcd has sent a response since the last ping, so another ping is allowed. */
  private respondedSincePing = false;

  /** `onEnd` is called once, when the connection accepts no more calls. */
  private constructor(
    connect: (events: TransportEvents) => Transport,
    pings: PingBackoff,
    address: Address,
    onReady: () => void,
    onEnd: (session: Session, reason: string) => void,
  ) {
    this.address = address;
    this.onReady = onReady;
    this.onEnd = onEnd;
    this.pings = pings;
    this.transport = connect({
      ready: () => this.ready(),
      goingAway: () => {
        this.isDismissed = true;
        this.retire('the member is going away');
      },
      lost: (reason) => {
        if (pings.slowDownIfAsked(reason)) this.isDismissed = true;
        this.cut(reason);
      },
    });
  }

  /** Opens a connection. Fails with a `rejected` ShardError. */
  static open(
    access: Access,
    address: Address,
    timeoutMs: number,
    onEnd: (session: Session, reason: string) => void = () => undefined,
    openTransport: OpenTransport = openFrameConnection,
  ): Promise<Session> {
    return new Promise((resolve, reject) => {
      let certificates: Certificates | undefined;
      try {
        if (access.tls) certificates = access.certificates();
      } catch (error) {
        const { message } = error as Error;
        reject(neverSent(message, { address: address.label, reason: 'file', cause: error }));
        return;
      }
      let ready = false;
      const begin = () => {
        clearTimeout(timer);
        ready = true;
        resolve(session);
      };
      const connect = (events: TransportEvents): Transport => openTransport(address, certificates, events);
      const session = new Session(connect, access.pings, address, begin, (ended, reason) => {
        clearTimeout(timer);
        if (ready) onEnd(ended, reason);
        else reject(neverSent(reason, { address: address.label }));
      });
      const timer = setTimeout(() => {
        // Wait for one more turn of the event loop: if this thread was busy, the response may be in the
        // socket.
        setImmediate(() => !ready && session.cut(`no connection within ${timeoutMs} ms`));
      }, timeoutMs);
    });
  }

  private ready(): void {
    if (this.state !== 'connecting') return;
    this.state = 'ready';
    this.onReady();
  }

  /** Whether new calls are possible. */
  get usable(): boolean {
    return this.state === 'ready' && this.transport.isOpen;
  }

  /**
   * Sends the pieces one after the other as one request, and resolves with the
   * response message. The caller must not change the pieces before the
   * promise settles.
   */
  call(
    path: string,
    token: string,
    pieces: readonly Uint8Array[],
    timeoutMs: number,
    needsLeader = false,
  ): Promise<Uint8Array> {
    this.token = token;
    return new Promise((resolve, reject) => {
      this.send(new Call(this, timeoutMs, resolve, reject), { path, token, pieces, timeoutMs, needsLeader });
    });
  }

  private send(call: Call, request: Request): void {
    this.calls.add(call);
    this.writes.begin(call);
    try {
      this.transport.request(request, call);
    } catch (error) {
      call.notSent(error as Error);
    }
  }

  /**
   * Queries the Raft term, which every response header contains. The member responds on its own, even
   * without a leader.
   */
  private queryTerm(): void {
    if (this.query !== undefined || !this.usable) return;
    const ignore = () => {};
    this.query = new Call(this, TERM_QUERY_MS_MAX, ignore, ignore);
    const request = {
      path: this.isStatusDenied ? Method.range : Method.status,
      token: this.token,
      pieces: this.isStatusDenied ? encodeProbe({ serializable: true }) : [encodeEmpty()],
      timeoutMs: TERM_QUERY_MS_MAX,
    };
    this.send(this.query, request);
  }

  /**
   * Sends a ping, or returns the last one if it is too early for another. `responded` becomes true when
   * the peer replies.
   */
  ping(): Ping {
    const now = performance.now();
    const last = this.currentPing;
    const isExempt = this.respondedSincePing && !this.pings.isSlowed;
    const maySend =
      last === undefined || (last.responded && (isExempt || now - last.sentAt > this.pings.intervalMs));
    if (!maySend) return last ?? { responded: false };
    const ping = { responded: false, sentAt: now };
    this.currentPing = ping;
    this.respondedSincePing = false;
    this.transport.ping(() => (ping.responded = true));
    return ping;
  }

  /** Removes a call that has ended. @param message its response, if it succeeded */
  release(call: Call, hasResponse: boolean, message?: Uint8Array): void {
    if (call === this.query) this.query = undefined;
    else this.respondedSincePing ||= hasResponse;
    this.calls.delete(call);
    this.writes.end(call);
    if (message !== undefined) this.writes.observeTerm(raftTermOf(message));
    if (this.state === 'draining' && this.calls.size === 0) this.cut('drained');
  }

  /** Accepts no new calls; open ones may finish. */
  retire(reason: string): void {
    if (this.state !== 'ready') return;
    this.state = 'draining';
    this.onEnd(this, reason);
    if (this.calls.size === 0) this.cut(reason);
  }

  /** Closes the socket immediately. Data that the kernel does not have yet is never sent. */
  cut(reason: string): void {
    if (this.state === 'gone') return;
    const before = this.state;
    this.state = 'gone';
    this.transport.destroy();
    this.writes.stop();
    const detail = this.hasLeader ? reason : `the member has no leader; ${reason}`;
    for (const call of this.calls) call.lost(detail);
    if (before !== 'draining') this.onEnd(this, reason);
  }
}
