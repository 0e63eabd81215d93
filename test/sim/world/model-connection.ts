/**
 * A client's connection to a model store: the ShardStore that a worker gets. The seed
 * decides what the network does to each call:
 *
 *   sent ─delay─► applied ─pause─► reply ─delay─► the call ends
 *     │ refused       │ lost, or late: after the timeout, after newer calls
 *     ▼               ▼
 *   never happens     reply lost: the call times out and was applied
 *                     duplicated: applied once more, much later; without a reply
 *
 * A call that reaches its timeout (on the client's own clock) ends as `unknown`,
 * whatever happens to it later.
 */
import type { Clock } from '../../../src/platform/clock.ts';
import { LIMITS } from '../../../src/platform/limits.ts';
import { engineOf } from '../../../src/storage/engines.ts';
import {
  COMMIT_HEADROOM,
  CommitTooLarge,
  ShardError,
  type Change,
  type Commit,
  type CommitResult,
  type KeyValue,
  type Page,
  type RangeOptions,
  type Reader,
  type ShardStatus,
  type ShardStore,
  type Txn,
  type TxnResult,
  type Watch,
  type WatchEvent,
} from '../../../src/storage/store.ts';
import type { ModelStore } from './model-store.ts';
import { resendDelayMs } from './packet-loss.ts';
import type { Random } from '../../../harness/random.ts';
import type { Domain, Scheduler } from './scheduler.ts';

/** Probabilities are per call, times are in ms. */
export interface NetworkFaults {
  /** Typical time from the client to the store, and back. */
  readonly delayMs: number;
  readonly reject: number;
  readonly loseRequest: number;
  readonly loseReply: number;
  /** The request is delayed by 0–lateMsMax before it is applied. */
  readonly late: number;
  readonly lateMsMax: number;
  /** The reply is delayed by 0–lateMsMax. */
  readonly stall: number;
  /** A second copy is applied 0–lateMsMax after the first. */
  readonly duplicate: number;
  /** Per batch of events: the watch breaks. */
  readonly resetWatch: number;
}

export const CALM: NetworkFaults = {
  delayMs: 0.5,
  reject: 0,
  loseRequest: 0,
  loseReply: 0,
  late: 0,
  lateMsMax: 0,
  stall: 0,
  duplicate: 0,
  resetWatch: 0,
};

/** Where the client runs. Its replies and timeouts are events there, and they end when it dies. */
export interface Host {
  readonly domain: Domain;
  readonly clock: Clock;
}

export class ModelConnection implements ShardStore {
  readonly name: string;
  readonly store: ModelStore;
  faults: NetworkFaults;
  /** Cut off from the store: nothing arrives in either direction. */
  partitioned = false;
  /** Share of the packets of calls that are lost, and resent by TCP. */
  loss = 0;
  /**
   * Share of the replies that are kept while the connection is deaf and delivered
   * afterwards. The others are lost.
   */
  keepsReplies = 0;
  /** Called when a commit was applied, before the reply. */
  committed: ((termKey: string) => void) | undefined;
  /** Simulates a member in the same region that serves reads with the maximum allowed staleness. */
  isNear = false;
  /** Errors of the client, such as a write to the bytes of an unfinished commit. */
  readonly misuses: string[] = [];

  private readonly scheduler: Scheduler;
  private readonly random: Random;
  private readonly client: string;
  private readonly host: Host;
  /** Requests that are kept in kernels and switches until a partition ends. */
  private held: (() => void)[] = [];
  /** Replies that are kept until the connection is no longer deaf. undefined: it is not deaf. */
  private unheard: (() => void)[] | undefined;
  private closed = false;

  constructor(
    scheduler: Scheduler,
    random: Random,
    store: ModelStore,
    client: string,
    host: Host,
    faults: NetworkFaults,
  ) {
    this.name = store.name;
    this.scheduler = scheduler;
    this.random = random;
    this.store = store;
    this.client = client;
    this.host = host;
    this.faults = faults;
  }

  get engine(): ShardStore['engine'] {
    return engineOf(this.store);
  }

  /** Ends the partition. Requests that the network still holds arrive now. */
  heal(): void {
    this.partitioned = false;
    this.loss = 0;
    this.deaf = false;
    const held = this.held;
    this.held = [];
    for (const arrive of held) arrive();
  }

  /**
   * While the connection is deaf, requests arrive but replies do not. They are lost,
   * or kept until it is no longer deaf.
   */
  set deaf(deaf: boolean) {
    const unheard = this.unheard ?? [];
    this.unheard = deaf ? unheard : undefined;
    if (!deaf) for (const reply of unheard) reply();
  }

  get deaf(): boolean {
    return this.unheard !== undefined;
  }

  get(key: string): Promise<KeyValue | undefined> {
    return this.call(`get ${key}`, LIMITS.callTimeoutMs, () => this.store.get(key));
  }

  range(from: string, to: string, options: RangeOptions): Promise<Page> {
    const { limit, keysOnly = false, revision = 0 } = options;
    return this.call(`range ${from}`, LIMITS.callTimeoutMs, () =>
      this.store.range(from, to, limit, keysOnly, revision),
    );
  }

  get readerFrom(): ShardStore['readerFrom'] {
    return this.isNear ? (revision) => this.openReader(revision) : undefined;
  }

  get leader(): ShardStore['leader'] {
    if (!this.isNear) return undefined;
    return {
      regions: () => this.call('status', LIMITS.callTimeoutMs, () => [this.store.leaderRegion]),
      moveTo: (to) =>
        this.call('move leader', LIMITS.callTimeoutMs, () => void (this.store.leaderRegion = to)),
    };
  }

  private openReader(revision: number): Reader {
    let at = revision;
    const range = (from: string, to: string, limit: number): Page => {
      if (at < this.store.compacted) at = this.store.revision;
      return this.store.range(from, to, limit, false, at);
    };
    return {
      range: (from, to, { limit }) =>
        this.call(`near range ${from}`, LIMITS.callTimeoutMs, () => range(from, to, limit)),
      getMany: (keys) =>
        this.call('near txn', LIMITS.callTimeoutMs, () =>
          keys.flatMap((key) => range(key, `${key}\0`, 1).entries),
        ),
    };
  }

  changedAfter(from: string, to: string, revision: number, limit: number): Promise<Page> {
    return this.call(`range ${from}`, LIMITS.commitTimeoutMs, () =>
      this.store.changedAfter(from, to, revision, limit),
    );
  }

  txn(txn: Txn): Promise<TxnResult> {
    const sent: Txn = {
      compares: [...txn.compares],
      changes: txn.changes.map(copyOf),
      orElseGet: [...(txn.orElseGet ?? [])],
    };
    const apply = () => {
      for (const change of sent.changes) if ('put' in change) this.checkAccess(change.put);
      return this.store.txn(sent, this.client);
    };
    if (sent.changes.length === 0) return this.call('txn', LIMITS.callTimeoutMs, apply);
    return this.write('txn', LIMITS.callTimeoutMs, apply);
  }

  commit(commit: Commit): Promise<CommitResult> {
    const { termKey, expectedRevision, journalKey, buffer, entryAt, entryEnd } = commit;
    if (entryAt < COMMIT_HEADROOM) this.misuses.push(`commit of ${journalKey} without headroom`);
    buffer.fill(0xee, entryAt - Math.min(entryAt, COMMIT_HEADROOM), entryAt);
    const entry = new Uint8Array(buffer.subarray(entryAt, entryEnd));
    const sent: Txn = {
      compares: [{ key: termKey, modRevision: expectedRevision }],
      changes: [
        { put: termKey, value: new Uint8Array(commit.termValue), keepLease: true },
        { put: journalKey, value: entry },
        ...commit.changes.map(copyOf),
      ] as Txn['changes'],
    };
    const expectedValue = commit.expectedValue && new Uint8Array(commit.expectedValue);
    if (expectedValue !== undefined && !this.engine.isShared)
      this.misuses.push(`commit of ${journalKey} compares a value on an embedded store`);
    const values = commit.changes.flatMap((change) => ('put' in change ? [change.value] : []));
    const copies = values.map((value) => Buffer.from(value));
    const obstacle = this.obstacleTo(termKey, [entry, ...values]);
    const reply = this.write(`commit ${journalKey}`, LIMITS.commitTimeoutMs, () => {
      if (obstacle !== undefined) throw obstacle;
      const txn = expectedValue === undefined ? sent : this.ifValue(sent, termKey, expectedValue);
      const result = this.store.txn(txn, this.client);
      if (result.succeeded) this.committed?.(termKey);
      return result;
    });
    // The bytes belong to the storage engine until the call has ended.
    const check = () => {
      const same = Buffer.compare(entry, buffer.subarray(entryAt, entryEnd)) === 0;
      if (!same || copies.some((copy, i) => !copy.equals(values[i])))
        this.misuses.push(`the bytes of ${journalKey} changed while its commit was under way`);
    };
    reply.then(check, check);
    return reply;
  }

  private obstacleTo(termKey: string, values: readonly Uint8Array[]): ShardError | undefined {
    const bytes = values.reduce((sum, { length }) => sum + length, 0);
    if (bytes <= this.store.commitBytesMax) return this.store.barredTerms.get(termKey);
    return new CommitTooLarge(bytes, new ShardError('rejected', 'HTTP status 413', { reason: 'too_large' }));
  }

  /** Returns `txn` with a compare that holds right now if, and only if, the key has this value. */
  private ifValue(txn: Txn, key: string, value: Uint8Array): Txn {
    const found = this.store.get(key);
    const isEqual = found !== undefined && Buffer.compare(found.value, value) === 0;
    return { ...txn, compares: [{ key, modRevision: isEqual ? found.modRevision : -1 }] };
  }

  confirm(termKey: string): Promise<number> {
    return this.call('confirm', LIMITS.commitTimeoutMs, () => {
      this.checkAccess(termKey);
      return this.store.modRevision(termKey);
    });
  }

  /** A term that is denied access can't read or rewrite its key either. */
  private checkAccess(key: string): void {
    const error = this.store.barredTerms.get(key);
    if (error?.reason === 'not_allowed') throw error;
  }

  grantLease(ttlMs: number): Promise<string> {
    if (!this.engine.isShared) return Promise.resolve('');
    return this.call('grantLease', LIMITS.callTimeoutMs, () => this.store.grant(ttlMs));
  }

  revokeLease(lease: string): Promise<void> {
    return this.call('revokeLease', LIMITS.callTimeoutMs, () => this.store.endLease(lease, this.client));
  }

  /** Used by keepers. Resolves to false if the lease has ended. */
  keepAlive(lease: string): Promise<boolean> {
    return this.call('keepAlive', LIMITS.leaseTtlMs / 4, () => this.store.keepAlive(lease));
  }

  compact(revision: number): Promise<void> {
    return this.call('compact', LIMITS.callTimeoutMs, () => this.store.compact(revision));
  }

  status(): Promise<ShardStatus> {
    return this.call('status', LIMITS.callTimeoutMs, () => this.store.status());
  }

  close(): Promise<void> {
    this.closed = true;
    return Promise.resolve();
  }

  watch(
    from: string,
    to: string,
    afterRevision: number,
    onEvents: (events: readonly WatchEvent[]) => void,
    onReset: (reason: Error) => void,
  ): Watch {
    const store = this.store;
    const label = `${this.client} watch ${from}`;
    let open = true;
    let deliveredAt = 0;
    let sentUpTo = afterRevision;
    const deliver = (run: () => void) => {
      // A watch is one stream, so events keep their order whatever the delay of each part.
      deliveredAt = Math.max(deliveredAt + 1e-3, this.scheduler.now + this.random.delay(this.faults.delayMs));
      const wait = deliveredAt - this.scheduler.now;
      this.scheduler.after(wait, label, () => void (open && run()), this.host.domain);
    };
    const end = (reason: string) => {
      store.watchers.delete(follow);
      deliver(() => {
        open = false;
        onReset(new Error(reason));
      });
    };
    const follow = () => {
      if (this.cut()) return void end('the watch broke: connection lost');
      if (this.random.chance(this.faults.resetWatch)) return void end('the watch broke');
      const events = store.eventsAfter(from, to, sentUpTo);
      sentUpTo = store.revision;
      if (events === undefined) return void end('the watch is behind a compaction');
      if (events.length > 0) deliver(() => onEvents(events));
    };
    this.scheduler.after(this.random.delay(this.faults.delayMs), `${label} begins`, () => {
      if (!open) return;
      store.watchers.add(follow);
      follow();
    });
    return {
      close: () => {
        open = false;
        store.watchers.delete(follow);
      },
    };
  }

  private cut(): boolean {
    return this.partitioned || this.store.down;
  }

  /** A slow write is applied before or after its timeout, and its reply never comes in time. */
  private write<T>(what: string, timeoutMs: number, apply: () => T): Promise<T> {
    const { slowWrites } = this.store;
    if (slowWrites === 0 || this.closed || !this.random.chance(slowWrites))
      return this.call(what, timeoutMs, apply);
    const label = `${this.client}>${this.name} slow ${what}`;
    const afterMs = this.random.chance(0.5) ? 0 : this.random.between(0, 1.5 * timeoutMs);
    this.scheduler.after(afterMs, `${label} applied`, () => {
      try {
        if (!this.cut()) apply();
      } catch (error) {
        if (!(error instanceof ShardError)) throw error;
      }
    });
    return new Promise((_, reject) => {
      this.host.clock.after(timeoutMs, () => reject(new ShardError('unknown', `${label}: timed out`)));
    });
  }

  private call<T>(what: string, timeoutMs: number, apply: () => T): Promise<T> {
    const { domain, clock } = this.host;
    const random = this.random;
    const { faults } = this;
    const label = `${this.client}>${this.name} ${what}`;
    if (this.closed) return Promise.reject(new ShardError('rejected', `${label}: closed`));
    return new Promise((resolve, reject) => {
      let over = false;
      const timer = clock.after(timeoutMs, () => {
        over = true;
        reject(new ShardError('unknown', `${label}: no reply in ${timeoutMs} ms`));
      });
      const end = (settle: () => void) => {
        if (over) return;
        over = true;
        timer.cancel();
        settle();
      };
      const reply = (text: string, settle: () => void, extraMs = 0) => {
        const isLost = random.chance(this.deaf ? 1 - this.keepsReplies : faults.loseReply);
        if (this.cut() || isLost) return this.scheduler.note(`${label} reply lost`);
        const send = () => {
          const wait = random.delay(faults.delayMs) + extraMs + resendDelayMs(random, this.loss);
          this.scheduler.after(wait, `${label} ${text}`, () => end(settle), domain);
        };
        if (this.unheard === undefined) send();
        else this.unheard.push(send);
      };
      const run = (copy: string) => {
        // The request was sent even if the process has died since. A cut network keeps or loses it.
        if (this.cut()) return void (random.chance(0.5) && this.held.push(() => arrive(copy)));
        const stall = random.chance(faults.stall) ? random.between(0, faults.lateMsMax) : 0;
        try {
          const result = apply();
          if (copy === '') reply('ok', () => resolve(result), stall);
        } catch (error) {
          if (copy === '') reply('rejected', () => reject(error), stall);
        }
      };
      const arrive = (copy: string, extraMs = 0) => {
        const wait = random.delay(faults.delayMs) + extraMs + resendDelayMs(random, this.loss);
        this.scheduler.after(wait, `${label}${copy} applied`, () => run(copy));
      };
      if (random.chance(faults.reject) || (this.store.down && random.chance(0.3))) {
        const sendRejection = () =>
          end(() => reject(new ShardError('rejected', `${label}: connection refused`)));
        this.scheduler.after(random.delay(faults.delayMs), `${label} refused`, sendRejection, domain);
        return;
      }
      // A keeper closes the stream when it abandons a call, so the call cannot renew the lease much later.
      const lateMsMax = what === 'keepAlive' ? Math.min(faults.lateMsMax, timeoutMs) : faults.lateMsMax;
      const late = random.chance(faults.late) ? random.between(0, lateMsMax) : 0;
      if (random.chance(faults.loseRequest)) this.scheduler.note(`${label} request lost`);
      else arrive('', late);
      if (random.chance(faults.duplicate)) arrive(' copy', late + random.between(0, lateMsMax));
    });
  }
}

function copyOf(change: Change): Change {
  return 'put' in change ? { ...change, value: new Uint8Array(change.value) } : change;
}
