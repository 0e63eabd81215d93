/**
 * Finds and moves the leader of an etcd cluster whose members are in several regions. etcd may elect any
 * member, and has no priorities. Only the leader can transfer its role, so that call goes to the leader's
 * own address.
 */
import { LIMITS } from '../../platform/limits.ts';
import type { AddressFailure, StoreLeader } from '../store.ts';
import type { Address } from './grpc/addresses.ts';
import type { Access } from './grpc/credentials.ts';
import { addressesOf, decodeResponse, neverSent, noneReached } from './grpc/failure.ts';
import type { Login } from './channel/login.ts';
import { decodeMember, encodeEmpty, grpcPieces, type Member } from './grpc/messages.ts';
import { Method } from './grpc/methods.ts';
import { encodeMoveLeader } from './grpc/rare-messages.ts';
import { EtcdMember } from './member.ts';
import { Session } from './channel/session.ts';
import { staysPrompt } from './channel/slow-member.ts';

interface MemberAt extends Member {
  readonly address: Address;
}

interface Survey {
  readonly leader: MemberAt;
  /** The members that responded, and why the others did not. */
  readonly members: readonly MemberAt[];
  readonly failures: readonly AddressFailure[];
}

export class EtcdLeader implements StoreLeader {
  private readonly access: Access;
  private readonly login: Login;
  private readonly urlsByRegion: Readonly<Record<string, readonly string[]>>;

  /** @param regions the addresses of the members, by region */
  constructor(access: Access, login: Login, regions: Readonly<Record<string, readonly string[]>>) {
    this.access = access;
    this.login = login;
    this.urlsByRegion = regions;
  }

  async regions(): Promise<readonly string[]> {
    const { url } = (await this.survey()).leader.address;
    return Object.keys(this.urlsByRegion).filter((region) => this.urlsByRegion[region].includes(url));
  }

  async moveTo(region: string): Promise<void> {
    const { leader, members, failures } = await this.survey();
    const there = members.filter(({ address }) => this.urlsByRegion[region].includes(address.url));
    if (there.length === 0)
      throw noneReached(this.access.shard, failures, `no member in ${region} can be reached`);
    if (there.some(({ id }) => id === leader.id)) return;
    const areSteady = await Promise.all(there.map(({ address }) => this.isSteady(address)));
    const target = there.find((_, i) => areSteady[i]);
    if (target === undefined)
      throw neverSent(`${this.access.shard}: no member in ${region} responds steadily`);
    await this.call(leader.address, Method.moveLeader, grpcPieces(encodeMoveLeader(target.id)));
  }

  /** A leader that stalls is worse than a distant one. This process may be far away, so distance is excused. */
  private async isSteady(address: Address): Promise<boolean> {
    const member = new EtcdMember(this.access, address, this.login);
    try {
      await member.catchUp();
      let roundTripMs = Infinity;
      for (let i = 0; i < LIMITS.leaderProbeWindows; i++) {
        const sentAt = performance.now();
        await member.status();
        roundTripMs = Math.min(roundTripMs, performance.now() - sentAt);
        if (!(await staysPrompt(() => member.status(), roundTripMs + LIMITS.memberLateMs))) return false;
      }
      return true;
    } catch {
      return false;
    } finally {
      member.close();
    }
  }

  /** @throws ShardError with the causes if the leader is not among the members that respond */
  private async survey(): Promise<Survey> {
    const { shard, endpoints, addresses, limits } = this.access;
    const failures: AddressFailure[] = [];
    const members: MemberAt[] = [];
    const readStatus = async (address: Address): Promise<void> => {
      try {
        const status = await this.call(address, Method.status, [encodeEmpty()]);
        members.push({ ...decodeResponse(decodeMember, status, address.label), address });
      } catch (error) {
        failures.push(...addressesOf(error, address.label));
      }
    };
    const calls: Promise<void>[] = [];
    for await (const address of addresses.ofAll(endpoints, limits.commitTimeoutMs, failures))
      calls.push(readStatus(address));
    await Promise.all(calls);
    if (members.length === 0) throw noneReached(shard, failures, 'no member reports its status');
    const leader = members.find(({ id, leader: known }) => id === known);
    if (leader === undefined) throw noneReached(shard, failures, "the leader can't be reached");
    return { leader, members, failures };
  }

  private async call(address: Address, path: string, pieces: readonly Uint8Array[]): Promise<Uint8Array> {
    const timeoutMs = this.access.limits.commitTimeoutMs;
    const session = await Session.open(this.access, address, timeoutMs);
    try {
      return await this.login.withToken((token) => session.call(path, token, pieces, timeoutMs));
    } finally {
      session.cut('the call is over');
    }
  }
}
