/**
 * The connection of a thread to one etcd cluster. It selects the member and the
 * login token, and retries where that is safe.
 *
 * There is one connection at a time, to a member that can serve. If it ends, or
 * the member turns out not to serve, the next call uses the next member. If no
 * member is usable, all waiting calls fail (`rejected`), and the next attempt
 * starts after a pause of 50–250 ms, which doubles each time.
 *
 * Proxies and servers limit the age of connections with GOAWAY. The channel then reconnects to the same
 * member, and leaves it only if that fails.
 *
 * If calls are late, the channel can move to a faster member (../slow-member.ts).
 *
 * If some members are near, the connection returns to them: while it uses another
 * one, it tries them every nearCheckMs. If it has left one during an election, it returns as soon as that
 * member has a leader, because the next member may be in the region that has failed.
 *
 * A host name with several addresses counts as several members (addresses.ts).
 *
 * The channel checks the state of a member before using it. It skips learners
 * and members of another cluster. It uses a member without a leader only if
 * there is no other, because a leader may be elected soon.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { LIMITS } from '../../../platform/limits.ts';
import type { AddressFailure, ShardError } from '../../store.ts';
import type { Endpoint } from '../../../platform/config/urls/address.ts';
import { nextBackoffMs } from '../../../platform/backoff.ts';
import type { Address } from '../grpc/addresses.ts';
import type { Access } from '../grpc/credentials.ts';
import {
  addressesOf,
  isDropped,
  isLeaderChange,
  isMemberFault,
  isStaleToken,
  neverSent,
  noneReached,
  decodeResponse,
} from '../grpc/failure.ts';
import { Login } from './login.ts';
import { readMemberState } from './member-check.ts';
import { grpcPieces } from '../grpc/messages.ts';
import { Method } from '../grpc/methods.ts';
import { encodeProbe } from '../grpc/rare-messages.ts';
import { Session } from './session.ts';
import { CheckPace, fasterMember } from './slow-member.ts';
import type { OpenTransport } from '../grpc/transport.ts';
import { within } from '../../../platform/clock.ts';

const BACKOFF_MS_MIN = 50;
/** Kept short, because after an outage all calls to the cluster wait for this pause. */
const BACKOFF_MS_MAX = 250;
/** How often a near member without a leader is asked whether it has one again. */
const ELECTION_POLL_MS = 50;
/** A call with less time left than this is not sent any more. */
const SEND_MS_MIN = 20;

/** An `idempotent` call does no harm if it takes effect twice. */
export type Kind = 'idempotent' | 'once';

/** The connection, the token and the timeout for one call. */
export interface CallTarget {
  readonly session: Session;
  readonly token: string;
  readonly timeoutMs: number;
}

export class Channel {
  readonly login: Login;
  /** When a call was last seen to be late. Set only after `avoidSlowMembers`. */
  lateAt = -Infinity;
  private comparisons: CheckPace | undefined;
  private readonly openTransport: OpenTransport | undefined;
  private readonly access: Access;
  private readonly timeoutMs: number;
  /**
   * Called when an address is unreachable or frozen, or the channel has chosen another member, so that other
   * connections switch too.
   */
  private readonly onAddressLost: ((address: Address | Endpoint) => void) | undefined;
  private session: Session | undefined;
  private opening: Promise<Session> | undefined;
  /** Resolves if the near member that was left gets a new leader, and is then in use again. */
  private election: Promise<Session | undefined> | undefined;
  private next = 0;
  private backoffMs = 0;
  private return: NodeJS.Timeout | undefined;
  private closed = false;
  /**
   * The failures of the last attempt to reach all members. Calls that time out
   * during the next attempt report them.
   */
  private failures: readonly AddressFailure[] = [];
  /** The id of the cluster that was reached first. */
  private cluster: string | undefined;

  /** `timeoutMs` limits each `call`, including the time to connect. */
  constructor(
    access: Access,
    timeoutMs: number,
    onAddressLost?: (address: Address | Endpoint) => void,
    openTransport?: OpenTransport,
  ) {
    this.login = new Login(access);
    this.openTransport = openTransport;
    this.access = access;
    this.timeoutMs = timeoutMs;
    this.onAddressLost = onAddressLost;
  }

  /** The number of the endpoint that is in use, or that will be tried next. */
  get member(): number {
    return this.next % this.access.endpoints.length;
  }

  /** For a channel whose calls should all be quick. */
  avoidSlowMembers(): void {
    this.comparisons = new CheckPace();
  }

  /**
   * Makes one unary call. The pieces of the request include the gRPC prefix;
   * they are read until the promise settles, and never after. Rejects with a
   * ShardError.
   */
  call(path: string, pieces: readonly Uint8Array[]): Promise<Uint8Array> {
    return this.run('once', this.timeoutMs, ({ session, token, timeoutMs }) =>
      session.call(path, token, pieces, timeoutMs),
    );
  }

  /** Makes a rare call, with the call timeout of the shard and a retry. Rejects with a ShardError. */
  async request<T>(
    kind: Kind,
    path: string,
    message: Uint8Array,
    decode: (response: Uint8Array) => T,
  ): Promise<T> {
    const pieces = grpcPieces(message);
    const response = await this.run(kind, this.access.limits.callTimeoutMs, ({ session, token, timeoutMs }) =>
      session.call(path, token, pieces, timeoutMs),
    );
    return decodeResponse(decode, response);
  }

  /**
   * Runs `send`, which rejects with a ShardError. Runs it a second time, on
   * another connection if possible, if etcd rejected the token, or if the member
   * failed and the call cannot have taken effect twice.
   */
  async run<T>(kind: Kind, timeoutMs: number, send: (target: CallTarget) => Promise<T>): Promise<T> {
    const deadline = performance.now() + timeoutMs;
    const firstMs = this.access.addresses.areSeveral
      ? Math.min(timeoutMs, this.access.limits.commitTimeoutMs)
      : timeoutMs;
    // Without an `await`, the request leaves at once, not after everything else that the caller does.
    const target = this.readyTarget(firstMs) ?? (await this.target(deadline, firstMs));
    try {
      return await send(target);
    } catch (error) {
      if (
        !this.handleFailure(target, error as ShardError, kind) ||
        deadline - performance.now() < SEND_MS_MIN
      )
        throw error;
    }
    const second = await this.target(deadline, timeoutMs);
    try {
      return await send(second);
    } catch (error) {
      const failure = error as ShardError;
      this.handleFailure(second, failure, kind);
      // This member also rejected a new token, so it may verify tokens with another key.
      if (isStaleToken(failure.message) && this.access.addresses.areSeveral) {
        second.session.retire(failure.message);
      }
      // A member that also turns away the second connection is being drained.
      if (second.session.isDismissed && !this.session?.usable) this.leave(second.session.address);
      throw failure;
    }
  }

  /**
   * Renews the token or leaves the member, depending on the failure. Returns
   * true if the call may be retried.
   */
  private handleFailure({ session, token }: CallTarget, failure: ShardError, kind: Kind): boolean {
    if (this.login.discardIfStale(token, failure.message)) return this.access.username !== undefined;
    if (isLeaderChange(failure)) return kind === 'idempotent';
    if (isDropped(failure)) {
      void this.leaveIfLeaderless(session);
      return false;
    }
    if (!isMemberFault(failure)) return false;
    if (this.access.addresses.areSeveral) session.retire(failure.message);
    return kind === 'idempotent' || failure.outcome === 'rejected';
  }

  /**
   * A member drops writes while it has no leader, and briefly while it transfers leadership. Only the
   * first case is a reason to leave it.
   */
  private async leaveIfLeaderless(session: Session): Promise<void> {
    await this.check(session).catch(() => (session.hasLeader = false));
    if (!session.hasLeader && this.access.addresses.areSeveral) session.retire('the member has no leader');
  }

  /** Returns undefined if the channel has to connect or log in first. */
  private readyTarget(timeoutMs: number): CallTarget | undefined {
    const session = this.session;
    const token = this.login.known;
    return session?.usable && token !== undefined ? { session, token, timeoutMs } : undefined;
  }

  private async target(deadline: number, atMostMs: number): Promise<CallTarget> {
    let session = this.session;
    if (session === undefined || !session.usable) session = await this.withDeadline(deadline, this.open());
    const token = this.login.known ?? (await this.withDeadline(deadline, this.login.token()));
    const timeoutMs = Math.min(atMostMs, deadline - performance.now());
    if (timeoutMs < SEND_MS_MIN) throw neverSent(`${this.access.shard}: no connection in time`);
    return { session, token, timeoutMs };
  }

  /** Connects, or waits for the attempt in progress. */
  private open(): Promise<Session> {
    if (this.closed) return Promise.reject(neverSent(`${this.access.shard}: closed`));
    const opening = (this.opening ??= this.connect().finally(() => (this.opening = undefined)));
    return this.election === undefined
      ? opening
      : Promise.race([opening, this.election.then((near) => near ?? opening)]);
  }

  private async connect(): Promise<Session> {
    if (this.backoffMs > 0)
      await new Promise((resolve) => setTimeout(resolve, this.backoffMs * (0.5 + Math.random() / 2)));
    const { endpoints, addresses } = this.access;
    const inTurn = [...endpoints.slice(this.member), ...endpoints.slice(0, this.member)];
    const failures: AddressFailure[] = [];
    let leaderless: Session | undefined;
    for await (const address of addresses.ofAll(inTurn, this.connectMs, failures)) {
      if (this.closed || this.session?.usable) break;
      try {
        const session = await this.openMember(address);
        if (session.hasLeader) {
          leaderless?.cut('another member has a leader');
          return this.useUnlessConnected(session);
        }
        leaderless?.cut('not needed');
        leaderless = session;
      } catch (error) {
        failures.push(...addressesOf(error, address.label));
        this.lost(address);
      }
    }
    this.failures = failures;
    if (leaderless?.usable) return this.useUnlessConnected(leaderless);
    if (this.session?.usable) return this.session;
    this.backoffMs = nextBackoffMs(this.backoffMs, BACKOFF_MS_MAX, BACKOFF_MS_MIN);
    throw noneReached(this.access.shard, failures);
  }

  /** Half of the time of a call, so that a second member can still be tried. */
  private get connectMs(): number {
    return this.timeoutMs / 2;
  }

  /** Opens a connection to a member and checks that it can serve. */
  private async openMember(address: Address): Promise<Session> {
    const session = await Session.open(
      this.access,
      address,
      this.connectMs,
      (ended) => this.ended(ended),
      this.openTransport,
    );
    try {
      await this.check(session);
      return session;
    } catch (error) {
      session.cut('this member does not serve');
      throw error;
    }
  }

  private async check(session: Session): Promise<void> {
    const address = session.address.label;
    const member = await this.login.withToken((token) => readMemberState(session, token, this.connectMs));
    if (member.isLearner) {
      throw neverSent('a learner, which serves no clients until it is promoted', {
        address,
        reason: 'learner',
      });
    }
    this.cluster ??= member.cluster;
    if (this.cluster !== member.cluster) {
      const detail = `a member of cluster ${member.cluster}; this process works with ${this.cluster}`;
      throw neverSent(detail, { address, reason: 'wrong_cluster' });
    }
    session.hasLeader = member.hasLeader;
  }

  /** The channel may have returned to a near member while it was looking for another. */
  private useUnlessConnected(session: Session): Session {
    if (!this.session?.usable) return this.use(session);
    session.cut('not needed');
    return this.session;
  }

  private use(session: Session): Session {
    this.backoffMs = 0;
    if (this.closed) {
      session.cut('closed');
      throw neverSent(`${this.access.shard}: closed`);
    }
    const before = this.session;
    this.session = session;
    this.next = this.indexOf(session.address);
    before?.retire('another member is used');
    session.onLate = () => this.callIsLate(session);
    for (const endpoint of this.access.endpoints)
      if (endpoint.url !== session.address.url) this.onAddressLost?.(endpoint);
    if (this.member >= this.access.near && this.access.near > 0) this.returnLater();
    return session;
  }

  private callIsLate(session: Session): void {
    const { comparisons } = this;
    if (comparisons === undefined || this.session !== session || !this.access.addresses.areSeveral) return;
    this.lateAt = performance.now();
    if (comparisons.isDue) void comparisons.run(() => this.leaveIfSlow(session));
  }

  private async leaveIfSlow(current: Session): Promise<void> {
    const { endpoints, addresses, limits } = this.access;
    const others: Address[] = [];
    for await (const address of addresses.ofAll(endpoints, this.connectMs))
      if (address.url !== current.address.url || address.ip !== current.address.ip) others.push(address);
    const probe = encodeProbe({ serializable: false });
    const faster = await fasterMember(
      current,
      others.map((address) => this.openMember(address)),
      (session) =>
        this.login.withToken((token) => session.call(Method.range, token, probe, limits.callTimeoutMs)),
    );
    if (faster === undefined || this.session !== current) return faster?.cut('not needed');
    this.use(faster);
    this.lost(current.address);
  }

  private returnLater(): void {
    this.return ??= setTimeout(() => void this.returnNear(), LIMITS.nearCheckMs).unref();
  }

  /** Goes back to a near member if one serves again. */
  private async returnNear(): Promise<void> {
    const { endpoints, addresses, near } = this.access;
    for await (const address of addresses.ofAll(endpoints.slice(0, near), this.connectMs)) {
      if (this.closed) return;
      const session = await this.openMember(address).catch(() => undefined);
      if (session?.hasLeader && !this.closed) {
        this.return = undefined;
        this.use(session);
        return;
      }
      session?.cut('not needed');
    }
    this.return = undefined;
    this.returnLater();
  }

  /** Uses a near member again if it has no leader now, and gets one within nearCheckMs. Never rejects. */
  private async returnAfterElection(address: Address): Promise<Session | undefined> {
    const session = await this.openMember(address).catch(() => undefined);
    if (session === undefined) return undefined;
    const endsAt = performance.now() + LIMITS.nearCheckMs;
    while (!session.hasLeader && session.usable && !this.closed && performance.now() < endsAt) {
      await sleep(ELECTION_POLL_MS, undefined, { ref: false });
      await this.check(session).catch(() => session.cut('this member does not serve'));
      if (session.hasLeader && !this.closed) return this.use(session);
    }
    session.cut('not needed');
    return undefined;
  }

  private ended(session: Session): void {
    if (this.session !== session) return;
    this.session = undefined;
    if (!session.isDismissed) this.leave(session.address);
  }

  private leave(address: Address): void {
    const { near, endpoints } = this.access;
    this.next = this.indexOf(address) + 1;
    this.lost(address);
    if (this.next <= near && near < endpoints.length && !this.closed)
      this.election ??= this.returnAfterElection(address).finally(() => (this.election = undefined));
  }

  private indexOf(address: Address): number {
    return this.access.endpoints.findIndex(({ url }) => url === address.url);
  }

  private lost(address: Address): void {
    this.access.addresses.failed(address);
    this.onAddressLost?.(address);
  }

  private withDeadline<T>(deadline: number, promise: Promise<T>): Promise<T> {
    return within(Math.max(0, deadline - performance.now()), promise, () => {
      const summary = this.login.isUnderWay ? 'the login is still in progress' : 'no connection in time';
      throw noneReached(this.access.shard, this.failures, summary);
    });
  }

  /** Closes the channel. Open calls fail with the outcome `unknown`. */
  close(): void {
    this.closed = true;
    clearTimeout(this.return);
    this.login.close();
    this.session?.cut('closed');
    this.session = undefined;
  }
}
