/**
 * Checks that etcd accepts the server's largest transactions, for `holdfast serve` and `holdfast doctor`. etcd
 * does not report its limits, so each member gets such transactions, with a condition that is never true.
 */
import type { ShardSettings } from '../../platform/config/shards.ts';
import type { Finding } from '../../platform/finding.ts';
import { LIMITS } from '../../platform/limits.ts';
import { ShardError } from '../store.ts';
import { readAccess } from './grpc/credentials.ts';
import { grpcPieces } from './grpc/messages.ts';
import { Method } from './grpc/methods.ts';
import { encodeTxn } from './grpc/rare-messages.ts';
import { type EtcdMember, membersOf } from './member.ts';

/** No store reaches this revision. */
export const NEVER = Number.MAX_SAFE_INTEGER;

/** Checks the members that serve now. @throws Error if none does */
export async function checkShardLimits(shard: ShardSettings, key: string): Promise<Finding> {
  const members = await membersOf(readAccess(shard), []);
  try {
    const reads = await Promise.allSettled(members.map((member) => member.catchUp()));
    const serving = members.filter((_, i) => reads[i].status === 'fulfilled');
    if (serving.length === 0) throw new Error('no member serves reads');
    return await checkLimits(shard.name, serving, key);
  } finally {
    for (const member of members) member.close();
  }
}

/** @param key an unused key that the user may write */
export async function checkLimits(
  shard: string,
  members: readonly EtcdMember[],
  key: string,
): Promise<Finding> {
  const { txnOpsMax, commitBytesMax, checkpointChunkBytes, commitPartBytesMin } = LIMITS;
  const rejecterOf = async (ops: number, bytes: number): Promise<string | undefined> => {
    // The bytes are in the condition, because those of a put would count against the quota.
    const compares = [{ key: key.padEnd(bytes, '-'), modRevision: NEVER }];
    const changes = Array.from({ length: ops }, (_, i) => ({ delete: `${key}${i}` }));
    for (const member of members) {
      try {
        await member.call(Method.txn, grpcPieces(encodeTxn({ compares, changes })));
      } catch (error) {
        if (!(error instanceof ShardError)) throw error;
        if (error.reason === 'too_large' || error.message.includes('too many operations'))
          return member.address.label;
        if (error.reason !== 'full') throw error;
      }
    }
    return undefined;
  };
  const finding = (status: Finding['status'], message: string, fix?: string): Finding => ({
    check: 'etcd.limits',
    subject: shard,
    status,
    message,
    ...(fix && { fix }),
  });
  const size = `${commitBytesMax / 1024} KiB`;
  const address = await rejecterOf(txnOpsMax, commitBytesMax);
  if (address === undefined)
    return finding('ok', `accepts ${txnOpsMax} operations and ${size} per transaction`);
  const fix = "restore the default of etcd's --max-request-bytes, and raise the limit of any proxy";
  // The server shrinks its commits after a rejection, but not below one chunk of a checkpoint.
  const leastBytes = checkpointChunkBytes + commitPartBytesMin;
  const tooSmall = await rejecterOf(1, leastBytes);
  if (tooSmall !== undefined)
    return finding('fail', `${tooSmall} rejects requests of ${leastBytes / 1024} KiB as too large`, fix);
  const tooFew = await rejecterOf(txnOpsMax, 0);
  if (tooFew !== undefined)
    return finding(
      'fail',
      `${tooFew} rejects transactions of ${txnOpsMax} operations`,
      `raise etcd's --max-txn-ops to ${txnOpsMax}`,
    );
  return finding(
    'warn',
    `${address} rejects requests of ${size} as too large, so some commits fail under load`,
    fix,
  );
}
