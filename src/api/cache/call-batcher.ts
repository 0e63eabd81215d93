/**
 * Reads and writes the entries on one server: all entries, or in a Redis cluster the entries of one tag. The
 * reads of one event-loop turn are combined into one call. Writes are sent at the end of their turn, but no
 * sooner than CACHE_WRITE_MS after the previous writes.
 *
 *   down ──a probe succeeded──► up ──a call failed or took too long──► down
 *
 * While the server is down, only periodic probes are sent, and cached reads go straight to the owners.
 * Changes that are not written during that time do no harm (entries.ts).
 */
import type { Clock } from '../../platform/clock.ts';
import { LIMITS } from '../../platform/limits.ts';
import { Op } from '../../platform/op.ts';
import { BatchBytes, readRecord, recordBytes, writeRecord } from '../../worker/channel/op-record.ts';
import type { RedisLink } from './redis-link.ts';

/**
 * Interval between writes to Redis. A call costs far more than an extra name in it, and wakes two
 * processes.
 */
const CACHE_WRITE_MS = 20;
/** Calls in flight per Redis. Beyond this, cached reads go to the owners. */
const CACHE_CALLS_MAX = 64;
/** Names per call. Redis serves no other client during a call, which takes about 0.2 ms. */
const CACHE_CALL_NAMES_MAX = 256;

export interface Reader {
  /**
   * Called with Redis's reply for `op`, which is only valid during the call.
   *
   * @param entry null on a miss
   * @param fromMs lower bound on Redis's current time
   * @param toMs upper bound on Redis's current time
   */
  found(op: Op, key: string, entry: Buffer | null, fromMs: number, toMs: number): void;
  /** Called when the call for `op` failed or timed out. */
  failed(op: Op): void;
  /** All ops of a call have been handled. */
  done(): void;
}

const RECORDS_BYTES = 64 * 1024;
/** Redis reports whole milliseconds, and its clock may run faster than this process's clock. */
const CLOCK_ERROR_MS = 2;

export class CallBatcher {
  isUp = false;
  /** Calls that failed or took too long. */
  failedReads = 0;
  failedWrites = 0;
  private readonly link: RedisLink;
  private readonly clock: Clock;
  private readonly timeoutMs: number;
  private readonly reader: Reader;
  private readonly probeKey: string;
  private readonly onChange: (reason: string) => void;
  private isProbing = false;
  private calls = 0;
  private readonly op = new Op();
  /** The pending read ops, in the order of `readKeys`. */
  private records = new BatchBytes(new ArrayBuffer(RECORDS_BYTES));
  private readonly spare: BatchBytes[] = [];
  private readKeys: string[] = [];
  private writtenKeys: string[] = [];
  private entries: Buffer[] = [];
  private areReadsDue = false;
  private areWritesDue = false;
  private writtenAt = -Infinity;
  /** The last time that Redis reported, and the local times at which that call was sent and completed. */
  private time = { redisMs: 0, askedAt: -Infinity, repliedAt: -Infinity };
  private readonly flushReads = (): void => {
    this.areReadsDue = false;
    this.sendReads();
  };
  private readonly flushWrites = (): void => {
    this.areWritesDue = false;
    this.sendWrites();
  };

  /** @param onChange called with '' after a successful probe, and with the reason after a failure */
  constructor(
    link: RedisLink,
    clock: Clock,
    timeoutMs: number,
    probeKey: string,
    reader: Reader,
    onChange: (reason: string) => void,
  ) {
    this.link = link;
    this.clock = clock;
    this.timeoutMs = timeoutMs;
    this.probeKey = probeKey;
    this.reader = reader;
    this.onChange = onChange;
  }

  /** Reads the entry for `op`. Returns false if Redis is down or has too many calls in flight. */
  read(key: string, op: Op): boolean {
    if (!this.isUp || this.calls >= CACHE_CALLS_MAX) return false;
    if (this.records.length + recordBytes(op) > RECORDS_BYTES) this.sendReads();
    writeRecord(this.records, op);
    this.readKeys.push(key);
    if (this.readKeys.length >= CACHE_CALL_NAMES_MAX) this.sendReads();
    else if (!this.areReadsDue) {
      this.areReadsDue = true;
      setImmediate(this.flushReads);
    }
    return true;
  }

  /** Writes an entry, unless Redis is down or has too many calls in flight. */
  write(key: string, entry: Buffer): void {
    if (!this.isUp || this.calls >= CACHE_CALLS_MAX) return;
    this.writtenKeys.push(key);
    this.entries.push(entry);
    if (this.writtenKeys.length >= CACHE_CALL_NAMES_MAX) this.sendWrites();
    else if (!this.areWritesDue) {
      this.areWritesDue = true;
      const waitMs = this.writtenAt + CACHE_WRITE_MS - this.clock.now();
      if (waitMs > 0) this.clock.after(waitMs, this.flushWrites);
      else setImmediate(this.flushWrites);
    }
  }

  /** To be called every LIMITS.cacheProbeMs. */
  probe(): void {
    if (this.isUp || this.isProbing) return;
    this.isProbing = true;
    this.link.probe(this.probeKey).then(
      () => {
        this.isProbing = false;
        this.isUp = true;
        this.onChange('');
      },
      (error: Error) => {
        this.isProbing = false;
        this.onChange(this.link.reasonOf(error));
      },
    );
  }

  private sendReads(): void {
    const { records, readKeys, reader } = this;
    if (readKeys.length === 0) return;
    this.records = this.spare.pop() ?? new BatchBytes(new ArrayBuffer(RECORDS_BYTES));
    this.readKeys = [];
    const sentAt = this.clock.now();
    const handleAll = (handle: (op: Op, i: number) => void): void => {
      for (let at = 0, i = 0; at < records.length; i++) {
        at = readRecord(records, at, this.op);
        handle(this.op, i);
      }
      records.length = 0;
      this.spare.push(records);
      reader.done();
    };
    const found = (entries: readonly (Buffer | null)[]): void => {
      const { redisMs, askedAt, repliedAt } = this.time;
      const now = this.clock.now();
      const fromMs = redisMs + Math.floor(now - repliedAt);
      const toMs = redisMs + now - askedAt + CLOCK_ERROR_MS;
      handleAll((op, i) => reader.found(op, readKeys[i], entries[i], fromMs, toMs));
    };
    const failed = (): void => {
      this.failedReads++;
      handleAll((op) => reader.failed(op));
    };
    if (sentAt - this.time.askedAt < LIMITS.cacheClockMs) this.call(this.link.read(readKeys), found, failed);
    else this.call(this.readWithTime(readKeys, sentAt), found, failed);
  }

  private async readWithTime(keys: readonly string[], askedAt: number): Promise<(Buffer | null)[]> {
    const [redisMs, ...entries] = await this.link.readWithTime(keys);
    this.time = { redisMs, askedAt, repliedAt: this.clock.now() };
    return entries;
  }

  private sendWrites(): void {
    const { writtenKeys, entries } = this;
    if (writtenKeys.length === 0) return;
    this.writtenKeys = [];
    this.entries = [];
    this.writtenAt = this.clock.now();
    this.call(
      this.link.write(writtenKeys, entries),
      () => {},
      () => this.failedWrites++,
    );
  }

  /** Calls `succeeded` or `failed` once, at the latest after the timeout. */
  private call<Reply>(reply: Promise<Reply>, succeeded: (reply: Reply) => void, failed: () => void): void {
    let isOpen = true;
    const fail = (reason: string): void => {
      if (!isOpen) return;
      isOpen = false;
      this.markDown(reason);
      failed();
    };
    const late = (): void => fail(`no response in ${this.timeoutMs} ms`);
    const timer = this.clock.after(this.timeoutMs, late);
    this.calls++;
    const end = (): void => {
      this.calls--;
      timer.cancel();
    };
    reply.then(
      (value) => {
        end();
        if (isOpen) succeeded(value);
        isOpen = false;
      },
      (error: Error) => {
        end();
        fail(this.link.reasonOf(error));
      },
    );
  }

  private markDown(reason: string): void {
    if (!this.isUp) return;
    this.isUp = false;
    this.onChange(reason);
  }
}
