/**
 * The link to one peer. It sends ops in frames to the process that owns their slots, and receives the
 * responses (frame.ts). It does no I/O itself: the wire, the clock and the end-of-turn scheduler are
 * injected.
 *
 *   barred    never connects: there is no cluster key, and the address is not a
 *             loopback address
 *   waiting ─► opening ─► greeting ─► up
 *      ▲          │      (handshake)   │      the wire closed, brought no message
 *      └──────────┴───────────┴────────┘      for too long, or a malformed one
 *   closed    final: the peer is gone, or this process stops
 *
 * The states of a forward:
 *
 *   collected   It is in the open frame, which is sent at the end of the event-loop
 *               turn. If the wire breaks before that, the op had no effect and goes
 *               back to routing.
 *   in flight   It was handed to the wire, and is never sent again. It ends with its
 *               response (after `not_owner` it goes back to routing), or is abandoned
 *               when its time is over or the wire breaks. Then its outcome is unknown.
 *   attached    A wait or watch that received its first response, so newer ops of the slot
 *               no longer wait for it. It ends with its final response, or is abandoned
 *               when the wire breaks or the peer no longer owns the slot.
 *
 * Only a link that is `up` accepts forwards. A retired link gets no new forwards from peers.ts, and
 * closes after the last response.
 */
import type { Clock } from '../../platform/clock.ts';
import { isLoopbackAddress } from '../../platform/config/urls/address.ts';
import { CODES, type ErrorCode } from '../../platform/errors.ts';
import { LIMITS } from '../../platform/limits.ts';
import { boundFor, Kind, Op } from '../../platform/op.ts';
import type { Log } from '../../platform/log.ts';
import { backoffMs } from '../../platform/backoff.ts';
import {
  RESPONSE_ID_AT,
  RESPONSE_STATUS_AT,
  ResponseBytes,
  Event,
  FINAL_STATUS_MIN,
} from '../../protocol/binary/response.ts';
import { RESPONSE_CODE_AT } from '../../protocol/binary/response-peek.ts';
import type { Report } from './health-report.ts';
import { LinkBacklog } from './backlog.ts';
import {
  BACKLOG,
  countResponses,
  FRAME_SEAL_BYTES,
  FrameWriter,
  NO_FORWARD,
  readBacklog,
  readNotOwner,
  readPong,
  readReport,
  REPORT,
  reportFrame,
} from './frame.ts';
import { isAddressReused, Opener, type PeerIdentity, type RandomBytes } from './handshake.ts';
import { InFlight } from './in-flight.ts';
import { Pings } from './pings.ts';
import { ResponseGroups, type Deliver } from './response-groups.ts';
import { WantedSlotsUpdate } from './wanted-slots-update.ts';
import type { OpenWire, Wire } from './wire.ts';

/** A process, the HOST:PORT at which peers can reach it, and whether it uses TLS. */
export interface PeerAddress {
  readonly id: string;
  readonly address: string;
  readonly tls?: boolean;
}

/** How an attempt to connect showed that the peer is no longer at its address. */
export type Vacated = 'connection_refused' | 'address_reused';

export type LinkState = 'barred' | 'waiting' | 'opening' | 'greeting' | 'up' | 'closed';

/** The part of routing that a link reports to (cluster/routing/routing.ts). */
export interface ForwardRouting {
  /** A forward completed, was attached or was abandoned. Called once per forward, except for listings. */
  forwardDone(slot: number): void;
  /**
   * The peer doesn't own the slot, or the op was never sent. The op is unchanged; no `forwardDone`
   * follows.
   */
  returned(op: Op, sequence: number): void;
  /** The link to `process` is up, so ops that were waiting for it can be sent. */
  linkUp(process: string): void;
  countError(kind: number, code: ErrorCode): void;
}

export interface LinkSettings {
  readonly identity: PeerIdentity;
  readonly requestTimeoutMs: number;
  readonly clock: Clock;
  readonly open: OpenWire;
  readonly routing: ForwardRouting;
  readonly deliver: Deliver;
  /** Runs a function at the end of the event-loop turn (`setImmediate`). */
  readonly defer: (run: () => void) => void;
  /** Returns a number in [0, 1), used as jitter for reconnects. */
  readonly random: () => number;
  readonly randomBytes: RandomBytes;
  /** The interval between pings while nothing is forwarded. */
  readonly idlePingMs: number;
  /** Returns what this process reports to its peers; undefined for a gateway. */
  readonly ownReport: () => Report | undefined;
  readonly log: Log<'info' | 'warn'>;
}

const RETRY_MS_MAX = 4 * LIMITS.peerConnectMs;
/** How long a peer that lost a slot has to send the last responses to its waits and watches. */
const LAST_WAIT_RESPONSES_MS = LIMITS.termPollMs;
/** The longest extra time to wait for the owner's own response to a request that has timed out. */
const LAST_RESPONSE_MS_MAX = 500;

export class PeerLink {
  readonly process: string;
  readonly address: string;
  private readonly tls: boolean;
  state: LinkState = 'waiting';
  /** Why the link is not up, in human-readable form. */
  detail = '';
  /** Undefined unless the last attempt to connect showed that the peer has left its address. */
  vacated: Vacated | undefined;
  /** When the last message of the authenticated peer arrived. */
  heardAt = -Infinity;
  /** The peer's last report on the current wire. */
  report: Report | undefined;
  private sentReport: Report | undefined;
  private readonly pings: Pings;
  private readonly settings: LinkSettings;
  private readonly onVacated: () => void;
  /** Age at which a forward without a response is abandoned. */
  private readonly giveUpAfterMs: number;
  private wire: Wire | undefined;
  private opener: Opener | undefined;
  private retiring = false;
  private readonly inFlight = new InFlight();
  readonly backlog = new LinkBacklog(this.inFlight);
  private readonly frame = new FrameWriter();
  private readonly groups = new ResponseGroups();
  /** The frame of responses that is being read. */
  private readonly source = new ResponseBytes(new ArrayBuffer(0));
  /** Error responses that this process generates for abandoned forwards. */
  private readonly ownResponses = new ResponseBytes();
  private readonly op = new Op();
  /** When the first forward was put into the open frame. */
  private frameBegunAt = 0;
  private deferred = false;
  private readonly wanted = new WantedSlotsUpdate();
  private seenRejections = 0;
  /** A lower bound on the peer's clock minus this process's clock. */
  private clockOffset = 0;
  private failures = 0;
  /** When the link began to connect, or came up. */
  private since = 0;
  private retryAt = -Infinity;
  private lastMessageAt = 0;
  private readonly endOfTurn = (): void => {
    this.deferred = false;
    this.flush();
  };

  constructor(settings: LinkSettings, { id, address, tls = false }: PeerAddress, onVacated: () => void) {
    this.settings = settings;
    this.onVacated = onVacated;
    this.process = id;
    this.address = address;
    this.tls = tls;
    this.pings = new Pings(settings.idlePingMs);
    this.giveUpAfterMs =
      settings.requestTimeoutMs + Math.min(LAST_RESPONSE_MS_MAX, settings.requestTimeoutMs / 2);
    if (settings.identity.key === undefined && !isLoopbackAddress(address)) {
      this.state = 'barred';
      this.setDetail('without a cluster key this process connects only to loopback addresses');
    } else {
      this.connect(settings.clock.now());
    }
  }

  /** Number of forwards without a final response. */
  get open(): number {
    return this.inFlight.count;
  }

  /** When the response to the oldest open ping was due. A link that is not up is always overdue. */
  get pongDueAt(): number {
    return this.state === 'up' ? this.pings.pongDueAt : -Infinity;
  }

  /** Forwards the op to `term` of the peer. The op is only valid during the call. */
  forward(term: string, op: Op): 'taken' | 'noLink' | 'full' {
    if (this.state !== 'up') return 'noLink';
    const { inFlight, frame } = this;
    const isFull = inFlight.isFullFor(op.kind) || (op.isWaitOrWatch && inFlight.isFullOfWaits);
    if (isFull || this.wire!.unsent + frame.length > boundFor(op.kind, LIMITS.peerBacklogBytesMax))
      return 'full';
    // Reads the clock only once per frame. A later op then counts as received when the frame was begun.
    // That is slightly too early, which is safe: the client is promised less time than the claim lasts.
    if (frame.length === 0) this.frameBegunAt = this.settings.clock.now();
    frame.add(term, op, inFlight.add(op), this.frameBegunAt - op.receivedAt);
    this.backlog.sent++;
    if (frame.length >= FRAME_SEAL_BYTES) this.flush();
    else this.flushLater();
    return 'taken';
  }

  /**
   * Sets the slots that this process's requests are waiting for, in ascending order. The next frame
   * carries them.
   */
  setWantedSlots(slots: Uint16Array): void {
    this.wanted.set(slots);
    if (this.state === 'up') this.flushLater();
  }

  /** Abandons all forwards for these slots, because the peer will not respond to them. */
  abandon(slots: ReadonlySet<number>): void {
    // Flushes first: the open frame's forwards are abandoned too, and must not be sent afterwards.
    if (this.state === 'up') this.flush();
    this.giveUp(this.inFlight.ofSlots(slots));
  }

  /**
   * The peer no longer owns these slots. Abandons their waits and watches after a grace period for
   * final responses.
   */
  endWaitsAndWatches(slots: ReadonlySet<number>): void {
    this.inFlight.limitAge(slots, this.settings.clock.now() + LAST_WAIT_RESPONSES_MS - this.giveUpAfterMs);
  }

  /** See `Peers.sweep`. */
  sweep(now: number, stalledMs: number): void {
    this.lastMessageAt += stalledMs;
    if (this.state === 'waiting' && now >= this.retryAt) this.connect(now);
    else if (this.state === 'up') this.sweepUp(now);
    else if (this.wire !== undefined && now - this.since > LIMITS.peerSilenceMs)
      this.down('no response', now);
    if (this.retiring && this.inFlight.count === 0) this.close();
  }

  /** The peer has left the cluster. Waits for its last responses, then closes. */
  retire(): void {
    this.retiring = true;
    if (this.inFlight.count === 0) this.close();
  }

  /** The peer has rejoined the cluster. Returns false if the link is already closed. */
  resume(): boolean {
    if (this.state === 'closed') return false;
    this.retiring = false;
    if (this.state === 'up') this.settings.routing.linkUp(this.process);
    return true;
  }

  /** Closes the link and abandons all forwards immediately. */
  close(): void {
    if (this.state === 'closed') return;
    this.retiring = true;
    this.down('closed', this.settings.clock.now());
  }

  private connect(now: number): void {
    const { settings } = this;
    this.state = 'opening';
    this.since = now;
    this.opener = new Opener(settings.identity, this.process, settings.randomBytes);
    try {
      const events = {
        opened: () => this.wire === wire && this.sendHello(),
        message: (frame: Uint8Array<ArrayBuffer>) => this.wire === wire && this.onMessage(frame),
        closed: (reason: string) => this.wire === wire && this.down(reason, settings.clock.now()),
      };
      const wire: Wire = settings.open(this.address, events, this.tls);
      this.wire = wire;
    } catch (error) {
      this.down((error as Error).message, now);
    }
  }

  private sendHello(): void {
    this.state = 'greeting';
    this.wire!.send(this.opener!.hello(this.wire!.certificate));
  }

  private onMessage(frame: Uint8Array<ArrayBuffer>): void {
    const now = this.settings.clock.now();
    this.lastMessageAt = now;
    if (this.state === 'greeting') return this.onHandshakeMessage(frame, now);
    this.heardAt = now;
    this.backlog.isSilent = false;
    const { source } = this;
    source.bytes = frame;
    source.view = new DataView(frame.buffer, frame.byteOffset, frame.length);
    source.length = frame.length;
    const fault = countResponses(source) < 0 ? 'malformed responses' : this.handleResponses(now);
    this.groups.deliver(source, this.settings.deliver);
    if (fault !== '') this.down(fault, now);
  }

  private onHandshakeMessage(message: Uint8Array, now: number): void {
    const opener = this.opener!;
    const step = opener.message(message);
    if (step.kind === 'rejected') return this.down(step.reason, now);
    if (step.send !== undefined) this.wire!.send(step.send);
    if (step.kind === 'send') return;
    this.state = 'up';
    this.detail = '';
    this.vacated = undefined;
    this.heardAt = now;
    this.since = now;
    this.pings.restart(now);
    this.backlog.restart();
    this.report = undefined;
    this.sentReport = undefined;
    this.seenRejections = 0;
    if (this.wanted.restart()) this.flushLater();
    this.clockOffset = opener.acceptorNow - now;
    this.settings.log.info({ process: this.process, address: this.address }, 'connected to a peer');
    this.settings.routing.linkUp(this.process);
  }

  /** Matches each response in the frame with its forward. Returns '' or what is wrong with the frame. */
  private handleResponses(now: number): string {
    const { source, inFlight } = this;
    const { view, length } = source;
    for (let at = 0; at < length;) {
      const end = at + view.getUint32(at, true);
      const id = view.getUint32(at + RESPONSE_ID_AT, true);
      const status = view.getUint16(at + RESPONSE_STATUS_AT, true);
      if (status < FINAL_STATUS_MIN) {
        this.handleInterim(id, status, at, end);
      } else if (view.getUint8(at + RESPONSE_CODE_AT) === CODES.not_owner.wire) {
        if (!this.handleNotOwner(at, end)) return 'a rejection that does not match its forward';
      } else if (id === NO_FORWARD) {
        const peerNow = readPong(source, at, end);
        if (Number.isNaN(peerNow)) return 'a response without a request';
        this.clockOffset = peerNow - now;
        this.pings.responded(now);
        this.backlog.distanceMs = this.pings.fastestMs ?? 0;
      } else if (id === BACKLOG) {
        if (!this.handleBacklog(at, end)) return 'a malformed backlog';
      } else if (id === REPORT) {
        this.report = readReport(source, at, end);
        if (this.report === undefined) return 'a malformed report';
      } else {
        const i = inFlight.find(id);
        if (i >= 0) {
          view.setUint32(at + RESPONSE_ID_AT, inFlight.id[i], true);
          this.groups.add(inFlight.connection[i], at, end);
          this.finish(i);
        }
      }
      at = end;
    }
    return '';
  }

  private handleBacklog(at: number, end: number): boolean {
    this.backlog.report = readBacklog(this.source, at, end);
    return this.backlog.report !== undefined;
  }

  /** Handles an interim response or a claim's event. The id of an event is the connection that it is for. */
  private handleInterim(id: number, status: number, at: number, end: number): void {
    const { source, inFlight } = this;
    if (status > Event.changed && status !== Event.released) {
      source.view.setUint32(at + RESPONSE_ID_AT, NO_FORWARD, true);
      this.groups.add(id, at, end);
      return;
    }
    const i = inFlight.find(id);
    if (i < 0) return;
    source.view.setUint32(at + RESPONSE_ID_AT, inFlight.id[i], true);
    this.groups.add(inFlight.connection[i], at, end);
    // An early release stays in flight, so it times out, and newer ops of its slot wait for it if the owner changes.
    if (status !== Event.released && inFlight.attach(i)) this.settings.routing.forwardDone(inFlight.slot[i]);
  }

  /**
   * Routes an op again after the peer rejected it with `not_owner`. Returns false if the rejection is
   * malformed.
   */
  private handleNotOwner(at: number, end: number): boolean {
    // The open frame may contain newer ops for the slot. Sending it with the old `seenRejections` makes
    // the peer reject those ops too, so that they cannot overtake this one.
    this.flush();
    this.seenRejections = (this.seenRejections + 1) >>> 0;
    const { op, inFlight, source } = this;
    if (!readNotOwner(source, at, end, op)) return false;
    const i = inFlight.find(op.id);
    if (i < 0) return true;
    if (op.kind !== inFlight.kind[i] || op.slot !== inFlight.slot[i] || inFlight.isAttached(i)) return false;
    this.returnToRouting(i, op);
    return true;
  }

  private returnToRouting(i: number, op: Op): void {
    this.inFlight.restore(i, op);
    this.inFlight.remove(i);
    this.settings.routing.returned(op, this.inFlight.sequence[i]);
  }

  private finish(i: number): void {
    const { inFlight } = this;
    const slot = inFlight.slot[i];
    const isDone = inFlight.kind[i] === Kind.list || inFlight.isAttached(i);
    inFlight.remove(i);
    if (!isDone) this.settings.routing.forwardDone(slot);
  }

  private flushLater(): void {
    if (this.deferred) return;
    this.deferred = true;
    this.settings.defer(this.endOfTurn);
  }

  private flush(): void {
    if (this.state !== 'up') return;
    const wanted = this.takeWantedUpdate();
    if (this.frame.length === 0) {
      if (wanted === undefined) return;
      this.frameBegunAt = this.settings.clock.now();
      this.pings.sent(this.frameBegunAt);
    } else {
      this.pings.hasForwarded = true;
    }
    this.wire!.send(this.frame.seal(this.seenRejections, this.frameBegunAt + this.clockOffset, wanted));
  }

  /**
   * Returns the wanted slots if they have changed. A slow peer gets only the latest list, once it has
   * caught up.
   */
  private takeWantedUpdate(): Uint16Array | undefined {
    const { wanted } = this;
    return wanted.isPending && this.wire!.unsent <= LIMITS.peerBacklogBytesMax ? wanted.take() : undefined;
  }

  private sweepUp(now: number): void {
    if (now - this.lastMessageAt > this.pings.silenceMsMax) return this.down('no message for too long', now);
    this.backlog.isSilent =
      now - this.pings.pongDueAt > LIMITS.outageAfterMs && now - this.lastMessageAt > LIMITS.outageAfterMs;
    // Flushes first: the open frame's forwards may be abandoned too, and must not be sent afterwards.
    this.flush();
    this.giveUp(this.inFlight.receivedBy(now - this.giveUpAfterMs));
    const report = this.report && this.settings.ownReport();
    const isNew = report !== undefined && report !== this.sentReport;
    if (!isNew && !this.pings.isDue(now)) return;
    const { seenRejections } = this;
    const sentAt = now + this.clockOffset;
    this.pings.sent(now);
    this.sentReport = report;
    this.wire!.send(
      isNew ? reportFrame(seenRejections, sentAt, report) : this.frame.seal(seenRejections, sentAt),
    );
  }

  /** Responds to the forwards on behalf of the peer. They may have taken effect, or may still do so. */
  private giveUp(indexes: readonly number[]): void {
    const { ownResponses, groups, inFlight } = this;
    if (indexes.length === 0) return;
    ownResponses.reset();
    for (const i of indexes) {
      const at = ownResponses.length;
      const code = inFlight.writeGivenUp(ownResponses, i);
      // Attached waits and watches are resent, and most listings are this process's own calls.
      if (!inFlight.isAttached(i) && inFlight.kind[i] !== Kind.list)
        this.settings.routing.countError(inFlight.kind[i], code);
      groups.add(inFlight.connection[i], at, ownResponses.length);
    }
    groups.deliver(ownResponses, this.settings.deliver);
    for (const i of indexes) this.finish(i);
  }

  private down(reason: string, now: number): void {
    const { wire, inFlight } = this;
    if (this.state === 'up' && now - this.since > LIMITS.peerSilenceMs) this.failures = 0;
    if (this.state === 'up' && this.failures === 0 && !this.retiring) this.probeSoon();
    this.vacated = vacatedBy(reason);
    this.wire = undefined;
    this.backlog.isSilent = true;
    this.state = this.retiring ? 'closed' : 'waiting';
    const spread = 0.5 + this.settings.random() / 2;
    this.retryAt = now + backoffMs(this.failures, LIMITS.peerConnectMs, RETRY_MS_MAX) * spread;
    this.failures++;
    wire?.close();
    if (!this.retiring) this.setDetail(reason);
    this.frame.takeBack(this.op, (op) => this.returnToRouting(inFlight.find(op.id), op));
    this.giveUp(inFlight.receivedBy(Number.MAX_VALUE));
    if (this.vacated !== undefined) this.onVacated();
  }

  /** The first reconnect doesn't wait for the backoff, because its result shows whether the peer has died. */
  private probeSoon(): void {
    const { clock } = this.settings;
    clock.after(LIMITS.peerProbeMs, () => {
      if (this.state === 'waiting' && !this.retiring) this.connect(clock.now());
    });
  }

  /** Logs the reason if it has changed. */
  private setDetail(reason: string): void {
    if (reason === this.detail) return;
    this.detail = reason;
    this.settings.log.warn(
      { process: this.process, address: this.address, reason },
      'not connected to a peer',
    );
  }
}

function vacatedBy(closeReason: string): Vacated | undefined {
  if (closeReason.includes('ECONNREFUSED')) return 'connection_refused';
  return isAddressReused(closeReason) ? 'address_reused' : undefined;
}
