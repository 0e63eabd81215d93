/**
 * Defragments an etcd shard:
 *
 *   find all members ─► for each, the leader last: compact ─► defragment ─► wait until it has caught up
 *                    ─► disarm NOSPACE, if every member is below its quota
 *
 * A member serves nothing while it is defragmented, so the others must all be up.
 */
import { setTimeout as pause } from 'node:timers/promises';
import type { ShardSettings } from '../../../platform/config/shards.ts';
import { parseEndpoint } from '../../../platform/config/urls/address.ts';
import { LIMITS } from '../../../platform/limits.ts';
import { readAccess } from '../grpc/credentials.ts';
import { isDenied } from '../grpc/failure.ts';
import type { DefragResult } from '../../maintenance.ts';
import { causeOf, formatMib } from '../../outage.ts';
import type { AddressFailure } from '../../store.ts';
import { EtcdAdmin, NEEDS_ROOT, RootNeeded } from './admin.ts';
import { type EtcdMember, membersOf, type MemberStatus } from '../member.ts';

const CATCH_UP_RETRY_MS = 200;

interface Reached {
  readonly member: EtcdMember;
  readonly status: MemberStatus;
}

type Say = (line: string) => void;

export async function defragment(shard: ShardSettings, result: DefragResult, say: Say): Promise<void> {
  try {
    await defragShard(shard, result, say);
  } catch (error) {
    throw isDenied(error) ? new RootNeeded(`${causeOf(error)}; ${NEEDS_ROOT}`, { cause: error }) : error;
  }
}

async function defragShard(shard: ShardSettings, result: DefragResult, say: Say): Promise<void> {
  const { voters, absent } = await findVoters(shard);
  const admin = new EtcdAdmin(voters[0].member);
  const alarms = await admin.alarms();
  if (alarms.some(({ alarm }) => alarm === 'Corrupt'))
    throw new Error('etcd has raised its CORRUPT alarm: replace the damaged member first');
  if (absent.length > 0) {
    const down = `member ${absent.join(', ')} can't be reached`;
    // A full shard serves nothing, so a pause loses nothing.
    if (alarms.length === 0)
      throw new Error(`${down}, so pausing another could stop the shard: start or remove it first`);
    result.warnings.push(`${down}: run this command again when it is back`);
  }
  const revision = Math.min(...voters.map(({ status }) => status.revision));
  const left = voters.map(({ member }) => member);
  const after: MemberStatus[] = [];
  while (left.length > 0) {
    // The leader may change at any time.
    const now = await Promise.all(left.map(reach));
    const next = now.find(({ status }) => status.id !== status.leader) ?? now[0];
    left.splice(left.indexOf(next.member), 1);
    const status = await defragMember(next.member, revision);
    after.push(status);
    const { label: address } = next.member.address;
    const leader = next.status.id === next.status.leader;
    result.members.push({ address, leader, bytesBefore: next.status.bytes, bytesAfter: status.bytes });
    say(
      `${address}${leader ? ' (leader)' : ''}: ${formatMib(next.status.bytes)} -> ${formatMib(status.bytes)}`,
    );
  }
  checkSpace(shard, after, result);
  for (const alarm of await admin.alarms()) {
    if (alarm.alarm !== 'Nospace') continue;
    await admin.disarmNoSpace(alarm.memberID);
    result.alarmCleared = true;
  }
  if (result.alarmCleared) say('the NOSPACE alarm is cleared');
}

async function defragMember(member: EtcdMember, revision: number): Promise<MemberStatus> {
  const admin = new EtcdAdmin(member);
  // History counts as used space, and etcd may have filled up because nothing compacted it.
  await admin.waitForCompactions();
  await admin.compact(revision);
  await admin.defragment();
  const until = performance.now() + LIMITS.memberCatchUpMs;
  for (;;) {
    try {
      await member.catchUp();
      return await member.status();
    } catch (error) {
      if (performance.now() > until) throw error;
      await pause(CATCH_UP_RETRY_MS);
    }
  }
}

/** @throws Error if etcd would raise its alarm again with the next write */
function checkSpace(shard: ShardSettings, members: readonly MemberStatus[], result: DefragResult): void {
  const advice = "delete other applications' data, or restart etcd with a larger --quota-backend-bytes";
  for (const { bytes, bytesInUse, quotaBytes } of members) {
    const quota = quotaBytes || (shard.quotaBytes ?? Infinity);
    const usage = `${formatMib(bytesInUse)} of the quota of ${formatMib(quota)} are still in use`;
    if (bytes >= quota) throw new Error(`${usage}: ${advice}, then run this command again`);
    if (bytesInUse <= quota / 2) continue;
    result.warnings.push(`${usage}, and acquires can be rejected above half: ${advice}`);
    return;
  }
}

async function reach(member: EtcdMember): Promise<Reached> {
  return { member, status: await member.status() };
}

/** Returns the voting members that respond, and the names of the others. Learners accept no maintenance. */
async function findVoters(shard: ShardSettings): Promise<{ voters: Reached[]; absent: string[] }> {
  const unresolved: AddressFailure[] = [];
  const results = await Promise.allSettled((await membersOf(readAccess(shard), unresolved)).map(reach));
  const reached = results.flatMap((one) => (one.status === 'fulfilled' ? [one.value] : []));
  const first = reached.find(({ status }) => !status.isLearner);
  if (first === undefined) {
    const errors = results.flatMap((one) => (one.status === 'rejected' ? [one.reason as Error] : []));
    const causes = [
      ...unresolved.map(({ address, detail }) => `${address}: ${detail}`),
      ...errors.map(causeOf),
    ];
    throw errors.find(isDenied) ?? new Error(`no voting member can be reached: ${causes.join('; ')}`);
  }
  if (reached.some(({ status }) => status.cluster !== first.status.cluster))
    throw new Error('its endpoints belong to different etcd clusters');
  const listed = (await new EtcdAdmin(first.member).members()).filter(({ isLearner }) => !isLearner);
  const configured = listed.map(({ ID }) => reached.find(({ status }) => status.id === BigInt(ID)));
  // Endpoints that don't cover all members may be load balancers, which reach another member each time.
  const isCovered = !configured.includes(undefined);
  const found = await Promise.all(
    listed.map(async ({ ID, clientURLs }, i) =>
      isCovered ? configured[i] : ((await advertised(first, BigInt(ID), clientURLs)) ?? configured[i]),
    ),
  );
  return {
    voters: found.filter((one) => one !== undefined),
    absent: listed.filter((_, i) => found[i] === undefined).map(({ name, ID }) => name || ID),
  };
}

/** Reaches a member at an address that it advertises, with the same use of TLS as the endpoints. */
async function advertised(known: Reached, id: bigint, urls: readonly string[]): Promise<Reached | undefined> {
  const { access } = known.member;
  const endpoints = urls.filter((url) => url.startsWith(access.tls ? 'https:' : 'http:')).map(parseEndpoint);
  for await (const address of access.addresses.ofAll(endpoints, LIMITS.adminCallMs)) {
    const found = await reach(known.member.at(address)).catch(() => undefined);
    if (found?.status.id === id && found.status.cluster === known.status.cluster) return found;
  }
  return undefined;
}
