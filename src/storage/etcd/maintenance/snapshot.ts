/** Saves a snapshot of an etcd shard, and verifies the checksum that etcd appends to it. */
import { createHash } from 'node:crypto';
import { writeFile } from 'node:fs/promises';
import type { ShardSettings } from '../../../platform/config/shards.ts';
import { readAccess } from '../grpc/credentials.ts';
import { causeOf } from '../../outage.ts';
import type { AddressFailure } from '../../store.ts';
import { EtcdAdmin, RootNeeded } from './admin.ts';
import { membersOf } from './member.ts';

const CHECKSUM_BYTES = 32;

/** Tries the members in turn. The file gets all commits that were made before the call. */
export async function saveSnapshot(shard: ShardSettings, path: string): Promise<void> {
  const unresolved: AddressFailure[] = [];
  const members = await membersOf(readAccess(shard), unresolved);
  const causes = unresolved.map(({ address, detail }) => `${address}: ${detail}`);
  for (const member of members) {
    try {
      // A snapshot shows the member's own state, which may be far behind its cluster.
      await member.catchUp();
      await writeFile(path, verified(new EtcdAdmin(member).snapshot()), { mode: 0o600 });
      return;
    } catch (error) {
      // Another member would not help with a full disk or a missing role.
      if (error instanceof RootNeeded || (error as NodeJS.ErrnoException).syscall !== undefined) throw error;
      causes.push(causeOf(error));
    }
  }
  throw new Error(causes.join('; '));
}

/** Passes the chunks on, and throws at the end unless the last 32 bytes are the SHA-256 of the rest. */
export async function* verified(chunks: AsyncIterable<Buffer>): AsyncGenerator<Buffer> {
  const hash = createHash('sha256');
  let tail = Buffer.alloc(0);
  for await (const chunk of chunks) {
    const bytes = Buffer.concat([tail, chunk]);
    hash.update(bytes.subarray(0, -CHECKSUM_BYTES));
    tail = bytes.subarray(-CHECKSUM_BYTES);
    yield chunk;
  }
  if (!hash.digest().equals(tail)) throw new Error('the snapshot does not match its checksum');
}
