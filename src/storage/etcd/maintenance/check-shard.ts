/**
 * Checks an etcd shard as a whole: permissions, limits, members and alarms. check-member.ts checks its members.
 * No call changes a key or the revision.
 */
import type { ShardSettings } from '../../../platform/config/shards.ts';
import { all, Check, type Finding } from '../../../platform/finding.ts';
import type { CheckContext } from '../../maintenance.ts';
import { readAccess } from '../grpc/credentials.ts';
import { isDenied } from '../grpc/failure.ts';
import { grpcPieces } from '../grpc/messages.ts';
import { Method } from '../grpc/methods.ts';
import { encodeCompaction, encodeTxn } from '../grpc/rare-messages.ts';
import type { AddressFailure } from '../../store.ts';
import { EtcdAdmin, RootNeeded } from './admin.ts';
import { type EtcdMember, membersOf } from '../member.ts';
import { checkLimits, NEVER } from '../check-limits.ts';
import { checkMember, type CheckedMember, FIXES, GRANT } from './check-member.ts';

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
  const serving = checked.filter(({ isServing }) => isServing).map((one) => one.member);
  const [member] = serving;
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
  const limits = mayWrite ? await run('etcd.limits', () => checkLimits(name, serving, probeKey)) : [];
  return [...findings, ...rest, ...limits];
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
