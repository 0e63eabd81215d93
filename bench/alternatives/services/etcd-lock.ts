/**
 * etcd's own lock service (v3lockpb), called as its Go client calls it:
 *
 *   LockRequest   { name=1 lease=2 }     LockResponse { header=1 key=2 }
 *   UnlockRequest { key=1 }
 */
import type { Etcd3 } from 'etcd3';
import { fieldBytes, varintBytes, WireReader } from '../../../src/storage/etcd/grpc/wire.ts';
import { framed, type GrpcConnection } from './grpc.ts';

const encoder = new TextEncoder();

/** Resolves once the lock is held, with the key that unlocks it. */
export async function etcdLock(connection: GrpcConnection, name: string, lease: number): Promise<Uint8Array> {
  const bytes = encoder.encode(name);
  const request = framed(fieldBytes(bytes.length) + 1 + varintBytes(lease));
  request.field(0x0a, bytes);
  request.number(0x10, lease);
  const response = new WireReader(await connection.call('/v3lockpb.Lock/Lock', request.bytes));
  while (response.next()) {
    const { at, end } = response.span();
    if (response.number === 2) return response.bytes.slice(at, end);
  }
  throw new Error('the Lock response has no key');
}

export async function etcdUnlock(connection: GrpcConnection, key: Uint8Array): Promise<void> {
  const request = framed(fieldBytes(key.length));
  request.field(0x0a, key);
  await connection.call('/v3lockpb.Lock/Unlock', request.bytes);
}

/** Each client needs its own lease, because etcd treats waits with the same lease and name as one waiter. */
export async function etcdLease(etcd: Etcd3, ttlSeconds: number): Promise<number> {
  const id = Math.floor(Math.random() * 2 ** 40) + 1;
  await etcd.leaseClient.leaseGrant({ ID: String(id), TTL: ttlSeconds });
  return id;
}
