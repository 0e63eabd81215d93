/**
 * Three threads commit, read and run transactions in a seeded order, while writes fail or are slow. After every
 * step, the power is cut in a copy of the disk, and recovery must find every commit that was acknowledged or read.
 */
import { setImmediate as turn } from 'node:timers/promises';
import { expect, it } from 'vitest';
import { Random } from '../../../../harness/random.ts';
import { TEST_SEED } from '../../../../harness/seed.ts';
import { CommitLog, type LogUse } from '../../../../src/storage/embedded/log/commit-log.ts';
import { LOG_BYTES } from '../../../../src/storage/embedded/log/format.ts';
import { ModelDatabase, ModelDisk, newMemory, type Pair, type Put, type State, type Write } from './model.ts';

const RUNS = 12;
const STEPS = 500;
const TERMS = ['term/a', 'term/b', 'term/c'];

interface Commit {
  readonly term: Pair;
  readonly entry: Pair;
  readonly expectedRevision: number;
}

interface Thread {
  readonly database: ModelDatabase;
  readonly log: CommitLog;
}

class World {
  readonly counts = { logged: 0, parallel: 0, failed: 0, crashes: 0 };
  readonly violations: string[] = [];
  private readonly random: Random;
  private readonly disk = new ModelDisk();
  private readonly image = Buffer.alloc(LOG_BYTES);
  private stored: State;
  /** The transaction whose body has run, but which is not durable yet. */
  private open: { state: State; onDurable: () => void } | undefined;
  private threads: Thread[] = [];
  /** By journal key: every commit that was attempted, and the revisions of those that must survive. */
  private readonly commits = new Map<string, Commit>();
  private readonly promised = new Map<string, number>();
  /** Until a transaction succeeds after a failed write or a crash, the log must acknowledge nothing. */
  private needsRecovery = false;
  /** A write that outlasts many steps. */
  private slow: Write | undefined;
  private isInterleaving = false;

  constructor(random: Random) {
    this.random = random;
    const puts = TERMS.map(
      (key) => [key, { key: Buffer.from(key), value: Buffer.of(), revision: 1 }] as const,
    );
    this.stored = { puts: new Map(puts), revision: 1, mark: undefined };
    this.start();
  }

  private start(): void {
    const memory = newMemory();
    this.threads = [];
    this.threads = TERMS.map(() => {
      const database: ModelDatabase = new ModelDatabase(this.stored, () => this.snapshotFor(database));
      return { database, log: new CommitLog(database, this.disk.open(), memory) };
    });
  }

  /** Other threads go on while one takes a snapshot. */
  private snapshotFor(database: ModelDatabase): State {
    const others = this.threads.filter((thread) => thread.database !== database);
    const interleave = (): void => {
      if (this.isInterleaving || others.length === 0 || !this.random.chance(0.1)) return;
      this.isInterleaving = true;
      if (this.random.chance(0.5)) this.transact(this.random.pick(others), 'keep');
      this.endTransaction();
      this.commit(this.random.pick(others));
      this.isInterleaving = false;
    };
    interleave();
    const { stored } = this;
    interleave();
    return stored;
  }

  step(): void {
    const { random } = this;
    const thread = random.pick(this.threads);
    const draw = random.below(100);
    if (draw < 35) this.commit(thread);
    else if (draw < 75) this.endWrite();
    else if (draw < 88) this.endTransaction();
    else if (draw < 97) this.read(thread);
    else if (draw < 99) this.transact(thread, random.pick(['keep', 'keep', 'stop']));
    else this.crash();
  }

  private commit(thread: Thread): void {
    const { random } = this;
    // A term usually has one thread, but nothing in the store relies on that.
    const key = random.chance(0.9) ? TERMS[this.threads.indexOf(thread)] : random.pick(TERMS);
    const expectedRevision = this.read(thread).get(key)!.revision;
    const name = `journal/${this.commits.size}`;
    const value = Buffer.alloc(random.below(random.pick([100, 100, 9_000, 150_000])), name);
    const term = { key: Buffer.from(key), value: Buffer.from(name) };
    const commit = { term, entry: { key: Buffer.from(name), value }, expectedRevision };
    this.commits.set(name, commit);
    const appended = thread.log.append(term.key, expectedRevision, [term, commit.entry]);
    if (typeof appended === 'string')
      return void (random.chance(0.3) && this.transact(thread, 'start', commit));
    if (this.disk.inFlight.length > 1) this.counts.parallel++;
    const acknowledge = (revision: number): void => {
      if (this.needsRecovery) this.violations.push(`${name} was acknowledged before the recovery`);
      this.promised.set(name, revision);
      this.counts.logged++;
    };
    appended.then(acknowledge, () => undefined);
  }

  private transact({ database, log }: Thread, use: LogUse, commit?: Commit): void {
    if (this.open !== undefined) return;
    const snapshot = database.state;
    const state = (database.state = { ...this.stored, puts: new Map(this.stored.puts) });
    const revision = log.transact(use, () => {
      if (commit === undefined || database.modRevision(commit.term.key) !== commit.expectedRevision) return 0;
      const next = database.revision() + 1;
      for (const pair of [commit.term, commit.entry]) database.apply(pair, next);
      database.setRevision(next, undefined);
      return next;
    });
    database.state = snapshot;
    // LMDB flushes nothing for a transaction without changes.
    if (state.mark === this.stored.mark && state.revision === this.stored.revision) return;
    this.open = {
      state,
      onDurable: () => revision > 0 && this.promised.set(commit!.entry.key.toString(), revision),
    };
  }

  private endTransaction(): void {
    const { open } = this;
    this.open = undefined;
    if (open === undefined || this.random.chance(0.1)) return;
    this.stored = open.state;
    this.needsRecovery = false;
    open.onDurable();
  }

  private endWrite(): void {
    const { disk, random } = this;
    if (disk.inFlight.length === 0) return;
    const write = random.pick(disk.inFlight);
    if (random.chance(0.05)) this.slow = write;
    if (write === this.slow && random.chance(0.95)) return;
    if (random.chance(0.97)) return disk.complete(write);
    disk.fail(write, random);
    this.needsRecovery = true;
    this.counts.failed++;
  }

  /** Whatever a reader has seen must survive too. */
  private read(thread: Thread): Map<string, Put> {
    const found = this.check('a read', thread);
    for (const [key, { revision }] of found) if (this.commits.has(key)) this.promised.set(key, revision);
    return found;
  }

  private crash(): void {
    this.stored = this.storedAfterPowerCut();
    this.disk.medium = Buffer.from(this.disk.cutPower(this.image, this.random));
    this.disk.inFlight = [];
    this.open = undefined;
    this.needsRecovery = true;
    this.counts.crashes++;
    this.start();
  }

  private storedAfterPowerCut(): State {
    return this.open !== undefined && this.random.chance(0.5) ? this.open.state : this.stored;
  }

  checkPowerCut(): void {
    const database = new ModelDatabase(this.storedAfterPowerCut());
    const file = this.disk.open(this.disk.cutPower(this.image, this.random));
    this.check('recovery', { database, log: new CommitLog(database, file, newMemory()) });
  }

  /** The state must have all promised commits, unchanged, without gaps, and each term's in one chain. */
  private check(who: string, { database, log }: Thread): Map<string, Put> {
    const promised = [...this.promised];
    const logged = log.refresh() as Put[];
    const found = new Map(database.state.puts);
    for (const put of logged) found.set(put.key.toString(), put);
    const report = (what: string): number => this.violations.push(`${who}: ${what}`);
    for (const [key, revision] of promised)
      if (found.get(key)?.revision !== revision) report(`${key} is lost`);
    const entries = [...found].filter(([key]) => this.commits.has(key));
    const lastOf = new Map(TERMS.map((key) => [key, 1]));
    for (const [i, [key, put]] of entries.sort(([, a], [, b]) => a.revision - b.revision).entries()) {
      const { term, entry, expectedRevision } = this.commits.get(key)!;
      if (put.revision !== i + 2) report(`${key} follows a gap`);
      if (logged.includes(put) && Buffer.compare(put.value, entry.value) !== 0) report(`${key} has changed`);
      if (lastOf.get(term.key.toString()) !== expectedRevision) report(`${key} has an outdated term`);
      lastOf.set(term.key.toString(), put.revision);
    }
    for (const [key, revision] of lastOf)
      if (found.get(key)!.revision !== revision) report(`${key} is wrong`);
    return found;
  }
}

it('keeps every commit that was acknowledged or read, whenever the power is cut', async () => {
  const totals = { logged: 0, parallel: 0, failed: 0, crashes: 0 };
  for (let run = 0; run < RUNS; run++) {
    const world = new World(new Random(TEST_SEED, `run ${run}`));
    for (let step = 0; step < STEPS; step++) {
      world.step();
      await turn();
      world.checkPowerCut();
      expect(world.violations, `run ${run}, step ${step}`).toEqual([]);
    }
    for (const name of Object.keys(totals) as (keyof typeof totals)[]) totals[name] += world.counts[name];
  }
  // The runs must reach each case, or they would prove nothing.
  expect(Math.min(...Object.values(totals)), JSON.stringify(totals)).toBeGreaterThan(0);
});
