/** Load shedding when the main thread is the bottleneck, with a simulated event loop and clock. */
import { describe, expect, it } from 'vitest';
import { Overload } from '../../../src/api/admission/overload.ts';
import type { Clock } from '../../../src/platform/clock.ts';
import { Kind } from '../../../src/platform/op.ts';

const FRAME = 64;
/** The most requests that one turn reads from the sockets. */
const TURN_REQUESTS_MAX = 131_072;
/** The cost of rejecting a request, relative to serving it. */
const REJECTION_COST = 0.2;

interface Load {
  /** Requests offered per millisecond, and how many the thread can serve. */
  readonly rate: number;
  readonly capacity: number;
  /** Successive frames cycle through these kinds. */
  readonly kinds?: readonly Kind[];
  /** Time that each turn loses to other processes. */
  readonly stolenMs?: number;
  /** Ops that the worker can decide per millisecond. */
  readonly workerCapacity?: number;
}

/** An event loop whose turns read whatever has arrived, and its worker. */
class MainThread {
  now = 0;
  served = 0;
  readonly rejected = new Map<number, number>();
  private decided = 0;
  private queued = 0;
  private frames = 0;
  private immediates: (() => void)[] = [];
  private readonly overload = new Overload(
    [{ sent: () => this.served, decided: () => this.decided }],
    { now: () => this.now } as Clock,
    (kind) => this.rejected.set(kind, (this.rejected.get(kind) ?? 0) + 1),
    (run) => this.immediates.push(run),
  );

  /** Returns the longest time that a request waited in a socket or for the worker. */
  run(ms: number, load: Load): number {
    const { rate, kinds = [Kind.acquire], stolenMs = 0, workerCapacity = Infinity } = load;
    let longest = 0;
    for (const end = this.now + ms; this.now < end;) {
      const startedAt = this.now;
      longest = Math.max(longest, this.queued / rate, (this.served - this.decided) / workerCapacity);
      for (let read = 0; this.queued >= FRAME && read < TURN_REQUESTS_MAX; read += FRAME) {
        this.readFrame(kinds[this.frames++ % kinds.length], load);
      }
      this.pass(0.1 + stolenMs, load);
      for (const run of this.immediates.splice(0)) run();
      this.queued += (this.now - startedAt) * rate;
    }
    return longest;
  }

  /** Runs one turn that includes a pause. */
  pause(ms: number, load: Load): void {
    this.run(0.01, { ...load, stolenMs: ms });
  }

  private readFrame(kind: Kind, load: Load): void {
    const isAllowed = this.overload.restriction(this.now, FRAME)?.allows(kind) ?? true;
    this.queued -= FRAME;
    if (isAllowed) this.served += FRAME;
    this.pass((FRAME / load.capacity) * (isAllowed ? 1 : REJECTION_COST), load);
  }

  private pass(ms: number, { workerCapacity = Infinity }: Load): void {
    this.now += ms;
    this.decided = Math.min(this.served, this.decided + ms * workerCapacity);
  }
}

function warmThread(): MainThread {
  const thread = new MainThread();
  thread.run(1_000, { rate: 200, capacity: 500 });
  return thread;
}

describe('a main thread that is offered more than it can handle', () => {
  it.each([
    ['acquires', Kind.acquire],
    ['reads', Kind.get],
    ['renewals', Kind.renew],
  ])('bounds the wait and keeps serving when there are too many %s', (_, kind) => {
    const thread = warmThread();
    const load = { rate: 800, capacity: 500, kinds: [kind] };
    thread.run(4_000, load);
    const { served } = thread;
    expect(thread.run(5_000, load)).toBeLessThan(100);
    expect(thread.served - served).toBeGreaterThan(0.75 * 500 * 5_000);
  });

  it('rejects no renewals while rejecting acquires is enough', () => {
    const thread = warmThread();
    const load = { rate: 800, capacity: 500, kinds: [Kind.acquire, Kind.acquire, Kind.acquire, Kind.renew] };
    thread.run(4_000, load);
    thread.rejected.clear();
    thread.run(5_000, load);
    expect([...thread.rejected.keys()]).toEqual([Kind.acquire]);
  });

  it('never rejects releases', () => {
    const thread = warmThread();
    thread.run(5_000, { rate: 1_200, capacity: 500, kinds: [Kind.release, Kind.sessionEnd, Kind.get] });
    expect([...thread.rejected.keys()]).toEqual([Kind.get]);
  });

  it('stops rejecting when the load falls, and tolerates pauses again', () => {
    const thread = warmThread();
    const light = { rate: 300, capacity: 500 };
    thread.run(4_000, { rate: 800, capacity: 500 });
    thread.run(200, light);
    expect(thread.rejected.size).toBe(1);
    thread.rejected.clear();
    thread.run(2_000, light);
    thread.pause(300, light);
    thread.run(2_000, light);
    expect(thread.rejected.size).toBe(0);
  });
});

it('shedding goes on while the main thread and the worker take turns as the bottleneck', () => {
  const thread = warmThread();
  const slowThread = { rate: 800, capacity: 400, workerCapacity: 700 };
  const slowWorker = { rate: 800, capacity: 1_000, workerCapacity: 300 };
  thread.run(3_000, slowThread);
  thread.run(3_000, { ...slowThread, workerCapacity: 200 });
  const waits = [];
  for (let i = 0; i < 5; i++) waits.push(thread.run(500, slowWorker), thread.run(500, slowThread));
  expect(Math.max(...waits)).toBeLessThan(120);
});

describe('a main thread that keeps up rejects nothing', () => {
  it.each([50, 500, 1_500])('after pauses of %i ms under heavy load', (ms) => {
    const thread = warmThread();
    const load = { rate: 300, capacity: 1_000 };
    for (let i = 0; i < 5; i++) {
      thread.pause(ms, load);
      thread.run(3_000, load);
    }
    expect(thread.rejected.size).toBe(0);
  });

  it('when frequent pauses take up a minority of the time', () => {
    const thread = warmThread();
    const load = { rate: 300, capacity: 1_000 };
    for (let i = 0; i < 30; i++) {
      thread.pause(80, load);
      thread.run(200, load);
    }
    expect(thread.rejected.size).toBe(0);
  });

  it.each([1, 66, 120])('on a busy machine at %i requests per ms', (rate) => {
    const thread = warmThread();
    thread.run(20_000, { rate, capacity: 200, stolenMs: 150 });
    expect(thread.rejected.size).toBe(0);
  });

  it('while it is cold', () => {
    const thread = new MainThread();
    thread.run(1_500, { rate: 200, capacity: 140 });
    thread.run(3_000, { rate: 200, capacity: 1_000 });
    expect(thread.rejected.size).toBe(0);
  });

  it('during a burst of 300,000 requests', () => {
    const thread = warmThread();
    thread.pause(1, { rate: 300_000, capacity: 500 });
    thread.run(3_000, { rate: 66, capacity: 500 });
    expect(thread.rejected.size).toBe(0);
  });
});
