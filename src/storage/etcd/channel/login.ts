/**
 * The login token of a thread for one shard, shared by all calls.
 *
 *   none ─ token() ─► logging in ─ success ──► known ─ etcd rejects it ─► none
 *                          └─ failed ─► calls fail for 1 s ─► none
 *
 * etcd checks passwords slowly on purpose, and one at a time. So a login has its
 * own connection and timeout, and continues even if the calls that wait for it
 * time out.
 *
 * The token is empty while authentication is disabled in etcd. After it is
 * enabled, etcd rejects the empty token like an expired one.
 */
import { LIMITS } from '../../../platform/limits.ts';
import type { AddressFailure } from '../../store.ts';
import type { Address } from '../grpc/addresses.ts';
import type { Access } from '../grpc/credentials.ts';
import {
  addressesOf,
  EtcdError,
  isMemberFault,
  isStaleToken,
  loginFailed,
  noneReached,
  decodeResponse,
} from '../grpc/failure.ts';
import { decodeToken, encodeAuthenticate } from '../grpc/messages.ts';
import { Method } from '../grpc/methods.ts';
import { Session } from './session.ts';

/** Pause after a failed login: checking a password costs etcd up to a second of CPU time. */
const PAUSE_MS = 1_000;

export class Login {
  private readonly access: Access;
  private pending: Promise<string> | undefined;
  private currentToken: string | undefined;
  private session: Session | undefined;
  private closed = false;

  constructor(access: Access) {
    this.access = access;
  }

  /** The current token, or undefined if a login is needed. */
  get known(): string | undefined {
    return this.access.username === undefined ? '' : this.currentToken;
  }

  get isUnderWay(): boolean {
    return this.pending !== undefined && this.currentToken === undefined;
  }

  /** Returns the token, or '' if none is needed. Fails with a `rejected` ShardError. */
  token(): Promise<string> {
    if (this.access.username === undefined) return NO_TOKEN;
    this.pending ??= this.logIn(this.access.username).catch((error: unknown) => {
      setTimeout(() => (this.pending = undefined), PAUSE_MS).unref();
      throw loginFailed(this.access.shard, error);
    });
    return this.pending;
  }

  /** Runs `send` with the token, and once more with a new one if etcd rejects it. */
  async withToken<T>(send: (token: string) => Promise<T>): Promise<T> {
    const token = await this.token();
    try {
      return await send(token);
    } catch (error) {
      if (!this.discardIfStale(token, (error as Error).message)) throw error;
      return send(await this.token());
    }
  }

  /**
   * Returns true if `failure` says that etcd rejected `token`. The next call then logs in again, unless
   * another call has done so already.
   */
  discardIfStale(token: string, failure: string): boolean {
    if (!isStaleToken(failure)) return false;
    if (this.currentToken === token) this.currentToken = this.pending = undefined;
    return true;
  }

  close(): void {
    this.closed = true;
    this.session?.cut('closed');
  }

  private async logIn(username: string): Promise<string> {
    const password = this.access.password();
    try {
      this.currentToken = await this.tryMembers(username, password);
    } catch (error) {
      // The password file may have changed while etcd was checking the old password.
      const again = this.access.password();
      if (again === password) throw error;
      this.currentToken = await this.tryMembers(username, again);
    }
    return this.currentToken;
  }

  private async tryMembers(username: string, password: string): Promise<string> {
    const failures: AddressFailure[] = [];
    const { addresses, endpoints, limits } = this.access;
    for await (const address of addresses.ofAll(endpoints, limits.commitTimeoutMs, failures)) {
      if (this.closed) break;
      try {
        return await this.authenticate(address, username, password);
      } catch (error) {
        if (error instanceof EtcdError && error.message.includes('authentication is not enabled')) return '';
        if (!isMemberFault(error)) throw error;
        addresses.failed(address);
        failures.push(...addressesOf(error, address.label));
      }
    }
    throw noneReached(this.access.shard, failures);
  }

  private async authenticate(address: Address, username: string, password: string): Promise<string> {
    const session = await Session.open(this.access, address, this.access.limits.commitTimeoutMs);
    this.session = session;
    if (this.closed) session.cut('closed');
    try {
      const request = encodeAuthenticate(username, password);
      const response = await session.call(Method.authenticate, '', [request], LIMITS.loginTimeoutMs);
      return decodeResponse(decodeToken, response, address.label);
    } finally {
      session.cut('the login is over');
    }
  }
}

const NO_TOKEN = Promise.resolve('');
