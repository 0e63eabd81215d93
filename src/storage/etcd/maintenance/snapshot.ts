/** Saves a snapshot of an etcd shard, and verifies its checksum, its revision and the member that sent it. */
import { createHash } from 'node:crypto';
import { writeFile } from 'node:fs/promises';
import type { ShardSettings } from '../../../platform/config/shards.ts';
import { readAccess } from '../grpc/credentials.ts';
import { causeOf } from '../../outage.ts';
import type { AddressFailure } from '../../store.ts';
import { EtcdAdmin, RootNeeded } from './admin.ts';
import { type EtcdMember, membersOf } from '../member.ts';
import { readSnapshot } from './snapshot-file.ts';

/** A backup tries this many connections even with one endpoint, which may be a load balancer. */
const SNAPSHOT_ATTEMPTS_MIN = 3;

const CHECKSUM_BYTES = 32;

/** Tries the members in turn. The file gets all commits up to `revision`. */
export async function saveSnapshot(
  shard: ShardSettings,
  path: string,
  revision: number,
  warn: (warning: string) => void,
): Promise<void> {
  const unresolved: AddressFailure[] = [];
  const members = await membersOf(readAccess(shard), unresolved);
  const causes = unresolved.map(({ address, detail }) => `${address}: ${detail}`);
  const attempts = members.length === 0 ? 0 : Math.max(members.length, SNAPSHOT_ATTEMPTS_MIN);
  for (let attempt = 0; attempt < attempts; attempt++) {
    try {
      return await saveFrom(members[attempt % members.length], path, revision, warn);
    } catch (error) {
      // Another member would not help with a full disk or a missing role.
      if (error instanceof RootNeeded || (error as NodeJS.ErrnoException).syscall !== undefined) throw error;
      causes.push(causeOf(error));
    }
  }
  throw new Error([...new Set(causes)].join('; '));
}

/**
 * A snapshot shows one member's own state. Behind a load balancer, each connection may reach another member,
 * so only the snapshot's connection and the file itself can be trusted.
 */
async function saveFrom(
  member: EtcdMember,
  path: string,
  revision: number,
  warn: (warning: string) => void,
): Promise<void> {
  const { label } = member.address;
  const admin = new EtcdAdmin(member.at(member.address));
  const { leader, header } = await admin.status();
  if (leader === '0') throw new Error(`${label}: the member has no leader`);
  // etcd lists alarms through its log, so a response also shows that the member has a quorum and has caught up.
  await admin.alarms();
  await writeFile(path, verified(admin.snapshot()), { mode: 0o600 });
  const saved = readSnapshot(path).revision;
  if (saved < revision)
    throw new Error(
      `${label}: the member's snapshot ends at revision ${saved}, but the shard had reached ${revision}`,
    );
  const after = await admin.status();
  if (after.header.member_id !== header.member_id)
    throw new Error(`${label}: the calls reached different members; list the members' own addresses`);
  const problems = after.errors.filter((error) => !error.includes('NOSPACE'));
  if (problems.length > 0) throw new Error(`${label}: the member reports ${problems.join(', ').trim()}`);
  if (after.errors.length > 0)
    warn(
      'etcd has a NOSPACE alarm, and so will an etcd that is restored from this copy: run holdfast shards defrag',
    );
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
