/**
 * etcd's own lock service in `npm run bench:waiters`: one Lock call per client, over one HTTP/2 connection.
 */
import { Etcd3 } from 'etcd3';
import { etcdLease, etcdLock, etcdUnlock } from '../services/etcd-lock.ts';
import { GrpcConnection } from '../services/grpc.ts';
import { hold, type LockService, type Turn } from './turns.ts';

const NAME = 'the-one-lock';
const LEASE_SECONDS = 600;

export class EtcdLockService implements LockService {
  readonly name = "etcd's lock service";
  readonly durability = 'yes (etcd, fsync)';
  private readonly connection: GrpcConnection;
  private readonly etcd: Etcd3;

  constructor(endpoint: string) {
    this.connection = new GrpcConnection(endpoint);
    this.etcd = new Etcd3({ hosts: endpoint });
  }

  async run(clients: number, holdMs: number): Promise<readonly Turn[]> {
    const first = await this.lock();
    const turns: Promise<Turn>[] = [];
    for (let i = 0; i < clients; i++) {
      const position = i + 1;
      const lease = await etcdLease(this.etcd, LEASE_SECONDS);
      const locked = etcdLock(this.connection, NAME, lease);
      turns.push(locked.then((key) => this.turn(key, position, holdMs)));
      await this.waiters(i + 2);
    }
    await etcdUnlock(this.connection, first);
    return Promise.all(turns);
  }

  async stop(): Promise<void> {
    this.connection.close();
    this.etcd.close();
  }

  private async lock(): Promise<Uint8Array> {
    return etcdLock(this.connection, NAME, await etcdLease(this.etcd, LEASE_SECONDS));
  }

  /** Waits until the queue has `count` clients, including the holder. */
  private async waiters(count: number): Promise<void> {
    while (Number(await this.etcd.getAll().prefix(`${NAME}/`).count()) < count);
  }

  private async turn(key: Uint8Array, position: number, holdMs: number): Promise<Turn> {
    const grantedAt = performance.now();
    await hold(holdMs);
    const releasedAt = performance.now();
    await etcdUnlock(this.connection, key);
    return { position, grantedAt, releasedAt };
  }
}
