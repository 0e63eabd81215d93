/**
 * An owner of locks and a reader, each with a cache on the same real Redis, in one
 * process: so the test knows the truth at any moment, and the age of every answer.
 */
import { RedisReadCache } from '../../../../src/api/cache/read-cache.ts';
import { connectRedis } from '../../../../src/api/cache/redis-link.ts';
import { systemClock } from '../../../../src/platform/clock.ts';
import { parseRedisUrl } from '../../../../src/platform/config/urls/redis-url.ts';
import { Kind, Op, OpFlag } from '../../../../src/platform/op.ts';
import { readAge } from '../../../../src/protocol/binary/aged-response.ts';
import {
  Answer,
  type AnswerBytes,
  AnswerBytes as Bytes,
  Event,
  readAnswer,
  Section,
  writeAnswer,
} from '../../../../src/protocol/binary/response.ts';
import { pause } from '../../../servers/holdfast.ts';

const NAMES = 24;
const PROMISED_MS = 1_000;
/** Answers of the owner take this long, so that changes overtake them. */
const OWNER_MS = 4;

export interface Staleness {
  /** Answers that were not true at any moment of the last second. */
  readonly tooOld: number;
  /** The oldest one, in ms. */
  readonly maxMs: number;
}

export class World {
  readonly reader: RedisReadCache;
  readonly log: string[] = [];
  answered = 0;
  asked = 0;
  private readonly owner: RedisReadCache;
  /** By name: when each of its holders came. The number of holders is the token of the last one. */
  private readonly changes: number[][] = Array.from({ length: NAMES }, () => [systemClock.now()]);
  private revision = 1;
  private maxMs = 0;
  private tooOld = 0;
  private lastId = 0;
  private isRunning = true;
  private readonly loops: Promise<void>[] = [];

  /** @param url of Redis */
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
      refuse: () => {},
      checker: undefined,
      log: {
        info: (line) => this.log.push(line),
        warn: (line) => this.log.push(line),
        error: (line) => this.log.push(line),
      },
    });
    cache.connection = 1;
    return cache;
  }

  /** The truth, as an owner answers it: some time after it was read. */
  private ask(op: Op, cache: RedisReadCache): void {
    const { connection, id } = op;
    const out = new Bytes();
    this.write(out, op.hash, id, 200);
    const reply = (): void =>
      connection === cache.connection ? cache.answers(out, 0, out.length) : this.judge(out, 0, out.length);
    setTimeout(reply, Math.random() * OWNER_MS);
  }

  private write(out: AnswerBytes, name: number, id: number, status: number): void {
    const answer = new Answer();
    answer.id = id;
    answer.status = status;
    answer.sections = Section.state;
    answer.holderCount = 1;
    answer.revision = this.revision;
    answer.fencingToken = this.changes[name].length;
    answer.expiresInMs = 60_000;
    writeAnswer(out, answer);
  }

  private judge(source: AnswerBytes, at: number, end: number): void {
    const answer = new Answer();
    const now = systemClock.now();
    for (let next = at; next < end;) {
      next = readAnswer(source, next, answer);
      const name = answer.id % NAMES;
      this.answered++;
      if (readAge(answer) === undefined) continue;
      // The next holder came at this time, and ended the state in the answer.
      const endedAt = this.changes[name][answer.fencingToken] ?? now;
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
        op.flags = OpFlag.cached;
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
    while (this.answered < this.asked) await pause(1);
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
    const answer = new Answer();
    answer.id = name;
    answer.status = Event.changed;
    answer.sections = Section.detail;
    answer.detailBytes = Buffer.from(`name-${name}`);
    answer.detailLength = answer.detailBytes.length;
    writeAnswer(out, answer);
    this.write(out, name, name, Event.changed);
    this.owner.answers(out, 0, out.length);
  }
}
