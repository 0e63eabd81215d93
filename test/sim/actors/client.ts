/**
 * A client of the simulated cluster. It sends requests in frames, receives the responses and records both.
 * Its actors decide which locks it uses and how.
 */
import type { Clock } from '../../../src/platform/clock.ts';
import { KindFlag, OpFlag } from '../../../src/platform/op.ts';
import { Event } from '../../../src/protocol/binary/response.ts';
import { describe } from '../checks/checker.ts';
import type { Frame } from './client-connection.ts';
import {
  type Claim,
  type History,
  type OpName,
  type OpRecord,
  PLAIN,
  type SessionOpName,
  type SessionRecord,
  type Target,
} from '../checks/history.ts';
import type { Random } from '../../../harness/random.ts';
import type { Reply, Request } from './request.ts';
import { Domain, type Scheduler } from '../world/scheduler.ts';
import { SimClock } from '../world/sim-clock.ts';

/** How a frame travels: its connection (0 if the frame is lost) and the number of extra copies. */
export interface Way {
  readonly wire: number;
  readonly copies: number;
  /** Sent after the frame: cancels the wait that is request `index`. Returns false if it is lost. */
  cancel(index: number): boolean;
}

/** A frame that a client sends, with the callbacks for its replies. */
export interface SentFrame extends Frame {
  /** The final reply to request `index` was lost on its way. */
  lost(index: number): void;
}

/** Carries frames from clients to processes and replies back. */
export interface Transport {
  /**
   * Sends the requests in one frame to a process that the transport chooses. Frames
   * on the same connection arrive in order.
   */
  send(frame: SentFrame): Way;
  /** Closes all connections. Replies to open requests are lost. */
  close(): void;
}

export interface Submission {
  readonly op: OpName;
  readonly name: string;
  readonly claim?: Claim | undefined;
  readonly fencingToken?: number;
  readonly ttlMs?: number;
  readonly target?: Target;
  /** Replaces the random metadata. */
  readonly metadata?: string;
  /** `sentOnce` for a release, `cached` for a get. */
  readonly flags?: number;
  /** For a release. By default, as `Client.marksEarly`. */
  readonly isEarly?: boolean;
  /** Called at an interim response, unless the release is over. */
  readonly onInterim?: () => void;
}

/** `reply` is undefined if the outcome is unknown. */
export type OnReply = (reply: Reply | undefined, record: OpRecord, sentLocal: number) => void;

/** A request that has no response yet. */
export interface PendingRequest {
  /** Cancels a wait. */
  cancel(): void;
}

interface Queued {
  readonly submission: Submission;
  readonly onReply: OnReply;
  cancel: () => void;
  isCancelled: boolean;
}

/**
 * The longest delay of a duplicated request, in request timeouts. It ensures that a copy arrives before the
 * service forgets the token.
 */
export const COPY_SHARE_MAX = 0.4;

/** A cached read may return what a read that was sent this much earlier could have returned. */
const CACHED_AGE_MS = 1_000;

export class Client {
  readonly name: string;
  readonly random: Random;
  readonly clock: SimClock;
  readonly history: History;
  readonly domain: Domain;
  readonly requestTimeoutMs: number;
  /** Set at the end of the run: the client makes no new claims. */
  stoppedAt = Infinity;
  /** Mean time between two actions of an actor, in ms. */
  paceMs = 120;
  /** Whether it marks all its releases as early, also those that the service must not treat so. */
  marksEarly = false;

  private readonly scheduler: Scheduler;
  private readonly transport: Transport;
  private readonly timers: Clock;
  private queue: Queued[] = [];
  private claims = 0;
  /** The id of the last op sent, by connection and lock. */
  private readonly lastOn = new Map<string, number>();
  /** Functions that end each open request. */
  private readonly open = new Set<() => void>();

  constructor(
    scheduler: Scheduler,
    random: Random,
    name: string,
    history: History,
    transport: Transport,
    requestTimeoutMs: number,
  ) {
    this.scheduler = scheduler;
    this.random = random;
    this.name = name;
    this.history = history;
    this.transport = transport;
    this.requestTimeoutMs = requestTimeoutMs;
    this.domain = new Domain(name);
    this.clock = new SimClock(scheduler, random.fork('clock'), 1 + random.between(-250e-6, 250e-6));
    this.timers = this.clock.for(this.domain);
  }

  get stopped(): boolean {
    return this.stoppedAt < Infinity;
  }

  get now(): number {
    return this.scheduler.now;
  }

  after(delayMs: number, run: () => void): void {
    this.timers.after(delayMs, run);
  }

  newClaim(name: string, { mode, limit, permits, waitMs, session }: Target = PLAIN): Claim {
    const { random } = this;
    const token = this.newToken();
    const isMade = waitMs > 0 && session === '' && !token.startsWith('t~') && random.chance(0.3);
    const claim: Claim = {
      token,
      owner: `${this.name}:${++this.claims}`,
      name,
      client: this.name,
      mode,
      limit,
      permits,
      session,
      isMade,
      firstSentAt: this.now,
      fencingToken: 0,
      promisedUntil: 0,
      ownedUntilAtLeast: this.now,
      releaseSentAt: Infinity,
      downgradeSentAt: Infinity,
      beliefs: [],
    };
    this.history.addClaim(claim);
    return claim;
  }

  /**
   * Creates a token for a claim or a session, in one of two forms: a UUID, which is
   * sent as 16 bytes, or plain characters.
   */
  newToken(): string {
    const hex = this.random.hex(16);
    const uuid = `${hex.slice(0, 8)}-${hex.slice(8, 12)}-${hex.slice(12, 16)}-${hex.slice(16, 20)}-${hex.slice(20)}`;
    return this.random.chance(0.5) ? uuid : `t~${hex.slice(0, 24)}`;
  }

  /** Sends a request in the next frame, which leaves within a few ms. */
  ask(submission: Submission, onReply: OnReply): PendingRequest {
    const queued: Queued = {
      submission,
      onReply,
      isCancelled: false,
      cancel: () => void (queued.isCancelled = true),
    };
    this.queue.push(queued);
    if (this.queue.length === 1) {
      this.scheduler.after(
        this.random.chance(0.5) ? 0 : this.random.between(0, 4),
        `${this.name} sends`,
        () => this.flush(),
        this.domain,
      );
    }
    return { cancel: () => queued.cancel() };
  }

  /** Sends a session request in its own frame. The callback gets undefined if the outcome is unknown. */
  sendSessionOp(
    op: SessionOpName,
    session: string,
    ttlMs: number,
    onReply: (reply: Reply | undefined, sentLocal: number) => void,
  ): void {
    const sentLocal = this.clock.now();
    const patienceMs = this.requestTimeoutMs + 3_500;
    const what: SessionRecord = {
      client: this.name,
      session,
      op,
      sentAt: this.now,
      patienceMs,
      endedAt: Infinity,
      status: 0,
      code: '',
      promisedUntil: 0,
    };
    this.history.sessionOps.push(what);
    let isOpen = true;
    const end = (reply: Reply | undefined) => {
      if (!isOpen) return;
      isOpen = false;
      this.open.delete(giveUp);
      const unknown = reply === undefined || reply.code === 'outcome_unknown';
      if (!unknown) Object.assign(what, { endedAt: this.now, status: reply.status, code: reply.code });
      if (!unknown && reply.isClaim)
        what.promisedUntil = this.clock.trueTimeOf(sentLocal + reply.waitedMs + reply.expiresInMs);
      this.scheduler.note(`${this.name} ${op} of ${session}: ${JSON.stringify(reply ?? 'timeout')}`);
      onReply(unknown ? undefined : reply, sentLocal);
    };
    const giveUp = () => end(undefined);
    this.transport.send({
      requests: [this.sessionRequest(op, session, ttlMs)],
      reply: (_, reply) =>
        void this.scheduler.after(0, `${this.name} receives a reply`, () => end(reply), this.domain),
      lost: () => undefined,
    });
    this.open.add(giveUp);
    this.after(patienceMs, giveUp);
  }

  /** Sends a request in its own frame, and leaves it out of the history. There may be no reply, or two. */
  sendUnrecorded(submission: Submission, onReply: (reply: Reply) => void = () => undefined): void {
    this.sendRequest(this.request(submission), onReply);
  }

  /** Like `sendUnrecorded`. */
  sendRequest(request: Request, onReply: (reply: Reply) => void): void {
    const reply = (_: number, response: Reply): void => {
      if (response.status === Event.released) this.history.releasedEarly.add(request.token);
      else this.after(0, () => onReply(response));
    };
    this.transport.send({ requests: [request], reply, lost: () => undefined });
  }

  /** Closes the client's connections. The outcome of its open requests stays unknown. */
  hangUp(): void {
    this.scheduler.note(`${this.name} hangs up`);
    this.transport.close();
    for (const end of [...this.open]) end();
  }

  private flush(): void {
    const queue = this.queue;
    this.queue = [];
    const sentLocal = this.clock.now();
    const requests = queue.map(({ submission }) => this.request(submission));
    const waitMs = Math.max(...requests.map((request) => request.waitMs));
    const patient = this.random.chance(0.8) || waitMs > 0;
    const patience = patient ? waitMs + this.requestTimeoutMs + 3_500 : this.random.between(50, 3_000);
    const records: OpRecord[] = [];
    const open = new Set<number>();
    const unheard = (index: number) => {
      records[index].unheardAt = Math.min(records[index].unheardAt, this.now);
    };
    const onReply = (index: number, reply: Reply | undefined) => {
      const record = records[index];
      if (reply?.status === 100) {
        if (open.has(index)) record.queuedAt = Math.min(record.queuedAt, this.now);
        return;
      }
      if (reply?.status === Event.released) {
        this.history.releasedEarly.add(record.token);
        if (open.has(index)) queue[index].submission.onInterim?.();
        return;
      }
      if (!open.delete(index)) return unheard(index);
      if (open.size === 0) this.open.delete(giveUp);
      const unknown = reply === undefined || reply.code === 'outcome_unknown';
      if (!unknown) this.record(record, reply);
      else if (reply !== undefined) unheard(index);
      this.scheduler.note(`${describe(record)} ${JSON.stringify(reply ?? 'timeout')}`);
      queue[index].onReply(unknown ? undefined : reply, record, sentLocal);
    };
    const giveUp = () => {
      for (const index of requests.keys()) onReply(index, undefined);
    };
    const way = this.transport.send({
      requests,
      reply: (index, reply) =>
        void this.scheduler.after(
          0,
          `${this.name} receives a reply`,
          () => onReply(index, reply),
          this.domain,
        ),
      lost: unheard,
    });
    for (const [index, request] of requests.entries()) {
      const record = this.newRecord(queue[index].submission.op, request, patience, way);
      records.push(record);
      open.add(index);
      queue[index].cancel = () => {
        if (open.has(index) && way.cancel(index)) record.cancelledAt = Math.min(record.cancelledAt, this.now);
      };
      if (queue[index].isCancelled) queue[index].cancel();
    }
    this.open.add(giveUp);
    this.after(patience, giveUp);
  }

  sessionRequest(op: SessionOpName, session: string, ttlMs: number): Request {
    const nothing = { name: '', token: '', owner: '', fencingToken: 0, flags: 0, metadata: '' };
    return { client: this.name, op, ...nothing, ...PLAIN, session, ttlMs };
  }

  request(submission: Submission): Request {
    const { op, name, claim, fencingToken = 0, ttlMs = 0, target = PLAIN, flags = 0 } = submission;
    const token = claim === undefined || (op === 'verify' && fencingToken > 0) ? '' : claim.token;
    return {
      client: this.name,
      op,
      name,
      token,
      owner: claim?.owner ?? '',
      fencingToken,
      ttlMs,
      flags: this.flags(target, claim) | flags,
      metadata: submission.metadata ?? this.metadata(op),
      ...(op === 'release' && (submission.isEarly ?? this.marksEarly) && { isEarly: true }),
      ...target,
    };
  }

  private flags({ waitMs, session }: Target, claim: Claim | undefined): number {
    const flags = this.random.below(4);
    if (waitMs === 0 && session === '') return flags;
    return claim?.isMade ? flags | OpFlag.madeToken : flags & ~OpFlag.madeToken;
  }

  private newRecord(op: OpName, request: Request, patienceMs: number, { wire, copies }: Way): OpRecord {
    const { name, token, fencingToken, mode, limit, permits, waitMs, lockDelayMs, session } = request;
    const id = this.history.ops.length + 1;
    const key = `${wire} ${name}`;
    const isCached = op === 'get' && (request.flags & KindFlag.cached.bit) !== 0;
    // A copy may take effect in any order relative to other ops, and so may a request that needs several ops.
    const inOrder = wire !== 0 && copies === 0 && waitMs === 0 && session === '' && !isCached;
    const after = inOrder ? (this.lastOn.get(key) ?? 0) : 0;
    if (inOrder) this.lastOn.set(key, id);
    const record: OpRecord = {
      id,
      client: this.name,
      name,
      op,
      token,
      fencingToken,
      target: { mode, limit, permits, waitMs, lockDelayMs, session },
      sentAt: isCached ? this.now - CACHED_AGE_MS : this.now,
      patienceMs,
      endedAt: Infinity,
      seen: undefined,
      after,
      wire,
      copies,
      unheardAt: Infinity,
      queuedAt: Infinity,
      cancelledAt: Infinity,
    };
    this.history.ops.push(record);
    return record;
  }

  /** Returns small, large or no metadata, so that the sizes of states and journals vary between runs. */
  private metadata(op: OpName): string {
    if ((op !== 'acquire' && op !== 'renew') || this.random.chance(0.6)) return '';
    return JSON.stringify({ note: 'x'.repeat(this.random.chance(0.2) ? 900 : this.random.below(40)) });
  }

  private record(record: OpRecord, reply: Reply): void {
    const { status, code, fencingToken, yes, holders, queueLength, detail } = reply;
    const released = record.op === 'force' && status === 200 ? queueLength : 0;
    record.endedAt = this.now;
    record.seen = { status, code, fencingToken, yes, holders, released, detail };
  }
}
