/** Holdfast's client and the alternatives behind one interface. Those on Redis poll at their default intervals. */
import { Etcd3 } from 'etcd3';
import { Redis } from 'ioredis';
import { Mutex, Semaphore } from 'redis-semaphore';
import Redlock, { ExecutionError } from 'redlock';
import { Client as HttpConnection } from 'undici';
import { Holdfast, LockHeldError } from '../../../src/client/index.ts';
import { etcdLease, etcdLock, etcdUnlock } from '../services/etcd-lock.ts';
import { GrpcConnection } from '../services/grpc.ts';

export const TTL_MS = 10_000;
export const WAIT = { waitMs: Infinity };
const LEASE_SECONDS = 3_600;

export interface Held {
  release(): Promise<unknown>;
}

/** One connection. A library has only some of these features. All but `tryGroup` wait without a limit. */
export interface Client {
  lock(name: string, caller: number): Promise<Held>;
  permit(name: string, limit: number): Promise<Held>;
  group(names: string[]): Promise<Held>;
  tryGroup(names: string[]): Promise<Held | undefined>;
  /** For what only Holdfast has. */
  readonly holdfast: Holdfast;
}

export const LIBRARIES = {
  holdfast: {
    connect: (url: string) => withHoldfast(url),
    has: ['lock', 'permit', 'group', 'tryGroup', 'holdfast'],
  },
  'redis-semaphore': { connect: withRedisSemaphore, has: ['lock', 'permit'] },
  redlock: { connect: withRedlock, has: ['lock', 'group', 'tryGroup'] },
  etcd: { connect: withEtcd, has: ['lock'] },
};

export type LibraryName = keyof typeof LIBRARIES;

export function withHoldfast(url: string, OfVersion = Holdfast): Client {
  const holdfast = new OfVersion({ url, ttlMs: TTL_MS });
  return {
    holdfast,
    lock: (name) => holdfast.acquire(name, WAIT),
    permit: (name, limit) => holdfast.acquire(name, { mode: 'semaphore', limit, waitMs: Infinity }),
    group: (names) => holdfast.acquireAll(names, WAIT),
    tryGroup: (names) => holdfast.acquireAll(names).catch(ignoring(LockHeldError)),
  };
}

/** One connection to Holdfast's HTTP API. With `fetch`, the callers would be the bottleneck. */
export function withHttp(url: string): Partial<Client> {
  const connection = new HttpConnection(url);
  const json = { headers: { 'content-type': 'application/json' }, body: JSON.stringify({ ttlMs: TTL_MS }) };
  const call = async (request: Parameters<HttpConnection['request']>[0]): Promise<string> => {
    const { statusCode, body } = await connection.request(request);
    const text = await body.text();
    if (statusCode >= 300) throw new Error(`${request.method} got ${statusCode}: ${text}`);
    return text;
  };
  return {
    async lock(name) {
      const path = `/v1/locks/${encodeURIComponent(name)}`;
      const { lockToken } = JSON.parse(await call({ method: 'POST', path, ...json })) as {
        lockToken: string;
      };
      return {
        release: () => call({ method: 'DELETE', path, headers: { 'holdfast-lock-token': lockToken } }),
      };
    },
  };
}

function withRedisSemaphore(url: string, callers: number): Partial<Client> {
  const redis = new Redis(url, { enableAutoPipelining: callers > 1 });
  const options = { lockTimeout: TTL_MS, acquireTimeout: Infinity };
  const acquire = (lock: Mutex): Promise<Held> => lock.acquire().then(() => lock);
  return {
    lock: (name) => acquire(new Mutex(redis, name, options)),
    permit: (name, limit) => acquire(new Semaphore(redis, name, limit, options)),
  };
}

/** @param urls of independent servers, separated by commas */
function withRedlock(urls: string, callers: number): Partial<Client> {
  const servers = urls.split(',').map((url) => new Redis(url, { enableAutoPipelining: callers > 1 }));
  const [waiting, trying] = [-1, 0].map(
    (retryCount) => new Redlock(servers, { retryCount, automaticExtensionThreshold: 0 }),
  );
  return {
    lock: (name) => waiting.acquire([name], TTL_MS),
    group: (names) => waiting.acquire(names, TTL_MS),
    tryGroup: (names) => trying.acquire(names, TTL_MS).catch(ignoring(ExecutionError)),
  };
}

function withEtcd(url: string): Partial<Client> {
  const [etcd, connection] = [new Etcd3({ hosts: url }), new GrpcConnection(url)];
  const leases: number[] = [];
  return {
    async lock(name, caller) {
      const key = await etcdLock(connection, name, (leases[caller] ??= await etcdLease(etcd, LEASE_SECONDS)));
      return { release: () => etcdUnlock(connection, key) };
    },
  };
}

function ignoring(expected: new (...args: never[]) => Error): (error: unknown) => undefined {
  return (error) => {
    if (!(error instanceof expected)) throw error;
  };
}
