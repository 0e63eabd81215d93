/**
 * Checks each etcd shard as a whole: permissions, members, alarms and data. etcd-member.ts checks its members.
 * No call changes a key or the revision.
 */
import type { ShardSettings } from '../../platform/config/shards.ts';
import { readAccess } from '../../storage/etcd/grpc/credentials.ts';
import { isDenied } from '../../storage/etcd/grpc/failure.ts';
import { grpcPieces } from '../../storage/etcd/grpc/messages.ts';
import { Method } from '../../storage/etcd/grpc/methods.ts';
import { encodeCompaction, encodeTxn } from '../../storage/etcd/grpc/rare-messages.ts';
import { openEtcdStore } from '../../storage/etcd/store.ts';
import { CLUSTER_KEY, decodeHalted, HALTED_KEY, probeKey } from '../../storage/slots/records.ts';
import type { AddressFailure } from '../../storage/store.ts';
import { EtcdAdmin, RootNeeded } from '../maintenance/etcd-admin.ts';
import { type EtcdMember, membersOf } from '../maintenance/member.ts';
import { memberNames, type Membership, newestPlan, readMembership } from '../maintenance/targets.ts';
import { checkMember, type CheckedMember, FIXES, GRANT } from './etcd-member.ts';
import { all, Check, type Finding } from './finding.ts';

/** No store reaches this revision. */
const NEVER = Number.MAX_SAFE_INTEGER;
const SEE_LOG = "look for the cause in etcd's log";

interface Stored extends Membership {
  readonly shard: ShardSettings;
  readonly halted: Uint8Array | undefined;
}

export async function checkEtcd(shards: readonly ShardSettings[], workers: number): Promise<Finding[]> {
  const stored: Stored[] = [];
  const etcds = shards.filter(({ engine }) => engine === 'etcd');
  const findings = await all(etcds.map((shard) => checkShard(shard, workers, stored)));
  stored.sort((a, b) => shards.indexOf(a.shard) - shards.indexOf(b.shard));
  return [...findings, ...stored.map((one) => checkData(one, stored)), ...checkListed(stored, shards)];
}

/** @param stored gets what the shard has stored, if that can be read */
async function checkShard(shard: ShardSettings, workers: number, stored: Stored[]): Promise<Finding[]> {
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
    run('etcd.permissions', (check) => checkPermissions(check, member)),
    run('etcd.members', (check) => checkMembers(check, admin, checked)),
    run('etcd.alarms', (check) => checkAlarms(check, admin, name)),
    run('etcd.data', async () => {
      const store = openEtcdStore(shard);
      stored.push({ shard, ...(await readMembership(store)), halted: (await store.get(HALTED_KEY))?.value });
      return [];
    }),
  ]);
  return [...findings, ...rest];
}

/** etcd checks permissions first, so requests that can have no effect reveal them. */
async function checkPermissions(check: Check, member: EtcdMember): Promise<Finding> {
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
    compares: [{ key: CLUSTER_KEY, modRevision: NEVER }],
    changes: [{ delete: probeKey('doctor') }],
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

function checkData({ shard, cluster, halted }: Stored, stored: readonly Stored[]): Finding {
  const { name } = shard;
  const check = new Check('etcd.data', name);
  if (halted !== undefined) {
    const { reason, waitMs, emptyWaitMs } = decodeHalted(halted);
    if ((waitMs ?? emptyWaitMs) !== undefined)
      return check.warn('recovered, but not served until its lost locks have expired', 'wait');
    const command = cluster === undefined ? `apply --lost ${name}` : `restored ${name}`;
    return check.fail(
      `halted: ${reason}`,
      `start etcd on its newest data, or run holdfast shards ${command}`,
    );
  }
  if (cluster === undefined) {
    if (!memberNames(stored).includes(name)) return check.ok('empty, ready for its first use');
    return check.fail(
      'empty, although it belongs to the cluster',
      'correct its endpoints, or restore a backup',
    );
  }
  if (cluster.shard !== name)
    return check.fail(`has the data of shard ${cluster.shard}`, 'correct its endpoints');
  const other = stored.find((one) => one.cluster !== undefined && one.cluster.id !== cluster.id);
  if (other === undefined) return check.ok(`belongs to cluster ${cluster.id}`);
  return check.fail(`belongs to another cluster than shard ${other.shard.name}`, 'correct the endpoints');
}

function checkListed(stored: readonly Stored[], shards: readonly ShardSettings[]): Finding[] {
  const missing = memberNames(stored).filter((name) => !shards.some((shard) => shard.name === name));
  // The server follows an applied plan, and does not start without one.
  const status = newestPlan(stored) === undefined ? 'fail' : 'warn';
  return missing.map((name) =>
    new Check('etcd.data', name)[status](
      'belongs to the cluster, but has no usable entry in the shards file',
      'use the shards file that was applied last',
    ),
  );
}
