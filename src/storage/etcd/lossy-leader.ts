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
    let failure: unknown;
    // A lost packet can stall one link for seconds, so the next member is tried without new probes.
    for (const target of voters.filter((voter) => voter !== id)) {
      const request = grpcPieces(encodeMoveLeader(target));
      failure = await member.call(Method.moveLeader, request, LIMITS.leaderTransferMs).then(
        () => undefined,
        (error: unknown) => error,
      );
      if (failure !== undefined && (await member.status()).leader === id) continue;
      this.movedAt = performance.now();
      return true;
    }
    if (failure !== undefined) throw failure;
    return false;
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
