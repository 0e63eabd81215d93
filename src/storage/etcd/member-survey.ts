/** Asks the members of an etcd shard for their status, over connections that stay open between surveys. */
import type { ShardSettings } from '../../platform/config/shards.ts';
import type { MemberStates, MemberSurvey } from '../../platform/member-survey.ts';
import { causeOf } from '../outage.ts';
import { type AddressFailure, ShardError } from '../store.ts';
import { Login } from './channel/login.ts';
import type { Address } from './grpc/addresses.ts';
import { type Access, readAccess } from './grpc/credentials.ts';
import { addressesOf, decodeResponse, isDenied } from './grpc/failure.ts';
import { decodeMember, encodeEmpty } from './grpc/messages.ts';
import { Method } from './grpc/methods.ts';
import { decodeAlarms, decodeVoters } from './grpc/rare-messages.ts';
import { EtcdMember } from './member.ts';

interface Serving {
  readonly member: EtcdMember;
  /** Undefined if the member denies its status, which shows only that it runs. */
  readonly id: bigint | undefined;
  readonly alarms: readonly string[];
}

interface Failed extends AddressFailure {
  /** The endpoint, which may have other addresses. */
  readonly url: string;
}

/** Connects on first use. @throws ConfigError if a file of `tls` cannot be read */
export function openEtcdMemberSurvey(shard: ShardSettings): MemberSurvey {
  return new EtcdMemberSurvey(readAccess(shard));
}

class EtcdMemberSurvey implements MemberSurvey {
  private readonly access: Access;
  private readonly login: Login;
  /** By URL and IP address: exactly those of the last survey. */
  private members = new Map<string, EtcdMember>();
  private isClosed = false;

  constructor(access: Access) {
    this.access = access;
    this.login = new Login(access);
  }

  async ask(): Promise<MemberStates> {
    const { addresses, endpoints, limits } = this.access;
    const unresolved: AddressFailure[] = [];
    const found = await Array.fromAsync(addresses.ofAll(endpoints, limits.commitTimeoutMs, unresolved));
    const outcomes = await Promise.all(this.membersAt(this.isClosed ? [] : found).map(statusOf));
    const serving = outcomes.filter((one) => 'member' in one);
    const failed = [
      ...unresolved.map((one) => ({ ...one, url: one.address })),
      ...outcomes.filter((one) => 'url' in one),
    ];
    const down = serving.length === 0 || failed.length === 0 ? [] : await ofMissingMembers(failed, serving);
    return {
      down: new Map(down.map(({ address, reason, detail }) => [address, describe(reason, detail)])),
      alarms: [...new Set(serving.flatMap(({ alarms }) => alarms))],
    };
  }

  close(): void {
    this.isClosed = true;
    this.membersAt([]);
    this.login.close();
  }

  /** Closes the connections to all other addresses. */
  private membersAt(addresses: readonly Address[]): EtcdMember[] {
    const before = this.members;
    this.members = new Map(
      addresses.map((address) => {
        const key = `${address.url} ${address.ip}`;
        return [key, before.get(key) ?? new EtcdMember(this.access, address, this.login)];
      }),
    );
    for (const [key, member] of before) if (!this.members.has(key)) member.close();
    return [...this.members.values()];
  }
}

async function statusOf(member: EtcdMember): Promise<Serving | Failed> {
  const { url, label } = member.address;
  try {
    const response = await member.call(Method.status, [encodeEmpty()]);
    const { id, leader } = decodeResponse(decodeMember, response, label);
    if (leader === 0n) return { url, address: label, reason: 'no_quorum', detail: '' };
    return { member, id, alarms: decodeResponse(decodeAlarms, response, label) };
  } catch (error) {
    if (isDenied(error)) return { member, id: undefined, alarms: [] };
    return { ...addressesOf(error, label)[0], url, address: label };
  }
}

/**
 * Leaves out the addresses that stand for no missing member: the endpoint of one that was removed, or the IPv6
 * address of one that listens only on IPv4.
 */
async function ofMissingMembers(failed: readonly Failed[], serving: readonly Serving[]): Promise<Failed[]> {
  const missing = await countMissingVoters(serving);
  if (missing === 0) return [];
  const ofDeadEndpoints = failed
    .filter(({ url }) => !serving.some(({ member }) => member.address.url === url))
    .map((one) => ({ ...one, address: one.url }));
  // One host name may also stand for all members.
  return ofDeadEndpoints.length > 0 || missing === undefined ? ofDeadEndpoints : [...failed];
}

/** Returns undefined if etcd doesn't say. */
async function countMissingVoters(serving: readonly Serving[]): Promise<number | undefined> {
  if (serving.some(({ id }) => id === undefined)) return undefined;
  try {
    const list = await serving[0].member.call(Method.memberList, [encodeEmpty()]);
    return decodeResponse(decodeVoters, list).filter((voter) => !serving.some(({ id }) => id === voter))
      .length;
  } catch (error) {
    if (error instanceof ShardError) return undefined;
    throw error;
  }
}

function describe(reason: AddressFailure['reason'], detail: string): string {
  return causeOf(new ShardError('rejected', detail, { reason }));
}
