/**
 * Bounds the work that one batch or frame can cause by reading a lock with many holders again and
 * again. A read takes 20 bytes to request and up to 4 MB to describe, and every other op of the
 * shard waits behind it.
 *
 * The ops of one request arrive together, with the same connection and time of receipt, so only the
 * latest request is tracked.
 */
import { LIMITS } from '../../../platform/limits.ts';
import { Kind, type Op } from '../../../platform/op.ts';

export const TOO_MANY_LARGE_READS =
  'This lock has many holders, and such locks are being read too often. Nothing was changed; try again.';

export class LargeReads {
  private connection = 0;
  private receivedAt = 0;
  private bytes = 0;
  /** Hashes of the large locks that the request has read. */
  private readonly hashes = new Set<number>();

  /** Whether `op` reads a large lock again after its request has used up its share. */
  isOverLimit(op: Op): boolean {
    if (op.kind !== Kind.get || this.bytes < LIMITS.requestLargeStatesBytesMax) return false;
    return this.isLatest(op) && this.hashes.has(op.hash);
  }

  /** @param bytes the size of the response to `op` */
  record(op: Op, bytes: number): void {
    if (bytes <= LIMITS.smallStateBytesMax || op.kind !== Kind.get) return;
    if (!this.isLatest(op)) {
      this.connection = op.connection;
      this.receivedAt = op.receivedAt;
      this.bytes = 0;
      this.hashes.clear();
    }
    this.bytes += bytes;
    this.hashes.add(op.hash);
  }

  private isLatest({ connection, receivedAt }: Op): boolean {
    return connection === this.connection && receivedAt === this.receivedAt;
  }
}
