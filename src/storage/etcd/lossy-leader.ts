/**
 * Moves etcd's leadership away from a member that loses packets or lacks CPU time. Such a leader delays every
 * commit of every process, but enough of its heartbeats arrive to prevent an election.
 *
 * All of this must hold in several windows of time in a row:
 *
 * - A quorum of followers reports its status promptly every time, so the target is healthy and has a majority.
 * - The leader's status is late, so the fault is not in the followers' disks.
 * - Linearizable reads at those followers are late, so the fault is not in this process's link to the leader.
 *
 * A process on the leader's lossy machine never has this evidence, because it can't tell the loss from slow
 * followers. The processes on the other machines do.
 */
import { LIMITS } from '../../platform/limits.ts';
import type { LeaderLinks } from '../store.ts';
import type { Channel } from './channel/channel.ts';
import type { Access } from './grpc/credentials.ts';
import { decodeResponse } from './grpc/failure.ts';
import { encodeEmpty, grpcPieces } from './grpc/messages.ts';
import { Method } from './grpc/methods.ts';
import { decodeVoters, encodeMoveLeader } from './grpc/rare-messages.ts';
import { EtcdMember } from './member.ts';
import { CheckPace, isPrompt, staysPrompt } from './channel/slow-member.ts';

/** How often a process may move etcd's leader, so that a wrong diagnosis costs little. */
const LEADER_MOVE_EVERY_MS = 60_000;
/** etcd abandons a transfer of leadership after one election timeout, but keeps the caller waiting. */
const LEADER_TRANSFER_MS = 1_000;

export class LossyLeader implements LeaderLinks {
  private readonly access: Access;
  private readonly channel: Pick<Channel, 'lateAt' | 'login'>;
  private readonly pace = new CheckPace();
  private movedAt = -Infinity;

  constructor(access: Access, channel: Pick<Channel, 'lateAt' | 'login'>) {
    this.access = access;
    this.channel = channel;
  }

  get areSuspect(): boolean {
    const now = performance.now();
    return now - this.channel.lateAt < LIMITS.commitTimeoutMs && now - this.movedAt > LEADER_MOVE_EVERY_MS;
  }

  async moveIfLossy(): Promise<boolean | 'skipped'> {
    if (!this.pace.isDue) return 'skipped';
    const { access, channel } = this;
    const members: EtcdMember[] = [];
    for await (const address of access.addresses.ofAll(access.endpoints, access.limits.commitTimeoutMs))
      members.push(new EtcdMember(access, address, channel.login));
    try {
      const wasMoved = await this.pace.run(() => moveIfSlow(members));
      if (wasMoved) this.movedAt = performance.now();
      return wasMoved;
    } finally {
      for (const member of members) member.close();
    }
  }
}

interface Contact {
  readonly member: EtcdMember;
  readonly id: bigint;
  readonly leader: bigint;
}

async function moveIfSlow(members: readonly EtcdMember[]): Promise<boolean> {
  const contacts = members.map(async (member): Promise<Contact> => ({ member, ...(await member.status()) }));
  // Connecting to a lossy leader can take seconds, so the probes don't wait for that.
  const leading = Promise.any(contacts.map(asLeader));
  leading.catch(() => undefined);
  const prompt = await Promise.all(
    await filter(contacts, (one) => isPrompt(one, LIMITS.memberConnectLateMs)),
  );
  // Several addresses may lead to one member.
  const followers = new Map(prompt.filter(({ id, leader }) => id !== leader).map((one) => [one.id, one]));
  const targets = await healthyQuorum([...followers.values()], leading);
  // etcd replaces a dead leader by itself.
  if (targets.length === 0 || !(await isPrompt(leading, LIMITS.commitTimeoutMs))) return false;
  // All processes choose the same target, because a transfer to another one aborts the first.
  return transfer(
    await leading,
    targets.reduce((a, b) => (a.id < b.id ? a : b)),
  );
}

async function asLeader(contact: Promise<Contact>): Promise<Contact> {
  const { id, leader } = await contact;
  if (id !== leader) throw new Error('the member is a follower');
  return contact;
}

/** Returns the healthy voters that the leader delays, or none unless they are a quorum. */
async function healthyQuorum(followers: Contact[], leading: Promise<Contact>): Promise<Contact[]> {
  let healthy = followers;
  for (let i = 0; i < LIMITS.leaderProbeWindows; i++) {
    if (healthy.length < 2) return [];
    const isLeaderPrompt = staysPrompt(async () => (await leading).member.status());
    const undelayed = filter(healthy, ({ member }) => staysPrompt(() => member.catchUp()));
    healthy = await filter(healthy, ({ member }) => staysPrompt(() => member.status()));
    if ((await isLeaderPrompt) || (await undelayed).length > 0 || healthy.length === 0) return [];
  }
  const voters = decodeResponse(
    decodeVoters,
    await healthy[0].member.call(Method.memberList, [encodeEmpty()]),
  );
  const voting = healthy.filter(({ id }) => voters.includes(id));
  return 2 * voting.length > voters.length ? voting : [];
}

async function transfer(from: Contact, to: Contact): Promise<boolean> {
  const currentLeader = async (): Promise<bigint> => (await to.member.status()).leader;
  if (to.leader !== from.id || (await currentLeader()) !== from.id) return false;
  try {
    await from.member.call(Method.moveLeader, grpcPieces(encodeMoveLeader(to.id)), LEADER_TRANSFER_MS);
  } catch (error) {
    // The response may be lost, or another process was first.
    if ((await currentLeader()) === from.id) throw error;
  }
  return true;
}

/** Tests all items concurrently. */
async function filter<T>(items: readonly T[], test: (item: T) => Promise<boolean>): Promise<T[]> {
  const results = await Promise.all(items.map(test));
  return items.filter((_, i) => results[i]);
}
