/**
 * The fast engine: generates one process's load as prepared frames over binary WebSockets. Latency counts
 * from the intended send time, so a server stall delays every op that was due during it.
 *
 * A block (opsPerFrame names, always the same) is in one of these states:
 *   idle ─arrival─► open(step) ─response─► holding ─due─► open(next step) … ─► idle
 *   open ─connection cut, or release failed─► recovering (its claims are released) ─► idle
 *
 * Each part of the workload's mix has its own blocks, over the same names.
 *
 * The engine checks that the fencing token of every name only rises, that a renewal does not change it, and
 * that no read shows two holders. Each lock has one sequential client here, so only the general engine can
 * detect two clients that both believe they hold a lock.
 */
import { Clock, type EngineHooks } from '../schedule/clock.ts';
import { drain, RETRY_MS } from '../schedule/drain.ts';
import { Setup } from '../schedule/setup.ts';
import { codeOfWire } from '../../src/platform/errors.ts';
import { Kind, Mode } from '../../src/platform/op.ts';
import { FINAL_STATUS_MIN, RESPONSE_HEAD_BYTES } from '../../src/protocol/binary/response.ts';
import { readU64 } from '../../src/protocol/bytes.ts';
import { namesOf } from '../names.ts';
import { Recorder } from '../results/recorder.ts';
import type { LoadResult, Safety } from '../results/result.ts';
import { Mix, type LoadSettings } from '../settings.ts';
import { Sockets } from '../transport/sockets.ts';
import type { Second } from '../results/timeline.ts';
import { type CallStep, heldAfter, type Part } from '../steps.ts';
import { Frames, type FrameKind, type FrameSettings } from './frames.ts';
import { Ring } from './ring.ts';

/** Steps in addition to the kinds in op.ts: the release after a lost connection, and a cached read. */
const RECOVER = 7;
const CACHED = 5;
/** The expected status, by kind. */
const EXPECTED = Uint16Array.from([0, 201, 200, 204, 200, 200, 0, 0]);
const LABELS: readonly string[] = ['', 'acquire', 'renew', 'release', 'get', 'cached'];
const NOT_HELD_STATUS = 410;
const LIMITED_STATUS = 429;
/** The offsets of the mode and of the number of holders in the response to a get. */
const MODE_AT = RESPONSE_HEAD_BYTES + 1;
const HOLDERS_AT = RESPONSE_HEAD_BYTES + 16;
/** Blocks in flight during setup and teardown. */
const QUIET_BLOCKS = 64;

/** A step of a cycle: an op that is sent `holdMs` after the responses to the previous step. */
interface CycleStep {
  readonly kind: number;
  readonly holdMs: number;
  /** The blocks that are waiting for this step. */
  readonly holding: Ring;
}

function kindOf(call: FrameKind): number {
  return call === 'cached' ? CACHED : Kind[call];
}

function callsOf({ before, cycle, after }: Part): CallStep[] {
  return [...before, ...cycle, ...after].filter((step) => step.call !== 'hold');
}

export class FramesEngine {
  private readonly settings: LoadSettings;
  private readonly parts: readonly Part[];
  private readonly mix: Mix;
  private readonly cycles: readonly (readonly CycleStep[])[];
  private readonly ops: number;
  /** The number of blocks per part; `blocks` is the total. */
  private readonly blocksEach: number;
  private readonly blocks: number;
  /** By part and kind. */
  private readonly frames: (Frames | undefined)[][] = [];
  private readonly sockets: Sockets;
  private readonly recorder: Recorder;
  private readonly clock: Clock;
  private readonly setup: Setup;

  // ---- by block
  private readonly step: Uint8Array;
  private readonly position: Uint8Array;
  private readonly pending: Int32Array;
  private readonly intendedAt: Float64Array;
  private readonly scheduledAt: Float64Array;
  /** How many acquires of the current cycle were rejected by overload, a rate limit or a quota, and so had no effect. */
  private readonly rejected: Int32Array;
  /** 1 if a release of the frame in flight got a server error, so the lock may still be held. */
  private readonly unreleased: Uint8Array;
  // ---- by name
  private readonly fence: Float64Array;
  /** 1 if the acquire failed or its outcome is unknown, so the release may find the lock not held. */
  private readonly doubt: Uint8Array;
  /** 1 if the last acquire got 201. The driver never resends an acquire. */
  private readonly granted: Uint8Array;
  /** 1 if the acquire was rejected in that way. Like a client, the driver then skips the rest of the cycle. */
  private readonly shed: Uint8Array;

  /** By part. */
  private readonly idle: readonly Ring[];
  /** The blocks that wait to release their locks again. */
  private readonly retries: Ring;
  private nextPart = 0;
  private claims = 0;
  private open = 0;
  /** Setup or teardown is in progress. */
  private quiet = false;
  private isSettingUp = true;
  private onDone: (block: number, now: number) => void = () => {};
  /** Overloaded acquires among the consecutive responses of one block. */
  private unrecordedRejections = 0;
  private fallingFences = 0;
  private twoHolders = 0;

  /** @param onSecond called at the end of each second, with the ops in flight and the errors so far */
  constructor(settings: LoadSettings, onSecond: (second: Second, open: number, errors: number) => void) {
    this.settings = settings;
    this.ops = settings.opsPerFrame;
    this.parts = settings.workload.parts;
    this.mix = new Mix(settings.workload);
    this.blocksEach = Math.max(1, Math.ceil(settings.names / this.ops));
    this.blocks = this.blocksEach * this.parts.length;
    this.step = new Uint8Array(this.blocks);
    this.position = new Uint8Array(this.blocks);
    this.pending = new Int32Array(this.blocks);
    this.intendedAt = new Float64Array(this.blocks);
    this.scheduledAt = new Float64Array(this.blocks);
    this.rejected = new Int32Array(this.blocks);
    this.unreleased = new Uint8Array(this.blocks);
    this.retries = new Ring(this.blocks);
    this.fence = new Float64Array(this.blocks * this.ops);
    this.doubt = new Uint8Array(this.blocks * this.ops);
    this.granted = new Uint8Array(this.blocks * this.ops);
    this.shed = new Uint8Array(this.blocks * this.ops);
    this.idle = this.parts.map(() => new Ring(this.blocksEach));
    this.cycles = this.parts.map((part) => this.cycleOf(part));
    const used = new Set(this.parts.flatMap((part) => part.cycle.map((step): string => step.call)));
    const labels = LABELS.map((label) => (used.has(label) ? label : ''));
    this.recorder = new Recorder({ ...settings, workload: settings.workload.name, labels }, (second) =>
      onSecond(second, this.open, this.recorder.failures),
    );
    this.clock = new Clock(settings, this.recorder, this.ops);
    this.setup = new Setup(settings);
    this.sockets = new Sockets(settings, 'holdfast.v1.bin', {
      onResponses: (view, at, end) => this.responses(view, at, end),
      onCut: (socket) => this.cut(socket),
    });
    this.fillIdle();
    for (const [i, part] of this.parts.entries()) this.prepare(i, part);
  }

  /** Connects, runs the setup, generates the load, and runs the teardown. */
  async run(hooks: EngineHooks): Promise<LoadResult> {
    await this.sockets.open(this.settings.sockets);
    const startAt = await this.setup.run(
      hooks,
      () => this.runSteps('before'),
      () => this.renewSetup(),
    );
    this.isSettingUp = false;
    if (startAt !== undefined) await this.measure(startAt);
    await drain(
      () => this.settings.drainSeconds,
      (now) => this.finish(now),
    );
    await this.runSteps('after');
    this.sockets.end();
    this.setup.throwIfFailed();
    return this.recorder.result(this.open, this.safety());
  }

  /** Ends the measured time now. */
  stop(): void {
    this.setup.stop();
    this.clock.stop();
  }

  private cycleOf(part: Part): CycleStep[] {
    const cycle: CycleStep[] = [];
    let holdMs = 0;
    for (const step of part.cycle) {
      if (step.call === 'hold') {
        [holdMs] = step.ms;
        continue;
      }
      cycle.push({ kind: kindOf(step.call as FrameKind), holdMs, holding: new Ring(this.blocksEach) });
      holdMs = 0;
    }
    return cycle;
  }

  /** Prepares all frames of one part, with a random token for each name. */
  private prepare(partNumber: number, part: Part): void {
    const kinds = new Set(callsOf(part).map(({ call }) => call as FrameKind));
    if (kinds.has('acquire')) kinds.add('release');
    const shape = this.shapeOf(partNumber);
    const frames: (Frames | undefined)[] = [];
    for (const kind of kinds) frames[kindOf(kind)] = new Frames(kind, shape);
    // After a lost connection the block's locks are released. A workload without acquires sends a read
    // instead.
    frames[RECOVER] = frames[Kind.release] ?? frames[Kind.get] ?? frames[CACHED];
    this.frames.push(frames);
    Frames.seedTokens([...kinds].map((kind) => frames[kindOf(kind)]!));
  }

  private shapeOf(part: number): FrameSettings {
    const blocks = this.blocksEach;
    return {
      blocks,
      opsPerFrame: this.ops,
      lock: callsOf(this.parts[part]).find(({ call }) => call === 'acquire'),
      events: this.settings.workload.events,
      tokens: this.settings.workload.tokens,
      owner: this.settings.workload.owner,
      names: namesOf(this.settings, blocks * this.ops),
      firstId: part * blocks * this.ops,
    };
  }

  private send(block: number, step: number, intendedAt: number): void {
    if (step === Kind.acquire) this.freshTokens(block);
    if (step === Kind.acquire || step === RECOVER || this.position[block] === 0) this.rejected[block] = 0;
    // Releases that find no claim would delay those that matter.
    if ((step === RECOVER || this.quiet) && this.shedIn(block) < this.ops)
      this.rejected[block] = this.shedIn(block);
    const count = this.opsOf(block);
    this.step[block] = step;
    this.pending[block] = count;
    this.unreleased[block] = 0;
    this.intendedAt[block] = intendedAt;
    this.open += count;
    const part = this.partOf(block);
    const ofPart = block - part * this.blocksEach;
    const socket = block % this.sockets.count;
    const frames = this.frames[part][step]!;
    if (frames === this.frames[part][Kind.release]) {
      const { usesSentOnce } = this.settings;
      for (let i = 0, id = block * this.ops; i < this.ops; i++, id++)
        frames.setSentOnce(ofPart, i, usesSentOnce && this.granted[id] === 1);
    }
    if (count === this.ops) this.sockets.send(socket, frames.of(ofPart));
    else this.sockets.send(socket, frames.partOf(ofPart, count, this.shed.subarray(block * this.ops)));
  }

  /** The number of ops in the block's next step. */
  private opsOf(block: number): number {
    return this.ops - this.rejected[block];
  }

  private shedIn(block: number): number {
    return this.shed.subarray(block * this.ops, (block + 1) * this.ops).reduce((sum, one) => sum + one, 0);
  }

  private freshTokens(block: number): void {
    const claim = ++this.claims;
    this.shed.fill(0, block * this.ops, (block + 1) * this.ops);
    this.granted.fill(0, block * this.ops, (block + 1) * this.ops);
    const part = this.partOf(block);
    const ofPart = block - part * this.blocksEach;
    for (let kind = 0; kind < RECOVER; kind++) {
      this.frames[part][kind]?.countTokens(ofPart, claim);
    }
  }

  private partOf(block: number): number {
    return (block / this.blocksEach) | 0;
  }

  /** Hot path: allocates nothing, and records consecutive responses of one block together. */
  private responses(view: DataView, at: number, end: number): void {
    const now = performance.now();
    const ops = this.ops;
    let block = -1;
    let good = 0;
    for (; at < end; at += view.getUint32(at, true)) {
      // An event is not the response to a request.
      if (view.getUint16(at + 8, true) < FINAL_STATUS_MIN) continue;
      const id = view.getUint32(at + 4, true);
      const of = (id / ops) | 0;
      if (of !== block) {
        if (block >= 0) this.responded(block, good, now);
        block = of;
        good = 0;
      }
      if (this.check(view, at, id, of, now)) good++;
      if (--this.pending[of] === 0) {
        this.responded(of, good, now);
        block = -1;
        this.done(of, now);
      }
      this.open--;
    }
    if (block >= 0) this.responded(block, good, now);
  }

  private responded(block: number, good: number, now: number): void {
    const scheduledAt = this.scheduledAt[block];
    if (good > 0) this.recorder.responded(this.step[block], this.intendedAt[block], now, good, scheduledAt);
    if (this.unrecordedRejections === 0) return;
    this.recorder.failed('overloaded', this.intendedAt[block], now, this.unrecordedRejections, scheduledAt);
    this.rejected[block] += this.unrecordedRejections;
    this.unrecordedRejections = 0;
  }

  /** Returns whether the response is the expected one. */
  private check(view: DataView, at: number, id: number, block: number, now: number): boolean {
    const step = this.step[block];
    const status = view.getUint16(at + 8, true);
    if (status !== EXPECTED[step]) return this.unexpected(view, at, id, block, now, status);
    if (step === Kind.acquire) {
      const fence = readU64(view, at + RESPONSE_HEAD_BYTES);
      if (fence <= this.fence[id]) this.fallingFences++;
      this.fence[id] = fence;
      this.doubt[id] = 0;
      this.granted[id] = 1;
    } else if (step === Kind.get || step === CACHED) {
      if (view.getUint16(at + HOLDERS_AT, true) > 1 && view.getUint8(at + MODE_AT) === Mode.exclusive)
        this.twoHolders++;
    } else if (step === Kind.renew) {
      if (readU64(view, at + RESPONSE_HEAD_BYTES) !== this.fence[id]) this.fallingFences++;
    }
    return true;
  }

  private unexpected(
    view: DataView,
    at: number,
    id: number,
    block: number,
    now: number,
    status: number,
  ): boolean {
    const step = this.step[block];
    const isLimited = status === LIMITED_STATUS;
    if ((status >= 500 || isLimited) && (step === Kind.release || step === RECOVER))
      this.unreleased[block] = 1;
    if (step === RECOVER) return false;
    if (step === Kind.acquire) this.doubt[id] = 1;
    if (status === NOT_HELD_STATUS && this.doubt[id] === 1) return false;
    const code = codeOfWire(view.getUint8(at + 10)) ?? `status ${status}`;
    if (step === Kind.acquire && code === 'overloaded') {
      this.unrecordedRejections++;
      this.shed[id] = 1;
    } else this.recorder.failed(code, this.intendedAt[block], now, 1, this.scheduledAt[block]);
    if (step === Kind.acquire && isLimited) {
      this.rejected[block]++;
      this.shed[id] = 1;
    }
    // The run reports a server's errors, but it is pointless if the setup was rejected.
    if (this.isSettingUp && status < 500) this.setup.fail(code);
    return false;
  }

  private done(block: number, now: number): void {
    if (this.unreleased[block] === 1) {
      this.intendedAt[block] = now + RETRY_MS;
      this.retries.push(block);
    } else if (this.step[block] === RECOVER && !this.quiet) this.toIdle(block);
    else this.onDone(block, now);
  }

  private toIdle(block: number): void {
    this.position[block] = 0;
    this.step[block] = 0;
    this.idle[this.partOf(block)].push(block);
  }

  /** Moves the block to the next step of its cycle, or makes it idle. */
  private advance(block: number, now: number): void {
    const cycle = this.cycles[this.partOf(block)];
    const position = this.position[block] + 1;
    const hasNothing = this.rejected[block] === this.ops;
    if (position >= cycle.length || hasNothing) return this.toIdle(block);
    const { kind, holdMs, holding } = cycle[position];
    this.position[block] = position;
    this.scheduledAt[block] += holdMs;
    if (holdMs === 0) {
      this.recorder.offered(this.scheduledAt[block], this.opsOf(block), LABELS[kind]);
      this.send(block, kind, now);
    } else {
      this.intendedAt[block] = now + holdMs;
      holding.push(block);
    }
  }

  /** Sends the retries that are due, and the steps whose hold time ends by `until`. */
  private sendHeld(now: number, until = now): void {
    while (this.retries.size > 0 && this.intendedAt[this.retries.peek()] <= now)
      this.send(this.retries.shift(), RECOVER, now);
    for (const cycle of this.cycles) {
      for (const { kind, holdMs, holding } of cycle) {
        if (holdMs === 0) continue;
        for (let block = holding.peek(); block >= 0; block = holding.peek()) {
          const dueAt = this.intendedAt[block];
          if (dueAt > until) break;
          holding.shift();
          this.recorder.offered(this.scheduledAt[block], this.opsOf(block), LABELS[kind]);
          this.send(block, kind, Math.min(dueAt, now));
        }
      }
    }
  }

  /** Generates the load of the warm-up and the measured time. */
  private async measure(startAt: number): Promise<void> {
    this.onDone = (block, now) => this.advance(block, now);
    this.nextPart = this.mix.next();
    await this.clock.run(startAt, {
      hasFree: () => this.idle[this.nextPart].size > 0,
      busy: () => this.idle.reduce((busy, idle) => busy - idle.size, this.blocks),
      arrive: (dueAt) => {
        const { kind } = this.cycles[this.nextPart][0];
        this.recorder.offered(dueAt, this.ops, LABELS[kind]);
        const block = this.idle[this.nextPart].shift();
        this.scheduledAt[block] = dueAt;
        this.send(block, kind, dueAt);
        this.nextPart = this.mix.next();
      },
      turn: (now) => {
        this.sendHeld(now);
        this.sockets.flush();
      },
    });
  }

  /** Cuts the hold times short, so that no lock outlives the run. Returns the number of unfinished ops. */
  private finish(now: number): number {
    this.sendHeld(now, Infinity);
    this.sockets.flush();
    return this.open + this.retries.size * this.ops;
  }

  private safety(): Safety {
    const examples: string[] = [];
    if (this.fallingFences > 0) examples.push("a lock's fencing token did not rise");
    if (this.twoHolders > 0) examples.push('a read of an exclusive lock showed two holders');
    return { twoHolders: this.twoHolders, fallingFences: this.fallingFences, examples };
  }

  private async runSteps(phase: 'before' | 'after'): Promise<void> {
    for (const [i, part] of this.parts.entries()) {
      for (const { call } of part[phase]) await this.everyBlock(i, kindOf(call as FrameKind));
    }
  }

  private async renewSetup(): Promise<void> {
    for (const [i, { before }] of this.parts.entries()) {
      if (heldAfter(before) === 0) continue;
      const frames = this.frames[i];
      // Few runs wait long enough to need these frames, which take much memory if there are millions of names.
      if (frames[Kind.renew] === undefined) {
        frames[Kind.renew] = new Frames('renew', this.shapeOf(i));
        frames[Kind.renew]!.copyTokens(frames[Kind.acquire]!);
      }
      await this.everyBlock(i, Kind.renew);
    }
  }

  /** Runs one setup or teardown step on every block of a part, a few blocks at a time. It is not measured. */
  private async everyBlock(part: number, kind: number): Promise<void> {
    this.quiet = true;
    const { setup, isSettingUp, ops } = this;
    let next = part * this.blocksEach;
    const last = next + this.blocksEach;
    // Ops that never got a response must not keep the other blocks from releasing their locks.
    const stuck = this.open;
    const isSkipped = (block: number): boolean =>
      this.pending[block] + this.unreleased[block] > 0 ||
      (kind !== Kind.acquire && this.shedIn(block) === ops);
    const sendMore = (now: number): void => {
      if (isSettingUp && setup.isOver) {
        // The teardown must skip the locks that were never acquired.
        if (kind === Kind.acquire) this.shed.fill(1, next * ops, last * ops);
        next = last;
      }
      for (; next < last && this.open - stuck < QUIET_BLOCKS * ops; next++) {
        if (isSkipped(next)) continue;
        if (isSettingUp && !setup.take(ops, now)) break;
        this.scheduledAt[next] = 0;
        this.send(next, kind, 0);
      }
      this.sockets.flush();
    };
    this.onDone = (_, now) => sendMore(now);
    const isDone = await drain(
      () => (isSettingUp ? setup.patienceSeconds : this.settings.drainSeconds),
      (now) => {
        sendMore(now);
        return this.finish(now) + (last - next) * ops;
      },
    );
    if (isSettingUp && !isDone) setup.fail('no response');
    this.quiet = false;
    this.fillIdle();
  }

  private fillIdle(): void {
    for (const [part, idle] of this.idle.entries()) {
      idle.clear();
      for (let i = 0; i < this.blocksEach; i++) idle.push(part * this.blocksEach + i);
    }
  }

  private cut(socket: number): void {
    if (this.quiet && this.isSettingUp) this.setup.fail('a connection was lost');
    for (let block = socket; block < this.blocks; block += this.sockets.count) {
      const lost = this.pending[block];
      if (lost === 0) continue;
      if (this.step[block] !== RECOVER) this.recorder.cut(this.scheduledAt[block], lost);
      this.open -= lost;
      this.send(block, RECOVER, performance.now());
    }
  }
}
