/** A TinyWorker's waiters, watchers and sessions; the sessions have only a name. */
import { Kind, Op, OpFlag } from '../../../src/platform/op.ts';
import { type OpResponse, Section } from '../../../src/protocol/binary/response.ts';

/** The connection and request that get a response. */
export interface Attachment {
  readonly connection: number;
  readonly attempt: number;
  readonly id: number;
  readonly receivedAt: number;
}

export interface Waiter {
  readonly key: string;
  readonly token: string;
  /** The op, with its own copy of the bytes. It is granted as if it had just arrived. */
  readonly op: Op;
  readonly slot: number;
  /** undefined if its front has not resent the wait after a move. */
  attachment: Attachment | undefined;
}

export interface Watcher extends Attachment {
  readonly key: string;
  readonly slot: number;
}

/** Receives the events of a claim. */
export interface Listener {
  readonly connection: number;
  readonly id: number;
}

export interface Claim {
  key: Buffer;
  token: string;
  fencingToken: number;
  owner: Buffer;
  metadata: Buffer;
  ttlMs: number;
  until: number;
  slot: number;
  listener: Listener | undefined;
}

export function attachmentOf({ connection, attempt, id, receivedAt }: Op): Attachment {
  return { connection, attempt, id, receivedAt };
}

export function listenerOf(op: Op): Listener | undefined {
  if ((op.flags & OpFlag.events) === 0) return undefined;
  if ((op.flags & OpFlag.forwarded) !== 0) return { connection: op.connection, id: op.origin };
  return { connection: op.origin, id: 0xffff_ffff };
}

/** The claim that an acquire gets. */
export function claimOf(op: Op, key: Buffer, token: string, fencingToken: number, now: number): Claim {
  const ttlMs = op.ttlMs || 30_000;
  return {
    key,
    token,
    ttlMs,
    fencingToken,
    owner: Buffer.from(op.bytes.slice(op.ownerAt, op.ownerAt + op.ownerLength)),
    metadata: Buffer.from(op.bytes.slice(op.metadataAt, op.metadataAt + op.metadataLength)),
    until: now + ttlMs,
    slot: op.slot,
    listener: listenerOf(op),
  };
}

export function copyOf(op: Op): Op {
  return Object.assign(new Op(), op, { bytes: op.bytes.slice() });
}

export class Queues {
  waiters: Waiter[] = [];
  watchers: Watcher[] = [];

  of(key: string): Waiter[] {
    return this.waiters.filter((waiter) => waiter.key === key);
  }

  /** Removes and returns the wait or watch of this connection and attempt. */
  take(connection: number, attempt: number): Attachment | undefined {
    const isIt = (one: Attachment | undefined): boolean =>
      one?.connection === connection && one.attempt === attempt;
    const waiter = this.waiters.find(({ attachment }) => isIt(attachment));
    const found = waiter?.attachment ?? this.watchers.find(isIt);
    this.waiters = this.waiters.filter((other) => other !== waiter);
    this.watchers = this.watchers.filter((other) => other !== found);
    return found;
  }

  /** Forgets a closed connection. */
  forget(connection: number): void {
    this.watchers = this.watchers.filter((watcher) => watcher.connection !== connection);
    for (const waiter of this.waiters) {
      if (waiter.attachment?.connection === connection) waiter.attachment = undefined;
    }
  }

  /** Detaches the waiters of the slots from their fronts; they keep their positions. */
  detach(slots: ReadonlySet<number>): Attachment[] {
    const detached: Attachment[] = this.watchers.filter(({ slot }) => slots.has(slot));
    this.watchers = this.watchers.filter(({ slot }) => !slots.has(slot));
    for (const waiter of this.waiters) {
      if (!slots.has(waiter.slot) || waiter.attachment === undefined) continue;
      detached.push(waiter.attachment);
      waiter.attachment = undefined;
    }
    return detached;
  }
}

/**
 * Handles ops on sessions, which have no slots here; stubs always exist. Writes the response to `op`. Returns
 * false if there is no such session.
 */
export function describeSession(
  op: Op,
  key: string,
  sessions: Map<string, number>,
  response: OpResponse,
): boolean {
  if (op.kind === Kind.sessionOpen) sessions.set(key, op.ttlMs || 30_000);
  const isHome = op.kind >= Kind.sessionOpen && op.kind <= Kind.sessionActivate;
  if (isHome && !sessions.has(key)) return false;
  response.status = op.kind === Kind.sessionOpen ? 201 : 200;
  response.sections = Section.claim | Section.detail;
  response.fencingToken = 0;
  response.ttlMs = sessions.get(key) ?? 30_000;
  response.waitedMs = 0;
  response.expiresInMs = response.ttlMs;
  response.detailBytes = Uint8Array.of(0);
  response.detailAt = 0;
  response.detailLength = op.kind === Kind.sessionJoin ? 1 : 0;
  if (op.kind === Kind.sessionEnd) sessions.delete(key);
  return true;
}
