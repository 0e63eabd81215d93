/**
 * A lock owner and a reader, each with a cache on the same real Redis. Both run in one process, so the test
 * knows the true state at any moment, and the age of every response.
 */
import { RedisReadCache } from '../../../../src/api/cache/read-cache.ts';
import { connectRedis } from '../../../../src/api/cache/redis-link.ts';
import { systemClock } from '../../../../src/platform/clock.ts';
import { parseRedisUrl } from '../../../../src/platform/config/urls/redis-url.ts';
import { Kind, KindFlag, Op } from '../../../../src/platform/op.ts';
import { readAge } from '../../../../src/protocol/binary/aged-response.ts';
import {
  OpResponse,
  type ResponseBytes,
  ResponseBytes as Bytes,
  Event,
  readResponse,
  Section,
  writeResponse,
} from '../../../../src/protocol/binary/response.ts';
import { pause } from '../../../../harness/servers/holdfast.ts';
import { until } from '../../../../harness/patience.ts';

const NAMES = 24;
const PROMISED_MS = 1_000;
/** The owner's responses take this long, so that changes overtake them. */
const OWNER_MS = 4;

export interface Staleness {
  /** Responses whose state was not current at any moment of the last second. */
  readonly tooOld: number;
  /** The age of the stalest response, in ms. */
  readonly maxMs: number;
}

export class World {
  readonly reader: RedisReadCache;
  readonly log: string[] = [];
  responded = 0;
  asked = 0;
  private readonly owner: RedisReadCache;
  /**
   * For each name, when each of its holders acquired it. The number of holders is the last holder's token.
   */
  private readonly changes: number[][] = Array.from({ length: NAMES }, () => [systemClock.now()]);
  private revision = 1;
  private maxMs = 0;
  private tooOld = 0;
  private lastId = 0;
  private isRunning = true;
  private readonly loops: Promise<void>[] = [];

  /** @param url the Redis URL */
  constructor(url: string) {
    this.owner = this.open(url);
    this.reader = this.open(url);
    this.loops.push(this.read(), this.change());
  }

  get staleness(): Staleness {
    return { tooOld: this.tooOld, maxMs: this.maxMs };
  }

  async stop(): Promise<void> {
    this.isRunning = false;
    await Promise.all(this.loops);
    this.owner.shutDown();
    this.reader.shutDown();
  }

  private open(url: string): RedisReadCache {
    const cache: RedisReadCache = new RedisReadCache({
      link: connectRedis(parseRedisUrl(url)!),
      cluster: 'test',
      clock: systemClock,
      askOwner: (op) => this.ask(op, cache),
      deliver: (_connection, source, at, end) => this.judge(source, at, end),
      reject: () => {},
      checker: undefined,
      log: {
        info: (_, line) => this.log.push(line),
        warn: (_, line) => this.log.push(line),
        error: (_, line) => this.log.push(line),
      },
    });
    cache.connection = 1;
    return cache;
  }

  /** Responds with the true state as an owner does: some time after reading it. */
  private ask(op: Op, cache: RedisReadCache): void {
    const { connection, id } = op;
    const out = new Bytes();
    this.write(out, op.hash, id, 200);
    const reply = (): void =>
      connection === cache.connection ? cache.responses(out, 0, out.length) : this.judge(out, 0, out.length);
    setTimeout(reply, Math.random() * OWNER_MS);
  }

  private write(out: ResponseBytes, name: number, id: number, status: number): void {
    const response = new OpResponse();
    response.id = id;
    response.status = status;
    response.sections = Section.state;
    response.holderCount = 1;
    response.revision = this.revision;
    response.fencingToken = this.changes[name].length;
    response.expiresInMs = 60_000;
    writeResponse(out, response);
  }

  private judge(source: ResponseBytes, at: number, end: number): void {
    const response = new OpResponse();
    const now = systemClock.now();
    for (let next = at; next < end;) {
      next = readResponse(source, next, response);
      const name = response.id % NAMES;
      this.responded++;
      if (readAge(response) === undefined) continue;
      // The next holder came at this time, and ended the state in the response.
      const endedAt = this.changes[name][response.fencingToken] ?? now;
      this.maxMs = Math.max(this.maxMs, now - endedAt);
      if (now - endedAt > PROMISED_MS) this.tooOld++;
    }
  }

  private async read(): Promise<void> {
    const op = new Op();
    while (this.isRunning) {
      for (let i = 0; i < 20; i++) {
        const name = Math.floor(Math.random() * NAMES);
        op.clear();
        op.kind = Kind.get;
        op.flags = KindFlag.cached.bit;
        op.bytes = Buffer.from(`name-${name}`);
        op.keyLength = op.bytes.length;
        op.hash = name;
        op.connection = 2;
        op.id = ++this.lastId * NAMES + name;
        this.asked++;
        if (!this.reader.take(op)) this.ask(op, this.reader);
      }
      await pause(1);
    }
    await until(() => this.responded >= this.asked, { interval: 1 });
  }

  /** Changes locks. Some changes are never reported to the cache. */
  private async change(): Promise<void> {
    for (let i = 0; this.isRunning; i++) {
      const name = i % NAMES;
      this.revision++;
      this.changes[name].push(systemClock.now());
      if (Math.random() < 2 / 3) this.report(name);
      await pause(2);
    }
  }

  private report(name: number): void {
    const out = new Bytes();
    const response = new OpResponse();
    response.id = name;
    response.status = Event.changed;
    response.sections = Section.detail;
    response.detailBytes = Buffer.from(`name-${name}`);
    response.detailLength = response.detailBytes.length;
    writeResponse(out, response);
    this.write(out, name, name, Event.changed);
    this.owner.responses(out, 0, out.length);
  }
}
