/**
 * The simplest lock on Redis: `SET name token NX PX ttl`, and a script that deletes the key if it still holds
 * the token, with 64 commands per pipeline. Like Holdfast's load, it uses prepared commands on raw sockets.
 *
 *   acquire: SET ─► +OK | $-1 (held)       release: EVALSHA ─► :1 | :0 (not held)
 */
import { createHash, randomBytes } from 'node:crypto';
import { connect as connectTo, type Socket } from 'node:net';
import { Redis } from 'ioredis';
import type { LockClient, Alternative, Shape } from '../alternative.ts';
import { startOneRedis, type RedisTarget } from './redis.ts';

const SOCKETS = 8;
const TTL_MS = 30_000;
const TOKEN_CHARACTERS = 22;
const COUNT_CHARACTERS = 8;
const DELETE_IF_OWN =
  "if redis.call('get', KEYS[1]) == ARGV[1] then return redis.call('del', KEYS[1]) else return 0 end";

export const REDIS_PIPELINE: Alternative = {
  key: 'redis-always',
  name: 'SET NX PX pipeline, always',
  client: import.meta.url,
  locksPerBlock: 64,
  concurrencies: [8, 64, 256, 512],
  target: 1,
  start: startOneRedis,
};

/** The commands of a block, and the offsets of the counters in their tokens. */
interface Prepared {
  readonly bytes: Buffer;
  readonly countsAt: readonly number[];
}

interface Waiting {
  left: number;
  readonly good: number;
  bad: string;
  resolve(): void;
  reject(error: Error): void;
}

const LINE_FEED = 10;

/** Replies arrive in the order of the commands, and each reply used here is one line. */
class RedisSocket {
  private readonly socket: Socket;
  private waiting: Waiting[] = [];
  private first = 0;
  private rest: Buffer = Buffer.alloc(0);

  constructor(port: number) {
    this.socket = connectTo({ host: '127.0.0.1', port, noDelay: true });
    this.socket.on('data', (data: Buffer) => this.data(data));
    this.socket.on('error', (error) => this.lost(error));
    this.socket.on('close', () => this.lost(new Error('Redis closed the connection')));
  }

  /** @param good the first character of every expected reply; `:0` is always a failure */
  send(bytes: Buffer, replies: number, good: string): Promise<void> {
    return new Promise((resolve, reject) => {
      this.waiting.push({ left: replies, good: good.charCodeAt(0), bad: '', resolve, reject });
      this.socket.write(bytes);
    });
  }

  close(): void {
    this.socket.destroy();
  }

  private data(data: Buffer): void {
    const bytes = this.rest.length === 0 ? data : Buffer.concat([this.rest, data]);
    let at = 0;
    for (let end = bytes.indexOf(LINE_FEED); end >= 0; end = bytes.indexOf(LINE_FEED, at)) {
      this.reply(bytes, at, end - 1);
      at = end + 1;
    }
    this.rest = bytes.subarray(at);
  }

  private reply(bytes: Buffer, at: number, end: number): void {
    const waiting = this.waiting[this.first];
    const isZero = bytes[at + 1] === 0x30 && end - at === 2;
    if (bytes[at] !== waiting.good || isZero) waiting.bad = bytes.toString('latin1', at, end);
    if (--waiting.left > 0) return;
    // Shifting an array of thousands for every pipeline would cost more than the pipeline.
    if (++this.first === this.waiting.length) {
      this.waiting = [];
      this.first = 0;
    }
    if (waiting.bad === '') waiting.resolve();
    else waiting.reject(new Error(`Redis returned ${waiting.bad}`));
  }

  private lost(error: Error): void {
    for (const waiting of this.waiting.slice(this.first)) waiting.reject(error);
    this.waiting = [];
    this.first = 0;
  }
}

const SCRIPT_SHA = createHash('sha1').update(DELETE_IF_OWN).digest('hex');

function command(...words: readonly string[]): string {
  return `*${words.length}\r\n${words.map((word) => `$${word.length}\r\n${word}\r\n`).join('')}`;
}

/** Each token ends with a counter that is overwritten for every claim. */
function prepare(
  shape: Shape,
  block: number,
  tokens: readonly string[],
  kind: 'acquire' | 'release',
): Prepared {
  let text = '';
  const countsAt: number[] = [];
  for (let i = 0; i < shape.locksPerBlock; i++) {
    const name = shape.nameOf(block * shape.locksPerBlock + i);
    const words =
      kind === 'acquire'
        ? ['SET', name, tokens[i], 'NX', 'PX', String(TTL_MS)]
        : ['EVALSHA', SCRIPT_SHA, '1', name, tokens[i]];
    const one = command(...words);
    countsAt.push(text.length + one.indexOf(tokens[i]) + TOKEN_CHARACTERS - COUNT_CHARACTERS);
    text += one;
  }
  return { bytes: Buffer.from(text, 'latin1'), countsAt };
}

class PipelineClient implements LockClient {
  private readonly locks: number;
  private readonly sockets: RedisSocket[];
  private readonly acquires: Prepared[] = [];
  private readonly releases: Prepared[] = [];
  private claims = 0;

  constructor(port: number, shape: Shape) {
    this.locks = shape.locksPerBlock;
    this.sockets = Array.from({ length: SOCKETS }, () => new RedisSocket(port));
    for (let block = 0; block < shape.blocks; block++) {
      const tokens = Array.from({ length: shape.locksPerBlock }, newToken);
      this.acquires.push(prepare(shape, block, tokens, 'acquire'));
      this.releases.push(prepare(shape, block, tokens, 'release'));
    }
  }

  acquire(block: number): Promise<void> {
    const count = (++this.claims).toString(16).padStart(COUNT_CHARACTERS, '0');
    const { bytes, countsAt } = this.acquires[block];
    for (const at of countsAt) bytes.write(count, at, 'latin1');
    const release = this.releases[block];
    for (const at of release.countsAt) release.bytes.write(count, at, 'latin1');
    return this.sockets[block % SOCKETS].send(bytes, this.locks, '+');
  }

  release(block: number): Promise<void> {
    return this.sockets[block % SOCKETS].send(this.releases[block].bytes, this.locks, ':');
  }

  async close(): Promise<void> {
    for (const socket of this.sockets) socket.close();
  }
}

function newToken(): string {
  return randomBytes(16).toString('hex').slice(0, TOKEN_CHARACTERS);
}

export async function connect(target: unknown, shape: Shape): Promise<LockClient> {
  const { port } = target as RedisTarget;
  const redis = new Redis({ port, host: '127.0.0.1' });
  await redis.script('LOAD', DELETE_IF_OWN);
  redis.disconnect();
  return new PipelineClient(port, shape);
}
