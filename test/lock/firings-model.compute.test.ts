/** Compares the rules of firings with a plain model, over random histories with takeovers and handovers. */
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { Random } from '../../harness/random.ts';
import { JobsRig } from './jobs-rig.ts';
import { durableState } from './slot-state.ts';

const STEPS = 150;
const KEYS = ['mon', 'tue', 'wed'];
/** Longer than any history, so that time ends only keeps. */
const LONG_MS = 300_000;

interface Attempt {
  readonly token: string;
  readonly key: string;
  readonly keepMs: number | undefined;
}

interface ModelRecord extends Attempt {
  outcome: string;
  readonly attempts: number;
  /** Running time. Infinity for a record without a keep, of which there are fewer than 100. */
  goneAt: number;
}

/** One job. Each method returns the error code, or ''. */
class Model {
  /** Oldest first. */
  readonly records = new Map<string, ModelRecord>();
  holder: Attempt | undefined;
  waiters: Attempt[] = [];
  private runningMs = 0;

  acquire(attempt: Attempt, waits: boolean): string {
    if (this.records.get(attempt.key)?.outcome === 'succeeded') return 'already_succeeded';
    if (this.holder === undefined) this.grant(attempt);
    else if (waits) this.waiters.push(attempt);
    else return 'lock_held';
    return '';
  }

  release(token: string, outcome: string): string {
    const record = [...this.records.values()].find((one) => one.token === token);
    if (this.holder?.token === token) {
      this.holder = undefined;
      if (record!.outcome === 'running') this.finish(record!, outcome);
    } else if (record?.outcome === 'lost' && outcome === 'succeeded') this.finish(record, outcome);
    else if (record?.outcome !== outcome) return 'not_held';
    this.settle();
    return '';
  }

  skip(key: string): string {
    const record = this.records.get(key) ?? { token: '', key, outcome: '', attempts: 0, goneAt: 0 };
    if (record.outcome === 'succeeded') return '';
    this.records.set(key, { ...record, keepMs: undefined });
    this.finish(this.records.get(key)!, 'succeeded');
    this.settle();
    return '';
  }

  reset(key: string): string {
    if (this.holder?.key === key) return 'lock_held';
    return this.records.delete(key) ? '' : 'not_found';
  }

  pass(ms: number): void {
    this.runningMs += ms;
    for (const { key, goneAt } of this.records.values())
      if (goneAt < this.runningMs) this.records.delete(key);
  }

  private finish(record: ModelRecord, outcome: string): void {
    record.outcome = outcome;
    record.goneAt = this.runningMs + (record.keepMs ?? Infinity);
  }

  private settle(): void {
    this.waiters = this.waiters.filter(({ key }) => this.records.get(key)?.outcome !== 'succeeded');
    if (this.holder === undefined && this.waiters.length > 0) this.grant(this.waiters.shift()!);
  }

  private grant(attempt: Attempt): void {
    const attempts = (this.records.get(attempt.key)?.attempts ?? 0) + 1;
    this.records.delete(attempt.key);
    this.records.set(attempt.key, { ...attempt, outcome: 'running', attempts, goneAt: Infinity });
    this.holder = attempt;
  }
}

class Comparison {
  private readonly rig = new JobsRig();
  private readonly model = new Model();
  private readonly random: Random;
  private readonly tokens = ['nobody'];
  private sent = 0;

  constructor(seed: number) {
    this.random = new Random(seed);
  }

  step(): void {
    const { rig, model, random } = this;
    const key = random.pick(KEYS);
    const what = random.next();
    if (what < 0.35) {
      const attempt = {
        token: `t${this.tokens.length}`,
        key,
        keepMs: random.pick([undefined, 1_000, 3_000]),
      };
      const waits = random.chance(0.7);
      this.tokens.push(attempt.token);
      expect(this.send(attempt, waits)).toBe(model.acquire(attempt, waits));
    } else if (what < 0.6) this.release();
    else if (what < 0.65) {
      rig.run({ kind: 'force', name: 'job' });
      if (model.holder !== undefined) model.release(model.holder.token, 'lost');
    } else if (what < 0.7)
      expect(rig.run({ kind: 'jobSkip', name: 'job', firing: key }).code).toBe(model.skip(key));
    else if (what < 0.8)
      expect(rig.run({ kind: 'jobReset', name: 'job', firing: key }).code).toBe(model.reset(key));
    else if (what < 0.92) this.pass(random.pick([1, 499, 500, 1_000]));
    else this.changeOwner();
    const records = [...model.records.values()].reverse();
    expect(rig.records()).toEqual(
      records.map((one) => `${one.key} ${one.outcome} ${one.attempts} ${one.token}`),
    );
    expect([rig.slot.held, rig.slot.waiting]).toEqual([model.holder ? 1 : 0, model.waiters.length]);
  }

  private send({ token, key, keepMs }: Attempt, waits: boolean): string {
    const waitMs = waits ? LONG_MS : 0;
    return this.rig.start(token, key, { keepMs, ttlMs: LONG_MS, waitMs, attempt: ++this.sent }).code;
  }

  private release(): void {
    const { rig, model, random } = this;
    const token = (random.chance(0.6) && model.holder?.token) || random.pick(this.tokens.slice(-6));
    if (model.waiters.some((waiter) => waiter.token === token)) return;
    const outcome = random.pick(['succeeded', 'failed'] as const);
    expect(rig.end(token, outcome).code).toBe(model.release(token, outcome));
  }

  private pass(ms: number): void {
    this.rig.wallOffsetMs += this.random.pick([0, -1e9, 1e9]);
    this.rig.pass(ms);
    this.model.pass(ms);
  }

  /** The time without an owner is no running time. */
  private changeOwner(): void {
    const { rig } = this;
    const before = durableState(rig.slot) as { jobs: unknown };
    if (this.random.chance(0.5)) rig.handOver();
    else {
      rig.now += 60_000;
      rig.takeOver();
    }
    expect(durableState(rig.slot)).toHaveProperty('jobs', before.jobs);
    for (const waiter of this.model.waiters) expect(this.send(waiter, true)).toBe('');
  }
}

test('firings follow the model', async () => {
  const run = (seed: number): void => {
    const comparison = new Comparison(seed);
    for (let i = 0; i < STEPS; i++) comparison.step();
  };
  await fc.assert(fc.property(fc.noShrink(fc.nat()), run), { numRuns: 100 });
});
