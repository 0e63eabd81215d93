/** Checks one address of an etcd shard, over the connection that the server would use. */
import type { ShardSettings } from '../../../platform/config/shards.ts';
import { Check, type Finding, median, timesOf } from '../../../platform/finding.ts';
import { ETCD_ENGINE } from '../engine.ts';
import { isDenied } from '../grpc/failure.ts';
import { versionWarning } from '../version.ts';
import { formatMib, outageOf } from '../../outage.ts';
import { ShardError, type ShardReason } from '../../store.ts';
import type { EtcdMember, MemberStatus } from '../member.ts';

const READS = 5;
/** The share of the commit timeout above which a round trip counts as slow: 50 ms within one region. */
const SLOW_SHARE = 1 / 30;
const SLOW_SHARE_OVER_REGIONS = 1 / 10;
/** Less unused space is not worth a defragmentation. */
const UNUSED_BYTES_MIN = 64 * 1024 ** 2;

export const GRANT =
  'grant its role the prefix: etcdctl role grant-permission ROLE readwrite holdfast/ --prefix=true';

export const FIXES = {
  refused: 'start the member, or correct its address in the shards file',
  name_not_found: 'correct the host name in the shards file, or its DNS record',
  no_answer: 'check that the member runs, and that no firewall blocks its client port',
  certificate: "check tls in the shards file, and that the member's certificate names this address",
  wrong_password: 'correct auth.username or the password file',
  login_required: 'add auth to the shard',
  not_allowed: GRANT,
  unavailable: 'check that etcd runs, and that any proxy at this address reaches it and does not throttle it',
  no_quorum: 'start the other members, and check the network between them',
  wrong_cluster: 'remove the foreign address from endpoints',
  not_understood: "use etcd's client port, with https:// if and only if it has TLS",
  other: "check the address and its scheme, and look for the cause in etcd's log",
} satisfies Partial<Record<ShardReason, string>>;

export interface CheckedMember {
  readonly member: EtcdMember;
  readonly findings: readonly Finding[];
  /** Undefined if the member is unreachable or denies its status. */
  readonly status: MemberStatus | undefined;
  /** Whether a read that needs a quorum succeeded. */
  readonly isServing: boolean;
}

export async function checkMember(
  member: EtcdMember,
  shard: ShardSettings,
  workers: number,
): Promise<CheckedMember> {
  const named = (id: string): Check => new Check(`etcd.${id}`, `${shard.name} ${member.address.label}`);
  const reachable = named('reachable');
  let status: MemberStatus | undefined;
  const findings = await reachable.run(FIXES.no_answer, async () => {
    try {
      status = await member.status();
    } catch (error) {
      if (!isDenied(error)) return failure(reachable, error);
    }
    return reachable.ok(member.access.tls ? 'connected with TLS' : 'connected');
  });
  if (findings[0].status === 'fail') return { member, findings, status, isServing: false };
  if (status === undefined) {
    const message =
      'etcd reports its version, leader and size only to the role root, so it can fill up unnoticed';
    findings.push(named('version').warn(message, 'upgrade to etcd 3.5.32, 3.6.12 or newer'));
  } else {
    findings.push(
      checkVersion(named('version'), status),
      checkLeader(named('leader'), status),
      checkQuota(
        named('quota'),
        { ...status, quotaBytes: status.quotaBytes || (shard.quotaBytes ?? 0) },
        workers,
      ),
      checkFragmentation(named('fragmentation'), status, shard.name),
    );
    if (status.isLearner || status.leader === 0n) return { member, findings, status, isServing: false };
  }
  const trip = named('round-trip');
  const [timed] = await trip.run(FIXES.no_answer, async () => {
    try {
      return checkRoundTrip(trip, median(await timesOf(READS, () => member.catchUp())), member, shard);
    } catch (error) {
      return failure(isDenied(error) ? named('permissions') : trip, error);
    }
  });
  return { member, findings: [...findings, timed], status, isServing: timed.status !== 'fail' };
}

function failure(check: Check, error: unknown): Finding {
  if (!(error instanceof ShardError)) throw error;
  const fixes: Partial<Record<ShardReason, string>> = FIXES;
  return check.fail(outageOf(error).detail, fixes[error.reason] ?? FIXES.other);
}

function checkVersion(check: Check, { version }: MemberStatus): Finding {
  const warning = versionWarning(version);
  return warning === undefined ? check.ok(version) : check.warn(warning, 'upgrade etcd');
}

function checkLeader(check: Check, { id, leader, isLearner }: MemberStatus): Finding {
  if (leader === 0n) return check.fail('the member has no leader', FIXES.no_quorum);
  if (isLearner)
    return check.warn('a learner, which serves no clients', 'promote it: etcdctl member promote');
  return check.ok(id === leader ? 'is the leader' : `follows ${leader.toString(16)}`);
}

function checkQuota(check: Check, status: MemberStatus, workers: number): Finding {
  const { bytes, bytesInUse, quotaBytes } = status;
  const usage = `${formatMib(bytesInUse)} of ${formatMib(quotaBytes)} in use`;
  if (quotaBytes > 0 && bytesInUse > quotaBytes / 2) {
    const fix = "run holdfast shards defrag; if that frees too little, raise etcd's --quota-backend-bytes";
    return check.fail(`${usage}, and acquires can be rejected above half`, fix);
  }
  if (quotaBytes > 0 && bytes > quotaBytes * 0.8)
    return check.warn(`${usage}, but the file has ${formatMib(bytes)}`, 'run holdfast shards defrag');
  const warning = ETCD_ENGINE.quotaWarning!(status, workers);
  if (warning === undefined) return check.ok(usage);
  return check.warn(warning, quotaBytes === 0 ? 'set quotaBytes in the shards file' : 'raise the quota');
}

function checkFragmentation(check: Check, { bytes, bytesInUse }: MemberStatus, shard: string): Finding {
  const unused = bytes - bytesInUse;
  const message = `${formatMib(unused)} of the file's ${formatMib(bytes)} are unused`;
  if (unused < Math.max(UNUSED_BYTES_MIN, bytes / 2)) return check.ok(message);
  return check.warn(message, `run holdfast shards defrag --shard ${shard}`);
}

function checkRoundTrip(check: Check, ms: number, { access }: EtcdMember, shard: ShardSettings): Finding {
  const message = `${ms.toFixed(1)} ms for a read with a quorum`;
  const share = shard.place === undefined ? SLOW_SHARE : SLOW_SHARE_OVER_REGIONS;
  if (ms <= access.limits.commitTimeoutMs * share) return check.ok(message);
  return check.warn(
    `${message}, which every request waits for`,
    'run Holdfast closer to etcd, or reduce its load',
  );
}
