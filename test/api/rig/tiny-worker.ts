/**
 * A small worker for tests of the front: a Map of exclusive locks behind the record and
 * response formats of the real worker, with queues and watches. Its sessions have only a
 * name. Its two shards are the lower and the upper half of the slots. It has no journal,
 * and a claim expires only when a test says so.
 */
import { CODES, type ErrorCode } from '../../../src/platform/errors.ts';
import type { WorkerGate } from '../../../src/worker/pool/collector.ts';
import { BatchBytes, readRecord } from '../../../src/worker/channel/op-record.ts';
import type { WorkerResponses } from '../../../src/worker/channel/messages.ts';
import { Kind, Op, OpFlag } from '../../../src/platform/op.ts';
import { OpResponse, Event, Section } from '../../../src/protocol/binary/response.ts';
import { listClaims } from './tiny-list.ts';
import { TinyOutbox } from './tiny-outbox.ts';
import {
  type Attachment,
  attachmentOf,
  type Claim,
  claimOf,
  copyOf,
  describeSession,
  type Listener,
  listenerOf,
  Queues,
  type Watcher,
} from './tiny-waits.ts';

export class TinyWorker implements WorkerGate {
  /** Receives the responses, like the port of a worker. */
  onResponses: (worker: number, message: WorkerResponses) => void = () => {};
  /** While set, batches are stored and get no response. */
  silent = false;
  /** If set, every op is rejected with this code. */
  failWith: ErrorCode | undefined;
  /** Called for every op. */
  onOp: (op: Op) => void = () => {};
  /** Maximum number of entries in a page of a listing. */
  pageMax = 1_000;
  /** By worker: the number of worker messages that the front had seen when it sealed the last batch. */
  readonly seen: number[] = [];
  /** Slots that are left out of the cover of pages. */
  readonly uncovered = new Set<number>();
  /** Slots of other shards that are added to the cover. */
  readonly alsoCovers = new Set<number>();
  batches = 0;
  ops = 0;
  readonly claims = new Map<string, Claim>();
  private readonly slots: number;
  private readonly now: () => number;
  private readonly kept: [number, BatchBytes][] = [];
  private counter = 0;
  private readonly op = new Op();
  private readonly response = new OpResponse();
  private readonly outbox = new TinyOutbox();
  readonly queues = new Queues();
  readonly sessions = new Map<string, number>();
  private readonly changed = new Set<string>();

  constructor(slots: number, now: () => number) {
    this.slots = slots;
    this.now = now;
  }

  send(worker: number, buffer: ArrayBuffer, length: number, seen: number, taken: () => void): void {
    taken();
    this.seen[worker] = seen;
    if (length === 0) return;
    this.batches++;
    const batch = new BatchBytes(structuredClone(buffer, { transfer: [buffer] }), length);
    if (this.silent) this.kept.push([worker, batch]);
    else setImmediate(() => this.work(worker, batch));
  }

  /** Handles the batches that were stored while the worker was silent. */
  speak(): void {
    this.silent = false;
    for (const [worker, batch] of this.kept.splice(0)) this.work(worker, batch);
  }

  /** Detaches the waiters of a closed connection; they keep their positions. */
  connectionClosed(connection: number): void {
    this.queues.forget(connection);
  }

  /** Loses the slots, and notifies their waiters and watchers. */
  lose(worker: number, slots: Uint16Array): void {
    for (const attachment of this.queues.detach(new Set(slots))) this.rejectTo(attachment, 'moving');
    this.leave(worker);
  }

  /** Expires the claim on the lock, if it is held. */
  expire(name: string): void {
    const key = Buffer.from(name).toString('hex');
    const claim = this.claims.get(key);
    if (claim !== undefined) this.end(claim, Event.expired);
    this.leave(0);
  }

  /** Ends the first wait for the lock by its timeout. */
  timeOut(name: string): void {
    const [first] = this.queues.of(Buffer.from(name).toString('hex'));
    const { attachment } = first;
    this.queues.waiters = this.queues.waiters.filter((waiter) => waiter !== first);
    if (attachment !== undefined) this.rejectTo(attachment, 'wait_timeout');
    this.leave(0);
  }

  private work(worker: number, batch: BatchBytes): void {
    for (let at = 0; at < batch.length;) {
      at = readRecord(batch, at, this.op);
      this.ops++;
      this.onOp(this.op);
      this.decide();
    }
    this.leave(worker);
  }

  /** Notifies watchers of changes and sends all responses. */
  private leave(worker: number): void {
    for (const key of this.changed) {
      for (const watcher of this.queues.watchers) if (watcher.key === key) this.show(watcher);
    }
    this.changed.clear();
    const message = this.outbox.take();
    if (message !== undefined) this.onResponses(worker, message);
  }

  /** Sends `response` to the connection. */
  private say(connection: number): void {
    this.outbox.add(connection, this.response);
  }

  private decide(): void {
    const { op, response } = this;
    const { connection, id } = op;
    const key = Buffer.from(op.bytes.slice(op.keyAt, op.keyAt + op.keyLength));
    const token = Buffer.from(op.bytes.slice(op.tokenAt, op.tokenAt + op.tokenLength)).toString('hex');
    this.begin(id, 200);
    if (this.failWith !== undefined) this.reject(this.failWith);
    else if (op.kind === Kind.list) this.list(key);
    else if (!this.one(key, token)) return;
    response.id = id;
    this.say(connection);
  }

  private begin(id: number, status: number): void {
    this.response.id = id;
    this.response.sections = 0;
    this.response.code = 0;
    this.response.status = status;
  }

  private rejectTo({ connection, id }: Attachment, code: ErrorCode): void {
    this.begin(id, 0);
    this.reject(code);
    this.say(connection);
  }

  /** Returns false if the op already has a response, or will get one later. */
  private one(key: Buffer, token: string): boolean {
    const { op, response } = this;
    const claim = this.claims.get(key.toString('hex'));
    switch (op.kind) {
      case Kind.acquire:
        return this.acquire(key, token, claim);
      case Kind.renew:
        if (claim?.token !== token) this.reject('not_held');
        else this.renew(claim);
        return true;
      case Kind.release: {
        const before = response.id;
        if (claim?.token !== token) this.reject('not_held');
        else this.end(claim, 0);
        if (claim?.token === token) this.begin(before, 204);
        return true;
      }
      case Kind.get:
        response.sections = Section.state;
        this.state(key.toString('hex'));
        return true;
      case Kind.watch: {
        const watcher = { ...attachmentOf(op), key: key.toString('hex'), slot: op.slot };
        this.queues.watchers.push(watcher);
        this.show(watcher);
        return false;
      }
      case Kind.cancel:
        this.cancel();
        return true;
      case Kind.force:
        this.force(claim);
        return true;
      case Kind.verify:
        this.verify(claim, token);
        return true;
      default:
        if (!describeSession(op, key.toString('hex'), this.sessions, response)) this.reject('session_ended');
        return true;
    }
  }

  private acquire(key: Buffer, token: string, claim: Claim | undefined): boolean {
    const { op, response, queues } = this;
    const hex = key.toString('hex');
    if (claim === undefined) this.grant(key, token, op);
    else if (claim.token === token) this.respondWithClaim(claim, 200, op);
    else if (op.waitMs === 0) this.held(claim);
    else {
      const known = queues.of(hex).find((waiter) => waiter.token === token);
      const { attachment } = known ?? {};
      if (attachment !== undefined) this.rejectTo(attachment, 'cancelled');
      if (known !== undefined) known.attachment = attachmentOf(op);
      else {
        queues.waiters.push({ key: hex, token, op: copyOf(op), slot: op.slot, attachment: attachmentOf(op) });
        this.changed.add(hex);
        if (claim.listener !== undefined) this.event(claim, claim.listener, Event.contended);
      }
      this.begin(op.id, Event.queued);
      response.sections = Section.queue;
      response.queueLength = queues.of(hex).findIndex((waiter) => waiter.token === token) + 1;
      response.retryAfterMs = 0;
    }
    return true;
  }

  private renew(claim: Claim): void {
    const { op } = this;
    if (op.ttlMs !== 0) claim.ttlMs = op.ttlMs;
    if (op.metadataLength !== 0) claim.metadata = this.text(op.metadataAt, op.metadataLength);
    claim.until = this.now() + claim.ttlMs;
    claim.listener = listenerOf(op);
    this.respondWithClaim(claim, 200, op);
  }

  private cancel(): void {
    const { op, queues } = this;
    const { id } = op;
    const attachment = queues.take(op.connection, op.attempt);
    if (attachment !== undefined) this.rejectTo(attachment, 'cancelled');
    this.begin(id, 200);
    if (attachment === undefined) this.reject('not_held');
  }

  private force(claim: Claim | undefined): void {
    const { op, response } = this;
    const { id, fencingToken } = op;
    const isGone = claim === undefined || (fencingToken !== 0 && claim.fencingToken !== fencingToken);
    if (isGone && fencingToken !== 0) return this.reject('not_held');
    if (!isGone) this.end(claim, Event.forced);
    this.begin(id, 200);
    response.sections = Section.queue;
    response.queueLength = isGone ? 0 : 1;
    response.retryAfterMs = 0;
  }

  private verify(claim: Claim | undefined, token: string): void {
    const { op, response } = this;
    const current = claim !== undefined && (claim.fencingToken === op.fencingToken || claim.token === token);
    response.sections = Section.verdict;
    response.current = current;
    response.fencingToken = current ? claim.fencingToken : 0;
    response.expiresInMs = current ? this.left(claim) : 0;
  }

  /** Ends the claim and grants the lock to the first waiter. `event` 0: it was released. */
  private end(claim: Claim, event: number): void {
    const key = claim.key.toString('hex');
    this.claims.delete(key);
    this.changed.add(key);
    this.counter++;
    if (event !== 0 && claim.listener !== undefined) this.event(claim, claim.listener, event);
    const [next] = this.queues.of(key);
    if (next?.attachment === undefined) return;
    this.queues.waiters = this.queues.waiters.filter((waiter) => waiter !== next);
    const { op, token, attachment } = next;
    this.begin(attachment.id, 201);
    this.grant(claim.key, token, Object.assign(op, { receivedAt: attachment.receivedAt }));
    this.say(attachment.connection);
  }

  private event(claim: Claim, listener: Listener, status: number): void {
    const { response } = this;
    this.begin(listener.id, status);
    response.sections = status === Event.contended ? Section.detail : Section.detail | Section.token;
    response.detailBytes = claim.key;
    response.detailAt = 0;
    response.detailLength = claim.key.length;
    response.tokenBytes = Buffer.from(claim.token, 'hex');
    response.tokenAt = 0;
    response.tokenLength = response.tokenBytes.length;
    this.say(listener.connection);
  }

  private show(watcher: Watcher): void {
    this.begin(watcher.id, Event.changed);
    this.response.sections = Section.state;
    this.state(watcher.key);
    this.say(watcher.connection);
  }

  private grant(key: Buffer, token: string, op: Op): void {
    const claim = claimOf(op, key, token, ++this.counter, this.now());
    this.claims.set(key.toString('hex'), claim);
    this.changed.add(key.toString('hex'));
    this.respondWithClaim(claim, 201, op);
  }

  private respondWithClaim(claim: Claim, status: number, op: Op): void {
    const { response } = this;
    response.status = status;
    response.sections = Section.claim;
    response.fencingToken = claim.fencingToken;
    response.ttlMs = claim.ttlMs;
    response.waitedMs = Math.floor(this.now() - op.receivedAt);
    response.expiresInMs = this.left(claim);
    if (op.flags & OpFlag.madeToken) {
      response.sections |= Section.token;
      response.tokenBytes = op.bytes;
      response.tokenAt = op.tokenAt;
      response.tokenLength = op.tokenLength;
    }
    if (op.flags & OpFlag.full) {
      response.sections |= Section.labels;
      response.mode = 0;
      response.limit = 0;
      this.ownerOf(claim);
      response.sessionLength = 0;
    }
  }

  private held(claim: Claim): void {
    const { response } = this;
    this.reject('lock_held');
    response.sections = Section.holder | Section.queue;
    response.fencingToken = claim.fencingToken;
    response.expiresInMs = this.left(claim);
    response.mode = 0;
    this.ownerOf(claim);
  }

  private state(key: string): void {
    const { response } = this;
    const claim = this.claims.get(key);
    response.mode = 0;
    response.limit = 0;
    response.queueLength = this.queues.of(key).length;
    response.revision = this.counter;
    response.holderCount = 0;
    response.ownerLength = 0;
    response.metadataLength = 0;
    if (claim === undefined) return;
    response.holderCount = 1;
    response.fencingToken = claim.fencingToken;
    response.expiresInMs = this.left(claim);
    this.ownerOf(claim);
    response.metadataBytes = claim.metadata;
    response.metadataAt = 0;
    response.metadataLength = claim.metadata.length;
  }

  private list(prefix: Buffer): void {
    const { op, slots, pageMax, uncovered } = this;
    const speaksFor = (slot: number): boolean =>
      Math.floor(slot / (slots / 2)) === op.hash || this.alsoCovers.has(slot);
    listClaims(op, prefix, this.response, {
      claims: [...this.claims.values()].filter(({ slot }) => speaksFor(slot)),
      slots: Array.from({ length: slots }, (_, slot) => slot).filter(
        (slot) => !uncovered.has(slot) && speaksFor(slot),
      ),
      end: slots,
      pageMax,
      show: (key) => this.state(key),
    });
  }

  private reject(code: ErrorCode): void {
    const { response } = this;
    const facts = CODES[code];
    response.status = facts.status;
    response.code = facts.wire;
    response.queueLength = 0;
    response.retryAfterMs = 250;
    response.sections = facts.retryable && code !== 'outcome_unknown' ? Section.queue : 0;
  }

  private ownerOf(claim: Claim): void {
    this.response.ownerBytes = claim.owner;
    this.response.ownerAt = 0;
    this.response.ownerLength = claim.owner.length;
  }

  private left(claim: Claim): number {
    return Math.max(0, Math.floor(claim.until - this.now()));
  }

  private text(at: number, length: number): Buffer {
    return Buffer.from(this.op.bytes.slice(at, at + length));
  }
}
