/**
 * Checks an etcd shard as a whole: permissions, limits, members and alarms. check-member.ts checks its members.
 * No call changes a key or the revision.
 */
import type { ShardSettings } from '../../../platform/config/shards.ts';
import { all, Check, type Finding } from '../../../platform/finding.ts';
import { LIMITS } from '../../../platform/limits.ts';
import type { CheckContext } from '../../maintenance/maintenance.ts';
import { readAccess } from '../grpc/credentials.ts';
import { isDenied } from '../grpc/failure.ts';
import { grpcPieces } from '../grpc/messages.ts';
import { Method } from '../grpc/methods.ts';
import { encodeCompaction, encodeTxn } from '../grpc/rare-messages.ts';
import { type AddressFailure, ShardError } from '../../store.ts';
import { EtcdAdmin, RootNeeded } from './admin.ts';
import { type EtcdMember, membersOf } from './member.ts';
import { checkMember, type CheckedMember, FIXES, GRANT } from './check-member.ts';

/** No store reaches this revision. */
const NEVER = Number.MAX_SAFE_INTEGER;
const SEE_LOG = "look for the cause in etcd's log";

export async function checkShard(
  shard: ShardSettings,
  { workers, probeKey, readData }: CheckContext,
): Promise<Finding[]> {
  const { name } = shard;
  const unresolved: AddressFailure[] = [];
  const members = await membersOf(readAccess(shard), unresolved);
  const checked = await Promise.all(members.map((member) => checkMember(member, shard, workers)));
  const findings = [
    ...unresolved.map(({ address, detail }) =>
      new Check('etcd.reachable', `${name} ${address}`).fail(detail, FIXES.name_not_found),
    ),
    ...checked.flatMap((one) => one.findings),
  ];
  const member = checked.find(({ isServing }) => isServing)?.member;
  if (member === undefined) return findings;
  const run = (id: string, work: (check: Check) => Promise<Finding | Finding[]>): Promise<Finding[]> => {
    const check = new Check(id, name);
    return check.run(SEE_LOG, () =>
      work(check).catch((error: unknown) => {
        if (!(error instanceof RootNeeded)) throw error;
        return check.warn('not checked: this etcd shows it only to the role root', 'upgrade etcd');
      }),
    );
  };
  const admin = new EtcdAdmin(member);
  const rest = await all([
    run('etcd.permissions', (check) => checkPermissions(check, member, probeKey)),
    run('etcd.members', (check) => checkMembers(check, admin, checked)),
    run('etcd.alarms', (check) => checkAlarms(check, admin, name)),
    run('etcd.data', async () => {
      await readData();
      return [];
    }),
  ]);
  // A proxy may close the connection on a large request, so this check comes last.
  const mayWrite = rest[0].status !== 'fail';
  const limits = mayWrite ? await run('etcd.limits', (check) => checkLimits(check, checked, probeKey)) : [];
  return [...findings, ...rest, ...limits];
}

/** etcd does not report its limits, so each member gets transactions as large as the server's, which never apply. */
async function checkLimits(check: Check, checked: readonly CheckedMember[], key: string): Promise<Finding> {
  const { txnOpsMax, commitBytesMax, checkpointChunkBytes, commitPartBytesMin } = LIMITS;
  const rejecterOf = async (ops: number, bytes: number): Promise<string | undefined> => {
    // The bytes are in the condition, because those of a put would count against the quota.
    const compares = [{ key: key.padEnd(bytes, '-'), modRevision: NEVER }];
    const changes = Array.from({ length: ops }, (_, i) => ({ delete: `${key}${i}` }));
    for (const { member } of checked.filter(({ isServing }) => isServing)) {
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
  const size = `${commitBytesMax / 1024} KiB`;
  const address = await rejecterOf(txnOpsMax, commitBytesMax);
  if (address === undefined) return check.ok(`accepts ${txnOpsMax} operations and ${size} per transaction`);
  const fix = "restore the default of etcd's --max-request-bytes, and raise the limit of any proxy";
  // The server shrinks its commits after a rejection, but not below one chunk of a checkpoint.
  const leastBytes = checkpointChunkBytes + commitPartBytesMin;
  const tooSmall = await rejecterOf(1, leastBytes);
  if (tooSmall !== undefined)
    return check.fail(`${tooSmall} rejects requests of ${leastBytes / 1024} KiB as too large`, fix);
  const tooFew = await rejecterOf(txnOpsMax, 0);
  if (tooFew !== undefined)
    return check.fail(
      `${tooFew} rejects transactions of ${txnOpsMax} operations`,
      `raise etcd's --max-txn-ops to ${txnOpsMax}`,
    );
  return check.warn(
    `${address} rejects requests of ${size} as too large, so some commits fail under load`,
    fix,
  );
}

/** etcd checks permissions first, so requests that can have no effect reveal them. */
async function checkPermissions(check: Check, member: EtcdMember, key: string): Promise<Finding> {
  const isAllowed = async (path: string, request: Uint8Array): Promise<boolean> => {
    try {
      await member.call(path, grpcPieces(request));
    } catch (error) {
      if (isDenied(error)) return false;
      if (!/future revision|space exceeded/.test((error as Error).message)) throw error;
    }
    return true;
  };
  const txn = encodeTxn({
    compares: [{ key, modRevision: NEVER }],
    changes: [{ delete: key }],
  });
  if (!(await isAllowed(Method.txn, txn))) return check.fail('the user may not write', GRANT);
  if (await isAllowed(Method.compact, encodeCompaction(NEVER)))
    return check.ok('may read, write and compact');
  return check.warn(
    'the user may not compact, so etcd fills up unless it compacts by itself',
    'start etcd with --auto-compaction-mode=periodic --auto-compaction-retention=1m, or grant the role root',
  );
}

async function checkMembers(
  check: Check,
  admin: EtcdAdmin,
  checked: readonly CheckedMember[],
): Promise<Finding> {
  const statuses = checked.flatMap(({ status }) => status ?? []);
  if (new Set(statuses.map(({ cluster }) => cluster)).size > 1)
    return check.fail('the endpoints belong to different etcd clusters', FIXES.wrong_cluster);
  const voters = (await admin.members()).filter(({ isLearner }) => !isLearner);
  const count = `voting members: ${voters.length}`;
  if (voters.length % 2 === 0)
    return check.warn(
      `${count}, which tolerate no more failures than ${voters.length - 1}`,
      'run 3 or 5 members',
    );
  const absent = voters.filter(({ ID }) => !statuses.some(({ id }) => id === BigInt(ID)));
  // An endpoint without a status may be any of the absent members.
  if (absent.length <= checked.length - statuses.length) return check.ok(count);
  return check.warn(
    `${count}; no endpoint led to ${absent.map(({ name, ID }) => name || ID).join(', ')}`,
    'list every member in endpoints, unless a proxy is in front of them',
  );
}

async function checkAlarms(check: Check, admin: EtcdAdmin, shard: string): Promise<Finding> {
  const alarms = await admin.alarms();
  const corrupt = alarms.find(({ alarm }) => alarm === 'Corrupt');
  if (corrupt !== undefined)
    return check.fail(`CORRUPT on member ${BigInt(corrupt.memberID).toString(16)}`, 'replace that member');
  if (alarms.length === 0) return check.ok('none');
  return check.fail(
    'NOSPACE: etcd is full and rejects writes',
    `run holdfast shards defrag --shard ${shard}`,
  );
}
