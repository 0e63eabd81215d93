/**
 * A client's connection on the main thread: turns requests into ops and returns the responses. It checks that
 * each op gets exactly one response in time, wherever it was routed, and that a waiter's queue position never
 * arrives after the final response.
 */
import type { ErrorCode } from '../../../src/platform/errors.ts';
import type { Connection } from '../../../src/api/connections/connections.ts';
import type { Coordinator } from '../../../src/api/multi-step/coordination.ts';
import { ADMIT, WorkFlow, type Verdict } from '../../../src/api/admission/overload/flows.ts';
import { coordinatorOf } from '../../../src/api/multi-step/coordinators.ts';
import type { FrontCore } from '../../../src/api/wiring/front-core.ts';
import { LIMITS } from '../../../src/platform/limits.ts';
import { Op, OpFlag } from '../../../src/platform/op.ts';
import { type ResponseBytes, Event, FINAL_STATUS_MIN } from '../../../src/protocol/binary/response.ts';
import { NO_REQUEST } from '../../../src/worker/ops/responses/notification-writer.ts';
import type { Callers } from '../features/callers.ts';
import {
  readEvent,
  readReply,
  rejection,
  type Reply,
  type Request,
  tokenHex,
  wantsEvents,
} from './request.ts';
import type { OpenRequest, Responder } from '../../../src/api/connections/open-request.ts';

/** What a connection needs from its front. */
export interface ConnectionHost {
  readonly core: FrontCore;
  readonly callers: Callers;
  /** The request ids of each new connection follow this one. */
  readonly idsBeginAfter: number;
  /** True: the clocks of all processes drift but never jump. */
  readonly honestClocks: boolean;
  /** The end of the last pause. Responses may be late because of a pause, so lateness counts only from here. */
  undisturbedSince(): number;
  /** Returns when the op was last forwarded to another process, and forgets that time. undefined: never. */
  forwardedAt(connection: number, id: number): number | undefined;
  complain(text: string): void;
}

export type OnEvent = (event: ReturnType<typeof readEvent>) => void;

/** Requests that arrived together, and how to reply to them. */
export interface Frame {
  readonly requests: readonly Request[];
  /**
   * Replies to request `index`. A wait may get any number of replies with status 100
   * before the final one.
   */
  reply(index: number, reply: Reply): void;
}

interface Pending {
  readonly receivedAt: number;
  /** How much longer than the request timeout it may take. */
  readonly longerMs: number;
  readonly text: string;
  /** For an early release: whether its one interim response may still come. */
  mayGetInterim?: boolean;
  readonly reply: (reply: Reply) => void;
}

/**
 * How much later than the request timeout a response may arrive, in ms. A worker abandons a round trip only
 * once it has stalled, and a link waits for the owner's last response. Both check only at intervals.
 */
const SLACK_MS = Math.max(LIMITS.stallMs, 500) + 300;
/**
 * The extra slack for requests that the front coordinates: the duration of a sweep plus the interval between
 * sweeps.
 */
const WAIT_SLACK_MS = 1_000 + 500;
/**
 * How much `waitedMs` in a response may be too high or too low, because of rounding,
 * clock rates and one turn of the event loop.
 */
const WAITED_MORE_MS = 5;
const WAITED_LESS_MS = 25;

const reused = new Op();

export class ClientConnection implements Connection {
  private readonly host: ConnectionHost;
  private readonly core: FrontCore;
  private readonly number: number;
  private readonly flow = new WorkFlow({ principal: '', address: '', connection: '' });
  private readonly pending = new Map<number, Pending>();
  /** Waits and session requests: by frame and index in it, and by their handle. */
  private readonly handles = new Map<Frame, Map<number, OpenRequest>>();
  private readonly waits = new Map<OpenRequest, Pending>();
  /** The waits among the pending ops, by id. */
  private readonly untracked = new Map<number, { frame: Frame; index: number; attempt: number }>();
  private rejected: { id: number; code: ErrorCode }[] = [];
  private readonly onEvent: OnEvent;
  /** The tokens, as hex, whose events this connection has asked for. */
  private readonly listensTo = new Set<string>();
  private namespace = '';
  private lastId: number;
  private closed = false;

  constructor(host: ConnectionHost, onEvent: OnEvent) {
    this.onEvent = onEvent;
    this.host = host;
    this.lastId = host.idsBeginAfter;
    this.core = host.core;
    this.number = this.core.connections.add(this);
  }

  /** Ops without a response so far. */
  get withoutResponse(): readonly string[] {
    return [...this.pending.values(), ...this.waits.values()].map(({ text }) => text);
  }

  /** Receives the requests of one frame. Each gets its own reply. */
  receive(frame: Frame): void {
    if (this.closed) return;
    this.admit(frame.requests.length, (receivedAt, verdict) => this.take(frame, receivedAt, verdict));
  }

  private admit(count: number, take: (receivedAt: number, verdict: Verdict) => void): void {
    const { overload, settings, restriction } = this.core;
    const receivedAt = settings.clock.now();
    overload.count(this.flow, count, receivedAt);
    const verdict = restriction === undefined ? overload.decide(this.flow, count) : ADMIT;
    if (verdict !== undefined) return take(receivedAt, verdict);
    overload.hold(this.flow, {
      count,
      size: 0,
      receivedAt,
      hasRenewal: false,
      next: undefined,
      take: (late) => take(receivedAt, late),
    });
  }

  private take(frame: Frame, receivedAt: number, verdict: Verdict): void {
    for (const [index, request] of frame.requests.entries()) {
      const reply = (response: Reply) => frame.reply(index, response);
      const op = this.host.callers.toOp(reused, request);
      this.namespace = this.host.callers.identityOf(request.client).namespace;
      if (this.core.restriction !== undefined && !this.core.restriction.allows(op.kind)) {
        reply(rejection(this.core.restriction.code));
        continue;
      }
      op.receivedAt = receivedAt;
      if (!this.core.overload.admits(op, this.flow, verdict)) {
        reply(rejection('overloaded'));
        continue;
      }
      if ((request.op === 'acquire' || request.op === 'renew') && wantsEvents(request.token)) {
        op.flags |= OpFlag.events;
        op.origin = this.number;
        this.listensTo.add(tokenHex(request.token));
      }
      const text = `${request.op} ${request.name || request.session} ${request.token}`;
      const taker = coordinatorOf(op, this.core.coordinators);
      const longer = { receivedAt, longerMs: this.longerMs(request), text, reply };
      // As on a binary socket. The ops without events take the path of HTTP requests.
      if (op.flags & OpFlag.events && this.core.coordinators.sessions.isSingleStep(op))
        this.beginWait(op, frame, index, longer);
      else if (taker !== undefined) this.coordinate(op, frame, index, longer, taker);
      else if (op.waitMs > 0) this.beginWait(op, frame, index, longer);
      else {
        this.open(op, { ...longer, longerMs: 0, mayGetInterim: op.isEarly });
        this.core.routing.submit(op);
      }
    }
  }

  /** The client cancels a wait. */
  cancel(frame: Frame, index: number): void {
    this.admit(1, () => this.takeCancel(frame, index));
  }

  private takeCancel(frame: Frame, index: number): void {
    for (const wait of this.untracked.values())
      if (wait.frame === frame && wait.index === index) this.core.coordinators.waits.track(wait.attempt);
    this.handles.get(frame)?.get(index)?.cancel();
  }

  /** The client is gone. Its waits end. Other requests continue, but their responses are dropped. */
  close(): void {
    if (this.closed) return;
    const { connections, overload } = this.core;
    overload.shedWaiting(this.flow);
    for (const { attempt } of this.untracked.values()) this.core.coordinators.waits.track(attempt);
    this.closed = true;
    connections.remove(this.number);
    connections.open -= this.pending.size;
    this.pending.clear();
    for (const handle of this.waits.keys()) handle.leave();
    this.waits.clear();
    this.handles.clear();
  }

  responses(source: ResponseBytes, at: number, end: number): void {
    const { view } = source;
    for (let next = at; next < end; next += view.getUint32(next, true)) {
      const id = view.getUint32(next + 4, true);
      if (id === NO_REQUEST) {
        const event = readEvent(source, next);
        if (event.token !== '' && !this.listensTo.has(event.token))
          this.host.complain(`connection ${this.number} got the token of another client for ${event.name}`);
        this.onEvent({ ...event, name: this.host.callers.nameOf(this.namespace, event.name) });
        continue;
      }
      const response = readReply(source, next);
      if (response.status === Event.released) {
        this.releasedEarly(id, response);
        continue;
      }
      const pending = this.end(id, `status ${response.status}`);
      if (pending === undefined) continue;
      this.checkWaited(pending, response, this.host.forwardedAt(this.number, id));
      pending.reply(response);
    }
  }

  private releasedEarly(id: number, response: Reply): void {
    const pending = this.pending.get(id);
    if (!pending?.mayGetInterim)
      return this.host.complain(
        `an interim response that op ${id} of connection ${this.number} must not get`,
      );
    pending.mayGetInterim = false;
    pending.reply(response);
  }

  reject(id: number, code: ErrorCode): void {
    this.rejected.push({ id, code });
    if (this.rejected.length === 1) this.core.connections.flushLater(this);
  }

  flush(): void {
    const rejected = this.rejected;
    this.rejected = [];
    if (this.closed) return;
    for (const { id, code } of rejected) {
      this.host.forwardedAt(this.number, id);
      this.end(id, code)?.reply(rejection(code));
    }
  }

  sweep(): void {
    for (const [id, pending] of this.pending) {
      const late = this.lateBy(pending);
      if (late <= 0) continue;
      this.host.complain(`no response in time, ${late.toFixed(0)} ms ago: ${pending.text}`);
      this.pending.delete(id);
      this.core.connections.open--;
    }
    for (const [handle, pending] of this.waits) {
      const late = this.lateBy(pending);
      if (late <= 0) continue;
      this.host.complain(`no response in time, ${late.toFixed(0)} ms ago: wait ${pending.text}`);
      this.waits.delete(handle);
    }
  }

  shutDown(): void {}

  private open(op: Op, pending: Pending): void {
    this.lastId = (this.lastId + 1) % NO_REQUEST;
    op.id = this.lastId;
    op.connection = this.number;
    this.pending.set(op.id, pending);
    this.core.connections.open++;
  }

  private beginWait(op: Op, frame: Frame, index: number, pending: Pending): void {
    this.open(op, pending);
    const attempt = this.core.coordinators.waits.begin(op);
    if (attempt === 0) this.reject(this.lastId, 'overloaded');
    else this.untracked.set(this.lastId, { frame, index, attempt });
  }

  trackWait(op: Op, handle: OpenRequest): Responder {
    const { id } = op;
    const { frame, index } = this.untracked.get(id)!;
    return this.coordinate(op, frame, index, this.end(id, 'tracked')!, { submit: () => handle });
  }

  /** After a wait, the remaining steps of a session request have their own timeout. */
  private longerMs({ waitMs, session }: Request): number {
    const steps = session === '' || waitMs === 0 ? 0 : this.core.settings.requestTimeoutMs;
    return waitMs + steps + WAIT_SLACK_MS;
  }

  private coordinate(op: Op, frame: Frame, index: number, pending: Pending, taker: Coordinator): Responder {
    const host = this.host;
    const wait: { handle: OpenRequest | undefined; isOver: boolean } = { handle: undefined, isOver: false };
    const complain = (what: string) =>
      host.complain(`a response (${what}) to a wait that has ended or was never accepted: ${pending.text}`);
    const end = (what: string, response: Reply) => {
      const { handle, isOver } = wait;
      if (isOver || handle === undefined) return complain(what);
      wait.isOver = true;
      if (this.closed) return complain(`${what}, its client is gone`);
      const late = this.lateBy(pending);
      if (late > 0) host.complain(`responded ${late.toFixed(0)} ms too late: wait ${pending.text}`);
      this.waits.delete(handle);
      this.handles.get(frame)?.delete(index);
      pending.reply(response);
    };
    const target: Responder = {
      interim: (source, at) => {
        const response = readReply(source, at);
        if (wait.isOver || wait.handle === undefined || this.closed) return complain('its queue position');
        if (response.status >= FINAL_STATUS_MIN || response.queueLength < 1)
          complain(JSON.stringify(response));
        pending.reply(response);
      },
      final: (source, at) => {
        const response = readReply(source, at);
        this.checkWaited(pending, response, undefined);
        end(`status ${response.status}`, response);
      },
      rejected: (code) => end(code, rejection(code)),
    };
    const handle = taker.submit(op, target);
    if (handle === undefined) {
      pending.reply(rejection('overloaded'));
      return target;
    }
    wait.handle = handle;
    this.waits.set(handle, pending);
    const handles = this.handles.get(frame) ?? new Map<number, OpenRequest>();
    this.handles.set(frame, handles.set(index, handle));
    return target;
  }

  private lateBy({ receivedAt, longerMs }: Pending): number {
    const { requestTimeoutMs } = this.core.settings;
    const from = Math.max(receivedAt, this.host.undisturbedSince());
    return this.core.settings.clock.now() - from - requestTimeoutMs - SLACK_MS - longerMs;
  }

  private end(id: number, what: string): Pending | undefined {
    const pending = this.pending.get(id);
    if (pending === undefined) {
      this.host.complain(`a response (${what}) to op ${id} of connection ${this.number}, which is not open`);
      return undefined;
    }
    const late = this.lateBy(pending);
    if (late > 0) this.host.complain(`responded ${late.toFixed(0)} ms too late: ${pending.text}`);
    this.pending.delete(id);
    this.untracked.delete(id);
    this.core.connections.open--;
    return pending;
  }

  /**
   * The client adds `waitedMs` to the time that its claim has left. If `waitedMs` is
   * too high, two clients may rely on the lock. If it is too low, the client only
   * stops earlier than necessary.
   */
  private checkWaited({ receivedAt, text }: Pending, response: Reply, forwardedAt: number | undefined): void {
    const host = this.host;
    const { waitedMs, isClaim } = response;
    if (!isClaim || !host.honestClocks) return;
    const passed = this.core.settings.clock.now() - receivedAt;
    const claimed = `responded that it waited ${waitedMs} ms`;
    if (waitedMs > passed + WAITED_MORE_MS)
      host.complain(`${claimed}, received ${passed.toFixed(0)} ms ago: ${text}`);
    if (forwardedAt === undefined || receivedAt < host.undisturbedSince()) return;
    const detour = forwardedAt - receivedAt;
    if (waitedMs < detour - WAITED_LESS_MS)
      host.complain(`${claimed}, forwarded after ${detour.toFixed(0)} ms: ${text}`);
  }
}
