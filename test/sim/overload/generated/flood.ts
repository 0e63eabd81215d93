/** A flood of one kind, in virtual or real time. */
import { LIMITS } from '../../../../src/platform/limits.ts';
import type { FloodKind } from './kinds.ts';
import { isPolled } from './routes.ts';
import { type Call, type OnResponse, type Request, tokenOf, type Wire } from './wire.ts';

const BACKOFF_MS = 250;
/** A flood that renews has this many locks, so that renewing them when they are due would be no overload. */
const LOCKS_MAX = 10_000;
/** With this many, it renews no lock twice within a second. */
const MANY_LOCKS = 100_000;
/** A flood of keep-alives has this many sessions, and one of new sessions opens this many at a time. */
const SESSIONS = 100;
/** In a flood of mostly unknown locks, one in this many requests finds its claim. */
const HIT_EVERY = 7;
/** Odd, so that each of them both waits and is cancelled. */
const QUEUE_OWNERS = 101;

interface Connection {
  readonly wire: Wire;
  readonly onResponse: OnResponse;
  /** The releases of the acquires that have ended, with any outcome. */
  readonly releases: Request[];
  open: number;
  resumesAt: number;
}

export class Flood {
  /** How often each outcome has occurred. */
  readonly outcomes: Record<string, number> = {};
  private readonly kind: FloodKind;
  private readonly connections: Connection[];
  private readonly prefix: string;
  private now = 0;
  private credit = 0;
  private turn = 0;
  private sent = 0;

  constructor(kind: FloodKind, prefix: string, connect: () => Wire) {
    this.kind = kind;
    this.prefix = prefix;
    this.connections = Array.from({ length: kind.connections }, () => {
      const onResponse = (outcome: string): void => {
        connection.open--;
        this.outcomes[outcome] = (this.outcomes[outcome] ?? 0) + 1;
        if (outcome === 'closed' || (kind.backsOff && outcome === 'overloaded'))
          connection.resumesAt = this.now + BACKOFF_MS;
      };
      const connection = { wire: connect(), onResponse, releases: [], open: 0, resumesAt: 0 };
      return connection;
    });
  }

  /** Sends up to `ops` more requests, on the connections that are ready. */
  step(now: number, ops: number): void {
    const { connections, kind } = this;
    this.now = now;
    this.credit = Math.min(0, this.credit) + ops;
    for (let busy = 0; this.credit > 0 && busy < connections.length; busy++) {
      const connection = connections[this.turn++ % connections.length];
      if (now < connection.resumesAt || (connection.open > 0 && !kind.isOpenLoop)) continue;
      busy = -1;
      this.credit -= kind.frameOps;
      connection.open += kind.frameOps;
      connection.wire(Array.from({ length: kind.frameOps }, () => this.nextCall(connection)));
    }
  }

  private nextCall({ releases, onResponse }: Connection): Call {
    // They come on top of the flood's rate.
    if (releases.length > 0) this.credit++;
    const request = releases.pop() ?? this.next();
    if (this.kind.op !== 'acquire, finally release' || request.op === 'release') return [request, onResponse];
    const release = { op: 'release', name: request.name!, lockToken: request.lockToken! };
    return [request, (outcome) => (releases.push(release), onResponse(outcome))];
  }

  private next(): Request {
    const { op, connections, frameOps } = this.kind;
    const locks = op === 'renew many' ? MANY_LOCKS : Math.min(LOCKS_MAX, connections * frameOps);
    const i = this.sent++;
    const id = `${this.prefix}-${this.lockOf(i, locks)}`;
    const [name, lockToken, ttlMs] = [id, tokenOf(id), 1_000];
    if (isPolled(op)) return { op, name };
    switch (op) {
      case 'acquire':
      case 'acquire, finally release':
        return { op: 'acquire', name, lockToken, ttlMs };
      case 'acquire and release':
        return i % 2 === 0 ? { op: 'acquire', name, lockToken, ttlMs } : { op: 'release', name, lockToken };
      case 'mostly unknown release':
        return i % HIT_EVERY === 0
          ? { op: 'acquire', name, lockToken, ttlMs }
          : { op: 'release', name, lockToken };
      case 'permit':
        return { op: 'acquire', name, lockToken, ttlMs, mode: 'semaphore', limit: 2 };
      case 'wait':
      case 'wait and cancel':
        if (op === 'wait and cancel' && i % 2 === 1) return { op: 'cancel' };
        return { op: 'acquire', name: `${this.prefix}-${i % LOCKS_MAX}`, lockToken, ttlMs, waitMs: 100 };
      case 'wait and cancel as an admin':
        return this.onQueue(i, lockToken);
      case 'list':
        return { op, limit: LIMITS.listLimitMax };
      case 'list by an owner without locks':
        return { op: 'list', owner: name };
      case 'adopt permits of one semaphore':
        return this.onSemaphore(i);
      case 'renew':
      case 'renew many':
      case 'mostly unknown renew':
        return { op: i < locks ? 'acquire' : 'renew', name, lockToken, ttlMs: 10_000 };
      case 'get':
      case 'watch':
      case 'job.get':
        return { op, name };
      case 'watch and unwatch':
        return { op: i % 2 === 0 ? 'watch' : 'unwatch', name };
      case 'ping':
        return { op };
      case 'job.reset':
        return { op, name, key: 'flood' };
      case 'job.skip':
        return { op, name, key: 'flood', keepMs: ttlMs };
      case 'force':
        return { op, name, reason: 'flood' };
      case 'session.open':
        return { op, sessionId: lockToken, ttlMs };
      case 'session.keepalive':
        return this.onSession(i, name, lockToken);
      case 'session.end':
        return this.onNewSession(i, LIMITS.narrowSessionSlotsMax, { ends: true });
      case 'new sessions of 4 locks':
        return this.onNewSession(i, 4);
      case 'new sessions of 40 locks':
        return this.onNewSession(i, 40);
      case 'new sessions of 2,000 locks':
        return this.onNewSession(i, 2_000);
      default: {
        const plain = op.replace('unknown ', '');
        return op.includes('session') ? { op: plain, sessionId: lockToken } : { op: plain, name, lockToken };
      }
    }
  }

  /** Opens the sessions, gives each as many locks as make its keep-alive the most expensive, and keeps them alive. */
  private onSession(i: number, name: string, lockToken: string): Request {
    const sessionId = tokenOf(`${this.prefix}-${i % SESSIONS}`);
    const round = Math.floor(i / SESSIONS);
    if (round === 0) return { op: 'session.open', sessionId, ttlMs: 60_000 };
    if (round <= LIMITS.narrowSessionSlotsMax) return { op: 'acquire', name, lockToken, sessionId };
    return { op: 'session.keepalive', sessionId };
  }

  /** Opens sessions, and sends all their acquires at once, as a client that knows only the protocol. */
  private onNewSession(i: number, locks: number, { ends = false } = {}): Request {
    const rounds = 1 + locks + Number(ends);
    const round = Math.floor(i / SESSIONS);
    const sessionId = tokenOf(`${this.prefix}-${Math.floor(round / rounds)}-${i % SESSIONS}`);
    if (round % rounds === 0) return { op: 'session.open', sessionId, ttlMs: 10_000 };
    if (round % rounds > locks) return { op: 'session.end', sessionId };
    const name = `${this.prefix}-${i}`;
    return { op: 'acquire', name, lockToken: tokenOf(name), sessionId };
  }

  /** Keeps the queue of one lock as long as its connections allow, and cancels a part of it at a time. */
  private onQueue(i: number, lockToken: string): Request {
    const [name, owner] = [this.prefix, `owner${i % QUEUE_OWNERS}`];
    if (i % 2 === 1) return { op: 'wait.cancel', name, owner, reason: 'flood' };
    return { op: 'acquire', name, lockToken, owner, ttlMs: 60_000, waitMs: 500 };
  }

  /** Takes all permits of the largest semaphore, and passes each on again and again. */
  private onSemaphore(i: number): Request {
    const limit = LIMITS.holdersMax;
    const [name, token] = [this.prefix, tokenOf(`${this.prefix}-${i}`)];
    if (i < limit) return { op: 'acquire', name, lockToken: token, ttlMs: 10_000, mode: 'semaphore', limit };
    return { op: 'adopt', name, lockToken: tokenOf(`${this.prefix}-${i - limit}`), newLockToken: token };
  }

  /** The number of the lock that request `i` names. */
  private lockOf(i: number, locks: number): number {
    const { op } = this.kind;
    if (op === 'renew' || op === 'renew many' || (op === 'mostly unknown renew' && i % HIT_EVERY === 0))
      return i % locks;
    if (op === 'mostly unknown release' && i % HIT_EVERY === 1) return i - 1;
    return op === 'acquire and release' || op === 'watch and unwatch' ? i >> 1 : i;
  }
}
