/**
 * The receiving end of a link between processes (cluster/peers/link.ts is the sending end). Over
 * it another process forwards ops for slots that this process owns.
 *
 *   handshake ─► open ─► closed    by a failed handshake (4003) or a slow one (4008),
 *                                  a malformed frame (1003, 1007, 1009), silence, a
 *                                  newer link of the same process (4004), overdue
 *                                  requests (1011), shutdown (1012), or the peer
 *
 * Nothing is read from a closed link. So an op that the sender gave up with the old link
 * cannot arrive after the ops of the new one.
 *
 * A wait or watch stops counting as open after its first response, and then stays with a worker until its
 * final response. When the socket closes, the workers are notified that the clients of its waits and watches
 * are no longer reachable over it.
 *
 * An op is rejected with `not_owner`, without effect, when
 *   - routing says that this process does not own the slot
 *   - it is too old: its sender may have given it up
 *   - an earlier op for its slot was rejected on this socket, and the sender did not know
 *     that yet: the rejected op must take effect first
 */
import type { Clock } from '../../../platform/clock.ts';
import { isLoopback } from '../../../platform/config/urls/address.ts';
import type { ErrorCode } from '../../../platform/errors.ts';
import { LIMITS } from '../../../platform/limits.ts';
import { boundFor, isUpkeep, Kind, Op, OpFlag } from '../../../platform/op.ts';
import type { Log } from '../../../platform/log.ts';
import type { Report } from '../../../cluster/peers/health-report.ts';
import { BacklogReporter, type OwnBacklog } from '../../../cluster/peers/backlog.ts';
import {
  FrameReader,
  writeBacklog,
  writeNotOwner,
  writePong,
  writeReport,
} from '../../../cluster/peers/frame.ts';
import { Acceptor, type PeerIdentity, type RandomBytes } from '../../../cluster/peers/handshake.ts';
import { writeJsonResponse } from '../../../protocol/binary/json-response.ts';
import {
  RESPONSE_ID_AT,
  RESPONSE_STATUS_AT,
  ResponseBytes,
  FINAL_STATUS_MIN,
} from '../../../protocol/binary/response.ts';
import { writeRejection } from '../../../protocol/binary/rejection.ts';
import { readQuery } from '../../../protocol/binary/queries.ts';
import type { Connection, Connections } from '../../connections/connections.ts';
import { bytesOf, type Payload } from '../listeners/listener.ts';
import { ForwardedWaits } from './forwarded-waits.ts';

/** The sending side of the socket, real or simulated. Nothing is sent after `gone`. */
export interface PeerWriter {
  send(message: Uint8Array, isBinary: boolean): void;
  /** Sends a close frame after everything sent before. */
  end(code: number, reason: string): void;
  cut(): void;
  gone(): void;
}

/** The part of routing that a peer socket needs (cluster/routing/routing.ts). */
export interface PeerRouting {
  /** Number of slots in the cluster. */
  readonly slots: number;
  /** Returns false if `term` is not a term of this process, or has lost the slot. */
  submitForwarded(op: Op, term: string): boolean;
  /** The connection is closed, and workers may still have waits or watches of it. */
  connectionClosed(connection: number): void;
}

export interface PeerContext {
  readonly connections: Pick<Connections, 'open' | 'add' | 'remove' | 'full' | 'flushLater' | 'overloaded'>;
  readonly routing: PeerRouting;
  readonly clock: Clock;
  readonly requestTimeoutMs: number;
  readonly identity: PeerIdentity;
  readonly randomBytes: RandomBytes;
  /** What the sender is told. */
  readonly backlog?: OwnBacklog | undefined;
  readonly peers: InboundPeers;
  /** Returns what this process reports about its health; undefined for a gateway. */
  readonly ownReport: () => Report | undefined;
  /** Returns this process's activity counters since startup, as JSON. */
  activity(historyMs: number): string;
  /** Like `relayed`, for the findings on the cluster's health. Returns undefined for any other call. */
  readonly findings?: (call: string) => string | undefined;
  /** Handles the JSON of a gateway's call, and returns that of its result. Never rejects. */
  readonly relayed?: ((call: string) => Promise<string>) | undefined;
  /**
   * Replaces the list of slots that requests of the peer `process` wait for. It is cleared
   * when the socket closes.
   */
  peerWants(process: string, slots: Uint16Array): void;
  readonly log: Log<'warn'>;
}

/**
 * The largest frame that a peer sends. It fits a full frame, one more forward, and the list of slots in
 * demand.
 */
export const PEER_FRAME_BYTES_MAX = LIMITS.frameBytesMax;

const NO_SLOTS = new Uint16Array(0);

const op = new Op();

export class PeerSocket implements Connection {
  private readonly context: PeerContext;
  private readonly writer: PeerWriter;
  private readonly address: string;
  private readonly number: number;
  private state: 'handshake' | 'open' | 'closed' = 'handshake';
  private readonly acceptor: Acceptor;
  private readonly reader: FrameReader;
  private heardAt: number;
  /**
   * The number of `not_owner` responses so far, and for each slot the number of its latest one, until the
   * sender has acknowledged it.
   */
  private rejections = 0;
  private readonly rejected = new Map<number, number>();
  /** Number of open requests. */
  private open = 0;
  /** Counters for detecting overdue requests: see `sweep`. */
  private received = 0;
  private responded = 0;
  private mark = 0;
  private markedAt = 0;
  private readonly waits = new ForwardedWaits();
  /** Responses written by this front, until they are flushed. */
  private readonly own = new ResponseBytes();
  private flushing = false;
  private readonly reporter = new BacklogReporter();
  private hasDemand = false;
  private sentReport: Report | undefined;

  /**
   * @param address IP address of the peer
   * @param certificate SHA-256 of the certificate that the peer was shown, or undefined without TLS
   */
  constructor(context: PeerContext, writer: PeerWriter, address: string, certificate?: Uint8Array) {
    this.context = context;
    this.writer = writer;
    this.address = address;
    this.acceptor = new Acceptor(context.identity, context.randomBytes, certificate);
    this.reader = new FrameReader(context.routing.slots);
    this.heardAt = context.clock.now();
    this.number = context.connections.add(this);
  }

  /** Id of the process at the other end; '' until the handshake has proved it. */
  get process(): string {
    return this.state === 'open' ? this.acceptor.opener : '';
  }

  get isBusy(): boolean {
    return this.open >= LIMITS.unreadForwardsMin;
  }

  /** When the last frame arrived. */
  get lastHeardAt(): number {
    return this.heardAt;
  }

  /** The peer's last report on this socket. */
  get report(): Report | undefined {
    return this.reader.report;
  }

  /** Handles a frame. Its memory is only valid during the call. */
  message(message: Payload, isBinary: boolean): void {
    if (this.state === 'closed') return;
    if (!isBinary) return this.finish(1003, 'only binary frames are allowed between processes');
    if (message.byteLength > PEER_FRAME_BYTES_MAX) return this.finish(1009, 'the frame is too large');
    const now = this.context.clock.now();
    this.heardAt = now;
    const bytes = bytesOf(message);
    if (this.state === 'handshake') return this.handshake(bytes, now);
    const { reader } = this;
    const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
    if (!reader.begin(bytes, view, op)) return this.finish(1007, 'the frame is malformed');
    if (!this.acknowledge(reader.seenRejections))
      return this.finish(1007, 'the frame acknowledges rejections that were never sent');
    if (reader.wanted !== undefined) this.want(reader.wanted);
    this.flushing = true;
    if (reader.count === 0) this.respondToPing(now);
    else this.take(now);
    this.reportBacklog();
    this.flushing = false;
    this.flush();
  }

  responses(source: ResponseBytes, at: number, end: number): void {
    const { view } = source;
    let count = 0;
    for (let next = at; next < end; next += view.getUint32(next, true)) {
      const status = view.getUint16(next + RESPONSE_STATUS_AT, true);
      if (status >= FINAL_STATUS_MIN && this.waits.size === 0) count++;
      else if (this.waits.isFirstResponse(view.getUint32(next + RESPONSE_ID_AT, true), status)) count++;
    }
    this.countResponded(count);
    this.writer.send(source.bytes.subarray(at, end), true);
    this.reportBacklog();
  }

  reject(id: number, code: ErrorCode): void {
    this.waits.forget(id);
    this.countResponded(1);
    writeRejection(this.own, id, code);
    this.flushLater();
  }

  /**
   * Responds that this process does not own the slot and that nothing was done. `op.id` is the id of the
   * forward.
   */
  notOwner(op: Op): void {
    this.rejections = (this.rejections + 1) >>> 0;
    this.rejected.set(op.slot, this.rejections);
    this.waits.forget(op.id);
    this.countResponded(1);
    writeNotOwner(this.own, op);
    this.flushLater();
  }

  flush(): void {
    this.flushing = false;
    if (this.own.length === 0) return;
    this.writer.send(this.own.bytes.subarray(0, this.own.length), true);
    this.own.reset();
  }

  /**
   * Detects overdue requests in the same way as BinarySocket. Waits are left out, because their sender
   * monitors and resends them.
   */
  sweep(now: number, overdue: number): void {
    if (this.state === 'handshake' && now - this.heardAt > LIMITS.peerSilenceMs) {
      return this.finish(4008, 'the handshake took too long');
    }
    if (this.state === 'open' && now - this.heardAt > 2 * LIMITS.peerSilenceMs) {
      this.end();
      return this.writer.cut();
    }
    if (this.responded + this.waits.awaitingResponse >= this.mark) {
      this.mark = this.received;
      this.markedAt = now;
    } else if (this.markedAt < overdue) {
      this.finish(1011, 'requests got no response in time');
    }
  }

  shutDown(): void {
    this.finish(1012, 'this process is shutting down');
  }

  /** Closes this link because the same process has opened a newer one. */
  replaced(): void {
    this.finish(4004, 'a newer link of this process is up');
  }

  /** The socket is closed. Open requests continue, but their responses are dropped. */
  closed(): void {
    const { connections, peers } = this.context;
    this.writer.gone();
    peers.left(this.acceptor.opener, this);
    this.end();
    connections.remove(this.number);
    connections.open -= this.open;
    this.open = 0;
  }

  private handshake(bytes: Uint8Array, now: number): void {
    if (this.context.identity.key === undefined && !isLoopback(this.address)) {
      return this.rejectPeer('without a cluster key only loopback addresses are accepted');
    }
    const step = this.acceptor.message(bytes, now);
    if (step.kind === 'rejected') return this.rejectPeer(step.reason);
    if (step.kind === 'done') {
      this.context.peers.joined(this.acceptor.opener, this);
      this.state = 'open';
    }
    if (step.send !== undefined) this.writer.send(step.send, true);
  }

  private rejectPeer(reason: string): void {
    const { peers, log } = this.context;
    if (peers.firstRejection(reason, this.address)) {
      log.warn({ address: this.address, reason }, 'rejected a link from another process');
    }
    this.finish(4003, reason);
  }

  private respondToPing(now: number): void {
    const report = this.context.ownReport();
    if (report !== undefined && report !== this.sentReport) writeReport(this.own, report);
    this.sentReport = report;
    writePong(this.own, now);
  }

  private reportBacklog(): void {
    const { backlog, peers } = this.context;
    const report = backlog && this.reporter.next(this.received, this.open, peers.senders, backlog);
    if (report === undefined) return;
    writeBacklog(this.own, report);
    this.flushLater();
  }

  private take(now: number): void {
    const { connections, routing, requestTimeoutMs } = this.context;
    const { reader, number } = this;
    const { count, seenRejections } = reader;
    this.open += count;
    this.received += count;
    connections.open += count;
    const isFull = this.isFullFor(Kind.acquire);
    const isFullForUpkeep = this.isFullFor(Kind.release);
    // The true age is never more than this, so a request that its sender may have given up on never counts as
    // fresh.
    const ageMs = now - reader.sentAt;
    const isTooOld = ageMs > Math.min(LIMITS.peerSilenceMs, requestTimeoutMs / 2);
    // One more, because `waitedMs` is rounded down.
    const transitMs = isTooOld ? 0 : Math.max(0, Math.ceil(ageMs)) + 1;
    while (reader.next(op)) {
      if (isFull && (isFullForUpkeep || !isUpkeep(op.kind))) {
        this.reject(op.id, connections.overloaded());
        continue;
      }
      const waitedMs = op.receivedAt;
      op.connection = number;
      op.flags |= OpFlag.forwarded;
      op.receivedAt = now - waitedMs;
      op.transitMs = transitMs;
      const isFresh =
        !isTooOld && waitedMs + ageMs <= requestTimeoutMs && !this.wouldOvertake(op.slot, seenRejections);
      if (!isFresh) {
        this.notOwner(op);
        continue;
      }
      const query = op.kind === Kind.list ? readQuery(op) : undefined;
      if (query?.type === 'activity') {
        this.countResponded(1);
        writeJsonResponse(this.own, op.id, this.context.activity(query.historyMs));
        continue;
      }
      if (query?.type === 'relay') void this.serveRelayed(op.id, query.call);
      else if (op.isWaitOrWatch && !this.waits.add(op.id)) this.reject(op.id, connections.overloaded());
      else if (!routing.submitForwarded(op, reader.term)) this.notOwner(op);
    }
  }

  private isFullFor(kind: number): boolean {
    return this.open > boundFor(kind, LIMITS.peerRequestsMax) || this.context.connections.full(0, kind);
  }

  /** The call doesn't count as an open request, so that a slow audit log can't make the link overdue. */
  private async serveRelayed(id: number, call: string): Promise<void> {
    this.countResponded(1);
    const result = this.context.findings?.(call) ?? (await this.context.relayed?.(call)) ?? '{}';
    if (this.state === 'closed') return;
    writeJsonResponse(this.own, id, result);
    this.flushLater();
  }

  /** Records that the sender has seen the first `seen` rejections. Returns false if fewer were sent. */
  private acknowledge(seen: number): boolean {
    if (seen === this.rejections) this.rejected.clear();
    return ((this.rejections - seen) | 0) >= 0;
  }

  private wouldOvertake(slot: number, seen: number): boolean {
    if (this.rejected.size === 0) return false;
    const last = this.rejected.get(slot);
    return last !== undefined && ((last - seen) | 0) > 0;
  }

  private countResponded(count: number): void {
    this.open -= count;
    this.responded += count;
    this.context.connections.open -= count;
  }

  private flushLater(): void {
    if (this.flushing) return;
    this.flushing = true;
    this.context.connections.flushLater(this);
  }

  private finish(code: number, reason: string): void {
    if (this.state === 'closed') return;
    this.flush();
    this.end();
    this.writer.end(code, reason);
  }

  private want(slots: Uint16Array): void {
    this.hasDemand = slots.length > 0;
    this.context.peerWants(this.acceptor.opener, slots);
  }

  /** Stops reading. A newer socket of the same process reports its own list of slots in demand. */
  private end(): void {
    this.state = 'closed';
    if (this.hasDemand) this.want(NO_SLOTS);
    if (this.waits.size === 0) return;
    this.waits.clear();
    this.context.routing.connectionClosed(this.number);
  }
}

const REJECTIONS_KEPT_MAX = 1_000;

/** The peers with a link to this process: one socket for each. */
export class InboundPeers {
  /** The busy links at the last sweep, or 1. */
  senders = 1;
  private readonly sockets = new Map<string, PeerSocket>();
  /** Rejections that were already logged: address and reason. */
  private readonly rejections = new Set<string>();

  get count(): number {
    return this.sockets.size;
  }

  countSenders(): void {
    this.senders = Math.max(1, [...this.sockets.values()].filter((socket) => socket.isBusy).length);
  }

  joined(process: string, socket: PeerSocket): void {
    const older = this.sockets.get(process);
    this.sockets.set(process, socket);
    older?.replaced();
  }

  left(process: string, socket: PeerSocket): void {
    if (this.sockets.get(process) === socket) this.sockets.delete(process);
  }

  openSocketOf(process: string): PeerSocket | undefined {
    const socket = this.sockets.get(process);
    return socket?.process === process ? socket : undefined;
  }

  /** The processes that sent something at or after `since`. */
  heardSince(since: number): string[] {
    const heard: string[] = [];
    for (const [process, socket] of this.sockets) {
      if (socket.process !== '' && socket.lastHeardAt >= since) heard.push(process);
    }
    return heard;
  }

  /** Whether this rejection should be logged: once for each reason and address. */
  firstRejection(reason: string, address: string): boolean {
    const line = `${address} ${reason}`;
    if (this.rejections.has(line)) return false;
    if (this.rejections.size === REJECTIONS_KEPT_MAX) this.rejections.clear();
    this.rejections.add(line);
    return true;
  }
}
