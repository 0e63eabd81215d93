import { describe, expect, it } from 'vitest';
import type { Clock } from '../../../src/platform/clock.ts';
import { Overload } from '../../../src/api/admission/overload.ts';
import { Kind } from '../../../src/platform/op.ts';

const FRAME = 64;

interface Offer {
  /** Ops per millisecond. */
  readonly rate: number;
  readonly kind?: Kind;
}

/** A worker that decides a given number of ops per millisecond, and the front that feeds it. */
class Service {
  now = 0;
  rejected = 0;
  counted = 0;
  decided = 0;
  private sent = 0;
  private due = 0;
  private readonly overload = new Overload(
    [{ sent: () => this.sent, decided: () => this.decided }],
    { now: () => this.now } as Clock,
    () => this.counted++,
  );

  get waiting(): number {
    return this.sent - this.decided;
  }

  /** Returns the longest queue. */
  run(ms: number, speed: number, ...offers: readonly Offer[]): number {
    let longest = 0;
    for (const end = this.now + ms; this.now < end; this.now++) {
      for (const { rate, kind = Kind.acquire } of offers)
        for (this.due += rate; this.due >= FRAME; this.due -= FRAME) this.offer(kind);
      longest = Math.max(longest, this.waiting);
      this.decided += Math.min(speed, this.waiting);
    }
    return longest;
  }

  private offer(kind: Kind): void {
    const restriction = this.overload.restriction();
    for (let i = 0; i < FRAME; i++) {
      if (restriction === undefined || restriction.allows(kind)) this.sent++;
      else this.rejected++;
    }
  }
}

describe('a front whose worker is offered more than it can do', () => {
  it('rejects requests that would wait long, keeps the worker busy, and stops at once when the load falls', () => {
    const service = new Service();
    service.run(3_000, 300, { rate: 600 });
    const before = service.decided;
    expect(service.run(5_000, 300, { rate: 600 }) / 300).toBeLessThan(25);
    expect(service.decided - before).toBeGreaterThan(0.99 * 300 * 5_000);
    expect(service.counted).toBe(service.rejected);
    const { rejected } = service;
    service.run(1, 300);
    service.run(5_000, 300, { rate: 200 });
    expect(service.rejected).toBe(rejected);
  });

  it('starts rejecting as soon as more than a burst has arrived', () => {
    const service = new Service();
    service.run(1_000, 300, { rate: 66 });
    expect(service.run(600, 300, { rate: 600 }) / 300).toBeLessThan(250);
    expect(service.waiting / 300).toBeLessThan(25);
  });

  it('rejects a heavy load even if the worker has just started', () => {
    const service = new Service();
    expect(service.run(1_000, 60, { rate: 600 })).toBeLessThan(140_000);
  });

  it('resumes rejecting promptly if the worker has kept up with an overload for only a moment', () => {
    const service = new Service();
    service.run(2_000, 600, { rate: 900 });
    service.run(500, 1_100, { rate: 900 });
    expect(service.run(2_000, 600, { rate: 900 }) / 600).toBeLessThan(150);
  });

  it('follows a worker that becomes slower', () => {
    const service = new Service();
    service.run(3_000, 300, { rate: 600 });
    service.run(1_000, 100, { rate: 600 });
    expect(service.run(2_000, 100, { rate: 600 }) / 100).toBeLessThan(25);
  });

  it('accepts renewals behind a burst of releases, while rejecting acquires is enough', () => {
    const service = new Service();
    service.run(4_000, 300, { rate: 600 });
    service.run(1, 300, { rate: 15_000, kind: Kind.release });
    expect(service.waiting / 300).toBeGreaterThan(60);
    const { rejected } = service;
    service.run(100, 300, { rate: 100, kind: Kind.renew });
    expect(service.rejected).toBe(rejected);
  });

  it.each([
    ['reads', Kind.get, 30],
    ['renewals', Kind.renew, 35],
  ])('keeps the queue short when there are too many %s', (_, kind, waitMs) => {
    const service = new Service();
    service.run(4_000, 300, { rate: 600, kind });
    expect(service.run(2_000, 300, { rate: 600, kind }) / 300).toBeCloseTo(waitMs, 0);
  });

  it('never rejects releases', () => {
    const service = new Service();
    service.run(3_000, 300, { rate: 600 });
    const { rejected } = service;
    service.run(1_000, 300, { rate: 400, kind: Kind.release });
    expect(service.rejected).toBe(rejected);
  });
});

describe('a front whose worker keeps up', () => {
  it.each([
    ['stalls for half a second because its shard does not respond', 500, 66],
    ['gets a burst', 1, 40_000],
    ['gets a burst of nearly all that a socket may have open', 125, 1_024],
    ['is not warm yet', 900, 100],
  ])('rejects nothing when the worker %s', (_, ms, rate) => {
    const service = new Service();
    service.run(1_000, 300, { rate: 66 });
    service.run(ms, rate === 66 ? 0 : 60, { rate });
    service.run(3_000, 300, { rate: 66 });
    expect(service.rejected).toBe(0);
  });

  it('rejects nothing of a light load while a new worker is slow for seconds', () => {
    const service = new Service();
    service.run(3_000, 2, { rate: 5 });
    service.run(3_000, 300, { rate: 5 });
    expect([service.rejected, service.waiting]).toEqual([0, 0]);
  });

  it('rejects nothing when a busy worker catches up after a pause', () => {
    const service = new Service();
    service.run(1_000, 800, { rate: 600 });
    service.run(300, 0, { rate: 600 });
    service.run(3_000, 850, { rate: 600 });
    expect(service.rejected).toBe(0);
  });

  it('rejects nothing after a slow start, although pauses keep making the queue long', () => {
    const service = new Service();
    service.run(1_500, 150, { rate: 600 });
    service.run(300, 1_200, { rate: 600 });
    const { rejected } = service;
    expect(rejected).toBeGreaterThan(0);
    for (let i = 0; i < 20; i++) {
      service.run(30, 0, { rate: 600 });
      service.run(120, 1_200, { rate: 600 });
    }
    expect(service.rejected).toBe(rejected);
  });

  it('forgets the rate of a slow start, although each pause is too long for that rate', () => {
    const service = new Service();
    const runWithPauses = (pauses: number) => {
      for (let i = 0; i < pauses; i++) {
        service.run(10, 0, { rate: 600 });
        service.run(40, 1_200, { rate: 600 });
      }
    };
    service.run(1_500, 150, { rate: 600 });
    runWithPauses(10);
    const { rejected } = service;
    runWithPauses(40);
    expect(service.rejected).toBe(rejected);
  });

  it('rejects nothing during a series of short pauses, as in a compaction, if the load has not risen', () => {
    const service = new Service();
    service.run(2_000, 900, { rate: 600 });
    for (let pause = 0; pause < 3; pause++) {
      service.run(80, 0, { rate: 600 });
      service.run(20, 900, { rate: 600 });
    }
    service.run(2_000, 900, { rate: 600 });
    expect([service.rejected, service.waiting]).toEqual([0, 0]);
  });

  it('rejects nothing when a busy worker falls a little further behind after a pause', () => {
    const service = new Service();
    service.run(200, 0, { rate: 600 });
    service.run(400, 550, { rate: 600 });
    service.run(3_000, 1_000, { rate: 600 });
    expect(service.rejected).toBe(0);
  });
});
