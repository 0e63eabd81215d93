/**
 * Moves etcd's leadership away from a machine that loses packets. Such a leader delays every commit of every
 * process, but enough of its heartbeats arrive to prevent an election.
 *
 * Only a process on that machine can tell, because the leader is the only member that responds to it promptly.
 * It is also the only process whose request reaches the leader reliably.
 */
import { LIMITS } from '../../platform/limits.ts';
import type { LeaderLinks } from '../store.ts';
import type { Channel } from './grpc/channel.ts';
import type { Access } from './grpc/credentials.ts';
import { decodeResponse } from './grpc/failure.ts';
import { encodeEmpty, grpcPieces } from './grpc/messages.ts';
import { Method } from './grpc/methods.ts';
import { decodeVoters, encodeMoveLeader } from './grpc/rare-messages.ts';
import { EtcdMember } from './member.ts';
import { CheckPace, isPrompt } from './slow-member.ts';

export class LossyLeader implements LeaderLinks {
  private readonly access: Access;
  private readonly channel: Pick<Channel, 'lateAt' | 'login'>;
  private readonly pace = new CheckPace();
  private movedAt = -Infinity;
  private attempts = 0;

  constructor(access: Access, channel: Pick<Channel, 'lateAt' | 'login'>) {
    this.access = access;
    this.channel = channel;
  }

  get areSuspect(): boolean {
    const now = performance.now();
    return (
      now - this.channel.lateAt < LIMITS.commitTimeoutMs && now - this.movedAt > LIMITS.leaderMoveEveryMs
    );
  }

  async moveIfLossy(): Promise<boolean | 'skipped'> {
    if (!this.pace.isDue) return 'skipped';
    const { access, channel } = this;
    const members: EtcdMember[] = [];
    for await (const address of access.addresses.ofAll(access.endpoints, access.limits.commitTimeoutMs))
      members.push(new EtcdMember(access, address, channel.login));
    try {
      return await this.pace.run(async () => {
        // With two, the other member may just be down.
        const only = members.length > 2 ? await onlyPrompt(members) : undefined;
        return only !== undefined && (await this.moveFrom(only));
      });
    } finally {
      for (const member of members) member.close();
    }
  }

  private async moveFrom(member: EtcdMember): Promise<boolean> {
    const { id, leader } = await member.status();
    if (id !== leader) return false;
    const voters = decodeResponse(decodeVoters, await member.call(Method.memberList, [encodeEmpty()]));
    const others = voters.filter((voter) => voter !== id);
    if (others.length === 0) return false;
    const request = grpcPieces(encodeMoveLeader(others[this.attempts++ % others.length]));
    // etcd abandons a transfer after one election timeout, but keeps the caller waiting.
    await member.call(Method.moveLeader, request, this.access.limits.commitTimeoutMs);
    this.movedAt = performance.now();
    return true;
  }
}

/** Returns the member that responds promptly, if no other does. A member reports its status without the others. */
async function onlyPrompt(members: readonly EtcdMember[]): Promise<EtcdMember | undefined> {
  const probe = async (member: EtcdMember): Promise<EtcdMember[]> => {
    if (!(await isPrompt(member.status(), LIMITS.memberConnectLateMs))) return [];
    for (let i = 0; i < LIMITS.memberProbes; i++) if (!(await isPrompt(member.status()))) return [];
    return [member];
  };
  const prompt = (await Promise.all(members.map(probe))).flat();
  return prompt.length === 1 ? prompt[0] : undefined;
}
