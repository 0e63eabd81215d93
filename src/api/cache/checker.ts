/**
 * Checks a share of the cached answers, also in production (`--cache-check`):
 *
 *   an answer was given ──► the owner was asked in the last second, and told ──► compared
 *                           the same revision
 *                       └─► it is asked now, once for all answers of this revision ──► compared
 *
 *   same       the slot had no other effect, and the state is the same
 *   newer      the slot has had effects since, so there is nothing to compare
 *   different  no effect since, but another state: a defect
 *   old        the state is from before the promised second: a defect
 *
 * A state has the number of the slot's last effect, its revision. What an owner tells now
 * is a floor: answers that are given a second later have at least this revision, or were
 * not true within that second.
 */
import { Buffer } from 'node:buffer';
import type { Clock } from '../../platform/clock.ts';
import type { ErrorCode } from '../../platform/errors.ts';
import { Kind, Op } from '../../platform/op.ts';
import { AnswerGroups, type Deliver } from '../../cluster/peers/response-groups.ts';
import { readAge } from '../../protocol/binary/aged-response.ts';
import {
  Answer,
  ANSWER_HEAD_BYTES,
  ANSWER_ID_AT,
  type AnswerBytes,
  placeExpiresAt,
  readAnswer,
  readPlace,
} from '../../protocol/binary/response.ts';
import { type ByteSource, GrowingBytes } from '../../protocol/bytes.ts';
import { RevisionFloor } from './revision-floor.ts';

/** What is promised to clients, in ms. */
const PROMISED_MS = 1_000;

export interface CheckerDependencies {
  /** The share of answers that are checked, 0–1. */
  readonly share: number;
  readonly slots: number;
  readonly clock: Clock;
  readonly random: () => number;
  /** Sends a read to the owner of its slot. */
  readonly askOwner: (op: Op) => void;
  readonly deliver: Deliver;
  readonly refuse: (connection: number, id: number, code: ErrorCode) => void;
  readonly log: { error(fields: object, message: string): void };
}

/** What an owner is asked for, in the fields of an `Op`. */
interface Lock {
  readonly slot: number;
  readonly hash: number;
  readonly bytes: Uint8Array;
  readonly keyAt: number;
  readonly keyLength: number;
}

/** A client's read that is on its way to a lane of this process. */
interface Read {
  readonly connection: number;
  readonly id: number;
  readonly receivedAt: number;
  readonly lock: Lock;
}

/** One question to the owner, for all answers of this revision. */
interface Question {
  readonly lock: Lock;
  readonly askedAt: number;
  readonly revision: number;
  readonly state: Buffer;
  /** Answers that wait for the owner's. */
  waiting: number;
  /** The owner has told the same state. */
  isConfirmed: boolean;
}

const answer = new Answer();
const state = new GrowingBytes();

export class CacheChecker {
  /** The number of this connection; set before the first read. */
  connection = 0;
  readonly counts = { same: 0, newer: 0, different: 0, old: 0 };
  private readonly dependencies: CheckerDependencies;
  private readonly floor: RevisionFloor;
  private readonly reads = new Map<number, Read>();
  private readonly asked = new Map<number, Question>();
  /** By hash of the lock: its last question. */
  private readonly questions = new Map<number, Question>();
  private readonly groups = new AnswerGroups();
  private readonly op = new Op();
  private lastId = 0;

  constructor(dependencies: CheckerDependencies) {
    this.dependencies = dependencies;
    this.floor = new RevisionFloor(dependencies.slots, PROMISED_MS);
  }

  /** A read goes to a lane of this process. If it is checked, its answer comes here first. */
  watch(op: Op): void {
    if (this.dependencies.random() >= this.dependencies.share) return;
    const { connection, id, receivedAt } = op;
    op.connection = this.connection;
    op.id = this.nextId();
    this.reads.set(op.id, { connection, id, receivedAt, lock: copyOf(op) });
  }

  /** The cache has answered `op` with the answer at `at`. */
  answered(op: Op, source: ByteSource, at: number): void {
    if (this.dependencies.random() >= this.dependencies.share) return;
    this.check(op, source, at);
  }

  // ---- as a connection

  answers(source: AnswerBytes, at: number, end: number): void {
    const { view } = source;
    for (let from = at, next = at; from < end; from = next) {
      next = from + view.getUint32(from, true);
      const id = view.getUint32(from + ANSWER_ID_AT, true);
      const read = this.reads.get(id);
      if (read === undefined) {
        this.told(id, source, from);
        continue;
      }
      this.reads.delete(id);
      readAnswer(source, from, answer);
      if (readAge(answer) !== undefined) this.check(read.lock, source, from);
      view.setUint32(from + ANSWER_ID_AT, read.id, true);
      this.groups.add(read.connection, from, next);
    }
    this.groups.deliver(source, this.dependencies.deliver);
  }

  refuse(id: number, code: ErrorCode): void {
    const read = this.reads.get(id);
    this.reads.delete(id);
    if (read !== undefined) this.dependencies.refuse(read.connection, read.id, code);
    else this.forget(id);
  }

  flush(): void {}

  /** The clients' connections answer late requests. */
  sweep(now: number, overdue: number): void {
    for (const [id, { receivedAt }] of this.reads) if (receivedAt < overdue) this.reads.delete(id);
    for (const [id, { askedAt }] of this.asked) if (askedAt < overdue) this.forget(id);
    for (const [hash, { askedAt }] of this.questions)
      if (now - askedAt >= PROMISED_MS) this.questions.delete(hash);
  }

  shutDown(): void {
    this.reads.clear();
    this.asked.clear();
  }

  // ---- comparing

  private check(lock: Lock, source: ByteSource, at: number): void {
    const now = this.dependencies.clock.now();
    readState(source, at);
    const { revision } = answer;
    const floor = this.floor.at(lock.slot, now);
    if (revision < floor) return this.count('old', 1, lock.slot, revision, floor);
    const question = this.questions.get(lock.hash);
    const isAsked =
      question?.revision === revision && now - question.askedAt < PROMISED_MS && isSame(question.lock, lock);
    if (!isAsked) this.ask(copyOf(lock), revision, now);
    else if (!isState(question.state)) this.count('different', 1, lock.slot, revision, revision);
    else if (question.isConfirmed) this.counts.same++;
    else question.waiting++;
  }

  /** Asks the owner for the lock whose state is in `state`. */
  private ask(lock: Lock, revision: number, now: number): void {
    const { op } = this;
    op.clear();
    Object.assign(op, lock, {
      kind: Kind.get,
      receivedAt: now,
      connection: this.connection,
      id: this.nextId(),
    });
    const given = Buffer.from(state.bytes.subarray(0, state.length));
    const question = { lock, askedAt: now, revision, state: given, waiting: 1, isConfirmed: false };
    this.asked.set(op.id, question);
    this.questions.set(lock.hash, question);
    this.dependencies.askOwner(op);
  }

  /** The owner has answered a question. */
  private told(id: number, source: ByteSource, at: number): void {
    const question = this.forget(id);
    readState(source, at);
    if (question === undefined || answer.status !== 200) return;
    const { lock, waiting } = question;
    const { revision } = answer;
    this.floor.reached(lock.slot, revision, this.dependencies.clock.now());
    if (revision > question.revision) this.counts.newer += waiting;
    else if (revision < question.revision || !isState(question.state))
      this.count('different', waiting, lock.slot, question.revision, revision);
    else {
      this.counts.same += waiting;
      question.isConfirmed = true;
      this.questions.set(lock.hash, question);
    }
  }

  /** Ends a question: later answers need another one, unless this one is confirmed. */
  private forget(id: number): Question | undefined {
    const question = this.asked.get(id);
    this.asked.delete(id);
    if (question !== undefined && this.questions.get(question.lock.hash) === question)
      this.questions.delete(question.lock.hash);
    return question;
  }

  private count(result: 'different' | 'old', answers: number, slot: number, given: number, revision: number) {
    this.counts[result] += answers;
    this.dependencies.log.error({ result, slot, given, revision }, 'a cached read got a wrong answer');
  }

  private nextId(): number {
    do this.lastId = (this.lastId + 1) >>> 0;
    while (this.reads.has(this.lastId) || this.asked.has(this.lastId));
    return this.lastId;
  }
}

function copyOf({ slot, hash, bytes, keyAt, keyLength }: Lock): Lock {
  return { slot, hash, bytes: Buffer.from(bytes.subarray(keyAt, keyAt + keyLength)), keyAt: 0, keyLength };
}

function isSame(one: Lock, other: Lock): boolean {
  if (one.keyLength !== other.keyLength) return false;
  for (let i = 0; i < one.keyLength; i++)
    if (one.bytes[one.keyAt + i] !== other.bytes[other.keyAt + i]) return false;
  return true;
}

/** Reads the answer at `at` into `answer`, and its state, without what depends on the time, into `state`. */
function readState(source: ByteSource, at: number): void {
  readAnswer(source, at, answer);
  state.reset();
  if (answer.status !== 200) return;
  const from = at + ANSWER_HEAD_BYTES;
  const { placesAt, holderCount } = answer;
  let end = placesAt;
  for (let i = 0; i < holderCount; i++) end = readPlace(source, end, source.length, answer);
  state.ensure(end - from);
  for (let i = from; i < end; i++) state.bytes[i - from] = source.bytes[i];
  state.length = end - from;
  for (let place = placesAt, i = 0; i < holderCount; i++) {
    state.view.setUint32(placeExpiresAt(place) - from, 0);
    place = readPlace(source, place, source.length, answer);
  }
}

function isState(other: Buffer): boolean {
  if (other.length !== state.length) return false;
  for (let i = 0; i < other.length; i++) if (other[i] !== state.bytes[i]) return false;
  return true;
}
