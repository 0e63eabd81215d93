/** One address of an etcd shard, reached over the same kind of connection and login as in the server. */
import { LIMITS } from '../../platform/limits.ts';
import type { Address } from './grpc/addresses.ts';
import type { Access } from './grpc/credentials.ts';
import { decodeResponse, neverSent } from './grpc/failure.ts';
import { Login } from './channel/login.ts';
import { decodeMember, decodeStatus, encodeEmpty, type Member } from './grpc/messages.ts';
import { Method } from './grpc/methods.ts';
import { encodeProbe } from './grpc/rare-messages.ts';
import { Session } from './channel/session.ts';
import type { AddressFailure, ShardStatus } from '../store.ts';

export type MemberStatus = Member & ShardStatus;

export class EtcdMember {
  readonly access: Access;
  readonly address: Address;
  private readonly login: Login;
  private session: Session | undefined;
  /** Concurrent calls share one attempt to connect. */
  private opening: Promise<Session> | undefined;
  private isClosed = false;

  constructor(access: Access, address: Address, login: Login) {
    this.access = access;
    this.address = address;
    this.login = login;
  }

  /** @throws ShardError */
  async call(
    path: string,
    pieces: readonly Uint8Array[],
    timeoutMs: number = LIMITS.adminCallMs,
  ): Promise<Uint8Array> {
    if (!this.session?.usable) {
      this.opening ??= Session.open(this.access, this.address, LIMITS.adminCallMs / 2);
      this.session = await this.opening.finally(() => (this.opening = undefined));
    }
    const { session } = this;
    if (this.isClosed) {
      session.cut('closed');
      throw neverSent(`${this.access.shard}: closed`);
    }
    return this.login.withToken((token) => session.call(path, token, pieces, timeoutMs));
  }

  /** @throws ShardError */
  async status(): Promise<MemberStatus> {
    const response = await this.call(Method.status, [encodeEmpty()]);
    const decode = (bytes: Uint8Array): MemberStatus => ({ ...decodeMember(bytes), ...decodeStatus(bytes) });
    return decodeResponse(decode, response, this.address.label);
  }

  /** Resolves once the member has applied everything that its cluster has committed. @throws ShardError */
  async catchUp(): Promise<void> {
    await this.call(Method.range, encodeProbe({ serializable: false }));
  }

  /** Returns a token that etcd has just accepted, or '' if none is needed. @throws ShardError */
  async token(): Promise<string> {
    await this.call(Method.range, encodeProbe({ serializable: true }));
    return this.login.token();
  }

  close(): void {
    this.isClosed = true;
    this.session?.cut('closed');
  }

  /** Returns the member at another address of the same shard. */
  at(address: Address): EtcdMember {
    return new EtcdMember(this.access, address, this.login);
  }
}

/**
 * Resolves the endpoints of a shard. The connections stay open until `close`, or until the command exits.
 *
 * @param failures gets the names that can't be resolved
 */
export async function membersOf(access: Access, failures: AddressFailure[]): Promise<EtcdMember[]> {
  const login = new Login(access);
  const members: EtcdMember[] = [];
  for await (const address of access.addresses.ofAll(access.endpoints, LIMITS.adminCallMs / 2, failures))
    members.push(new EtcdMember(access, address, login));
  return members;
}
