/**
 * Several clients use sessions and atomic batches on two processes. Ops are delayed,
 * rejected, lost, duplicated, or executed late; slots are unavailable for a while;
 * processes die. Each response is compared with the worker's state when it arrives, and so is what
 * remains at the end.
 */
import { latin1 } from '../../../src/lock/latin1.ts';
import { LIMITS } from '../../../src/platform/limits.ts';
import { Kind, type Op } from '../../../src/platform/op.ts';
import { Random } from '../../../harness/random.ts';
import {
  acquireOp,
  type SentRequest,
  type SentBatch,
  type BatchResult,
  freshToken,
  homeKey,
  lockKey,
  CoordinatorProcess,
  restartTokens,
  stubKey,
  type Result,
  newGate,
  SLOTS,
} from './coordinator-rig.ts';
import type { Fate } from '../rig/fate.ts';
import { SteppedClock } from '../rig/stepped-clock.ts';

const NAMES = Array.from({ length: 14 }, (_, i) => `lock-${i}`);
const TTL_MS = 4_000;
const BATCH_TTL_MS = 6_000;
const RUN_MS = 30_000;
/** Longest delay of an op that is executed late. */
const LATE_MS = 2_000;

export interface Weather {
  /** Probabilities for each op, from 0 to 1. */
  readonly rejected: number;
  readonly unknown: number;
  readonly silent: number;
  readonly dropped: number;
  readonly late: number;
  readonly duplicated: number;
  /** Longest delay of an op. */
  readonly delayMs: number;
  readonly outages: number;
  readonly deaths: number;
}

interface BatchAsked {
  readonly names: readonly string[];
  readonly tokens: readonly string[];
  /** '' if there is none. */
  readonly session: string;
}

export class World {
  readonly clock = new SteppedClock();
  readonly gate = newGate(this.clock);
  readonly random: Random;
  readonly problems: string[] = [];
  /** Requests to processes that did not die. */
  readonly requests: { process: CoordinatorProcess; what: string; sent: SentRequest | SentBatch }[] = [];
  readonly outcomes = new Map<string, number>();
  private processes: CoordinatorProcess[];
  private readonly weather: Weather;
  /** Tokens of failed batches that the client does not retry. */
  private readonly failed = new Set<string>();
  /** By token: the kind of op that ended a claim. Claims that expired have no entry. */
  private readonly ended = new Map<string, 'released' | 'stubEnd'>();
  /** The sessions that clients opened most recently. */
  private readonly sessions: string[] = [];
  /** The sessions that clients have asked to end. */
  private readonly ending = new Set<string>();
  /** Set at the end of a run: nothing fails any more. */
  private isCalm = false;

  constructor(seed: number, weather: Weather) {
    this.random = new Random(seed);
    restartTokens();
    this.weather = weather;
    this.gate.fate = () => this.fate();
    this.gate.around = (op, decide) => this.observe(op, decide);
    this.processes = [new CoordinatorProcess(this.gate), new CoordinatorProcess(this.gate)];
    for (let i = 0; i < weather.outages; i++) this.later(RUN_MS, () => this.takeAway());
    for (let i = 0; i < weather.deaths; i++) this.later(RUN_MS, () => this.kill());
  }

  async run(clients: number): Promise<void> {
    await this.gate.start();
    for (let i = 0; i < clients; i++) {
      this.later(500, () => void this.client(`session-${i}-0123456789abc`));
      this.later(500, () => this.batches());
    }
    await this.clock.run(RUN_MS);
    this.isCalm = true;
    // Now all sessions expire, together with their claims.
    await this.clock.run(
      this.gate.requestTimeoutMs * 2 + LATE_MS + LIMITS.unconfirmedMs + BATCH_TTL_MS + TTL_MS + 1_000,
    );
    this.finish();
  }

  private finish(): void {
    const { gate, problems } = this;
    for (const { key } of gate.claims) problems.push(`${key} is left`);
    for (const { key } of gate.stubs) problems.push(`the stub ${key} is left`);
    for (const { process, what, sent } of this.requests) {
      const right = process.isAlive ? sent.results.length === 1 : sent.results.length <= 1;
      if (!right) problems.push(`${what}: ${sent.results.length} responses`);
    }
    for (const { connections, calls, isAlive } of this.processes) {
      if (isAlive && connections.open + calls.size > 0)
        problems.push(`${connections.open} requests are open`);
    }
  }

  // ---- faults

  private fate(): Fate {
    const { random, weather } = this;
    const delayMs = 0.5 + random.next() ** 4 * weather.delayMs;
    if (this.isCalm) return { delayMs };
    let draw = random.next();
    const is = (share: number): boolean => (draw -= share) < 0;
    if (is(weather.rejected)) {
      return { delayMs, reject: random.pick(['moving', 'shard_unavailable', 'overloaded'] as const) };
    }
    if (is(weather.unknown)) return { delayMs, loseResponse: 'unknown' };
    if (is(weather.silent)) return { delayMs, loseResponse: 'silent' };
    if (is(weather.dropped)) return { delayMs, drop: true };
    if (is(weather.late)) return { delayMs, lateMs: random.next() * LATE_MS };
    if (is(weather.duplicated)) return { delayMs, duplicateMs: random.next() * LATE_MS };
    return { delayMs };
  }

  private takeAway(): void {
    const slot = Math.floor(this.random.next() * SLOTS);
    this.gate.downUntil[slot] = this.clock.now() + this.random.next() * 6_000;
  }

  private kill(): void {
    const i = Math.floor(this.random.next() * this.processes.length);
    this.processes[i].die();
    this.processes[i] = new CoordinatorProcess(this.gate);
  }

  // ---- clients

  /** Opens a session, acquires locks in it, renews it, and ends it at some time. */
  private client(id: string): void {
    let isOver = false;
    const step = (): void => {
      if (isOver || this.isCalm) return;
      this.later(400, step);
      const draw = this.random.next();
      if (draw < 0.1) this.later(TTL_MS * 3, end);
      if (draw < 0.5) this.acquire(id, this.random.pick(NAMES), freshToken(), 2);
      else this.keepAlive(id);
    };
    const end = (): void => {
      if (isOver || this.isCalm) return;
      isOver = true;
      this.ending.add(id);
      this.ask('end', id, (process) => process.session(Kind.sessionEnd, id, 0, this.count('end')));
      // The id is not used again; a new client starts.
      this.later(1_000, () => this.client(`${id.slice(0, 10)}${freshToken()}`.slice(0, 40)));
    };
    this.ask('open', id, (process) =>
      process.session(Kind.sessionOpen, id, TTL_MS, (result) => {
        this.count('open')(result);
        if (result.status === 200 || result.status === 201) this.checkPromise(id, result, 'open');
        this.sessions.unshift(id);
        this.sessions.splice(4);
        step();
      }),
    );
  }

  private acquire(id: string, name: string, token: string, retries: number): void {
    const sentAt = this.clock.now();
    this.ask('acquire', id, (process) =>
      process.acquire(name, token, id, 0, (result) => {
        this.count('acquire')({ code: this.codeIn(id, result.code) });
        if (result.code === 'outcome_unknown' && retries > 0) {
          this.later(300, () => this.acquire(id, name, token, retries - 1));
        }
        if (result.code === 'session_ended') this.checkEnded(id, this.slotOf(name));
        if (result.code === undefined)
          this.checkClaim(id, name, token, sentAt + result.waitedMs + result.expiresInMs);
        if (result.code === undefined && this.random.next() < 0.5)
          this.later(2_000, () => this.release(name, token));
      }),
    );
  }

  private keepAlive(id: string): void {
    this.ask('keep-alive', id, (process) =>
      process.session(Kind.sessionRenew, id, 0, (result) => {
        this.count('keep-alive')(result);
        if (result.code === undefined || result.code === 'shard_unavailable')
          this.checkPromise(id, result, 'keep-alive');
      }),
    );
  }

  private release(name: string, token: string): void {
    const op = acquireOp(name, token);
    op.kind = Kind.release;
    op.receivedAt = this.clock.now();
    this.gate.submit(op, this.slotOf(name), { responses() {}, reject() {} });
  }

  private batches(): void {
    if (this.isCalm) return;
    this.later(1_500, () => this.batches());
    const names = NAMES.filter(() => this.random.next() < 0.25);
    const session = this.random.next() < 0.4 ? (this.sessions[0] ?? '') : '';
    if (names.length > 0) this.batch({ names, tokens: names.map(freshToken), session }, 2);
  }

  private batch(batch: BatchAsked, retries: number): void {
    const { names, tokens, session } = batch;
    const isFirst = retries === 2;
    const ttlMs = session === '' ? BATCH_TTL_MS : 0;
    const ops = names.map((name, i): Op => acquireOp(name, tokens[i], session, ttlMs));
    this.ask('batch', names.join(' '), (process) =>
      process.batch(ops, (result) => {
        const code = this.codeIn(session, result.code);
        this.count(session === '' ? 'batch' : 'batch in a session')({ code });
        if (result.held !== undefined) return this.checkHeld(batch, result);
        if (result.code === 'outcome_unknown') {
          if (retries > 0) this.later(300, () => this.batch(batch, retries - 1));
        } else if (isFirst) this.checkFailed(batch);
      }),
    );
  }

  // ---- checks of the responses

  /** Records which claims an op ends, and checks those that it makes visible. */
  private observe(op: Op, decide: () => void): void {
    const { gate } = this;
    const isOnStub = op.kind === Kind.stubEnd || op.kind === Kind.confirm;
    if (!isOnStub && op.kind !== Kind.release && op.kind !== Kind.acquire) return decide();
    const key = latin1(op.bytes, op.keyAt, op.keyLength);
    const token = latin1(op.bytes, op.tokenAt, op.tokenLength);
    const bound = isOnStub ? (gate.stub(op.slot, key)?.claims() ?? []) : [];
    if (op.kind === Kind.release && gate.find(key)?.token === token) this.ended.set(token, 'released');
    if (op.kind === Kind.stubEnd)
      for (const claim of bound) if (!claim.isPending) this.ended.set(claim.token, 'stubEnd');
    decide();
    for (const claim of [{ key, token }, ...bound]) {
      const now = this.failed.has(claim.token) ? gate.find(claim.key) : undefined;
      if (now?.token === claim.token && !now.isPending)
        this.wrong(`${now.key} is held by a batch that failed`);
    }
  }

  /** @param end the time until which the client relies on the claim */
  private checkClaim(id: string, name: string, token: string, end: number): void {
    const { gate } = this;
    // The response was in transit for so long that it no longer guarantees anything.
    if (end <= this.clock.now()) return;
    const claim = gate.find(lockKey(name));
    if (claim?.token === token) {
      if (claim.promisedUntil < end) this.wrong(`${name} ends before its promise`);
      const home = gate.find(homeKey(id));
      if (home !== undefined && home.slots().get(claim.slot) !== true)
        this.wrong(`${name} in a slot that is not active`);
      return;
    }
    // The claim may have ended meanwhile by its release or with its session.
    if (!this.ended.has(token)) this.wrong(`${name} was reported as held, but has expired or never was`);
  }

  /** The session must have ended, or have lost claims, for which its next keep-alive ends it. */
  private checkEnded(id: string, slot: number): void {
    const home = this.gate.find(homeKey(id));
    if (home === undefined) return;
    const isBroken = home.slots().get(slot) === true && this.gate.stub(slot, stubKey(id)) === undefined;
    if (!isBroken) this.wrong(`${id} is alive, but an acquire reported that it had ended`);
  }

  /** All claims of a live session must last as long as the client was told. */
  private checkPromise(id: string, result: Result, what: string): void {
    const { gate, clock } = this;
    const home = gate.find(homeKey(id));
    const end = clock.now() + result.expiresInMs;
    if (home === undefined || result.expiresInMs === 0) return;
    if (home.promisedUntil < end) this.wrong(`${what} of ${id}: home ends before`);
    for (const [slot, isActive] of home.slots()) {
      const stub = gate.stub(slot, stubKey(id));
      if (!isActive) continue;
      if (stub === undefined) this.wrong(`${what} of ${id}: ${slot} has no stub`);
      else if (stub.promisedUntil < end) this.wrong(`${what} of ${id}: ${slot} ends before`);
    }
  }

  private checkHeld({ names, tokens, session }: BatchAsked, { held }: BatchResult): void {
    for (const [i, name] of names.entries()) {
      const claim = this.gate.find(lockKey(name));
      const isEnded = session !== '' && this.ended.get(tokens[i]) === 'stubEnd';
      if (isEnded) continue;
      if (claim?.token !== tokens[i] || claim.isPending) this.wrong(`${name} of a batch is not held`);
      else if (claim.promisedUntil < this.clock.now() + held![i].expiresInMs)
        this.wrong(`${name} of a batch ends before`);
      else if (this.gate.find(homeKey(session))?.slots().get(claim.slot) === false) {
        this.wrong(`${name} of a batch in a slot that is not active`);
      }
    }
  }

  private checkFailed({ names, tokens }: BatchAsked): void {
    for (const [i, name] of names.entries()) {
      const claim = this.gate.find(lockKey(name));
      this.failed.add(tokens[i]);
      if (claim?.token === tokens[i] && !claim.isPending) this.wrong(`${name} of a failed batch is held`);
    }
  }

  private wrong(problem: string): void {
    this.problems.push(`at ${this.clock.now()}: ${problem}`);
  }

  // ---- the rest

  private ask(
    kind: string,
    about: string,
    send: (process: CoordinatorProcess) => SentRequest | SentBatch,
  ): void {
    const process = this.random.pick(this.processes);
    const what = `${kind} ${about} at ${this.clock.now()}`;
    this.requests.push({ process, what, sent: send(process) });
  }

  private count(kind: string): (result: { code: string | undefined }) => void {
    return ({ code }) => {
      const outcome = `${kind} ${code ?? 'done'}`;
      this.outcomes.set(outcome, (this.outcomes.get(outcome) ?? 0) + 1);
    };
  }

  /**
   * A request that races with the end of its session may get a retryable error, and learns of the end on the
   * retry.
   */
  private codeIn(session: string, code: string | undefined): string | undefined {
    return code === 'shard_unavailable' && this.ending.has(session) ? 'session_ended' : code;
  }

  private later(withinMs: number, run: () => void): void {
    this.clock.after(this.random.next() * withinMs, run);
  }

  private slotOf(name: string): number {
    return this.gate.slotOfKey(Buffer.from(lockKey(name)));
  }
}
