/**
 * Turns what workers report about holders and waiters (protocol/binary/waits.ts) into what a caller may see: the owner
 * of a claim's session instead of its secret id, and the principal only for admins.
 */
import { LIMITS } from '../../../../platform/limits.ts';
import type { Identified, Waiting } from '../../../../protocol/binary/waits.ts';
import type { LockState } from '../../../../protocol/responses.ts';
import type { Clock } from '../../../../platform/clock.ts';
import type { Coordinators } from '../../../multi-step/coordinators.ts';
import type { Exchange } from '../exchange.ts';
import { SessionOwners, sessionOf } from '../../../multi-step/listing/session-owners.ts';

interface Context {
  readonly clock: Clock;
  readonly coordinators: Pick<Coordinators, 'sessions'>;
}

type Claim = Identified & { readonly owner: string };
type Shown<T> = Omit<T, 'session'> & { readonly ownerUnknown?: true | undefined };

/** Looks up the sessions of these claims, and returns the function that shows one. Never fails for a lookup. */
export async function identitiesOf(
  { clock, coordinators }: Context,
  { identity }: Exchange,
  claims: readonly Claim[],
): Promise<<T extends Claim>(claim: T) => Shown<T>> {
  const owners = new SessionOwners(coordinators.sessions, identity.caller.prefix, clock.now());
  await owners.loadFor(claims.map(sessionOf), clock, LIMITS.topWaitMs);
  const isAdmin = identity.can('audit');
  return (claim) => {
    const { session: _, ...shown } = claim;
    const owner = claim.owner || owners.find(sessionOf(claim));
    return {
      ...shown,
      owner: owner ?? '',
      ownerUnknown: owner === undefined || undefined,
      principal: isAdmin && claim.principal ? Buffer.from(claim.principal, 'latin1').toString() : undefined,
    };
  };
}

/** Responds to `GET /v1/locks/{name}?waiters=true`. `members` is the state as the lock's owner has sent it. */
export async function respondWithWaiters(
  context: Context,
  exchange: Exchange,
  members: string,
): Promise<void> {
  const { claims, ...state } = JSON.parse(`{${members}}`) as Omit<LockState, 'waiters'> & Waiting;
  const holders = state.holders.map((holder, i) => ({ ...holder, ...claims?.[i] }));
  const show = await identitiesOf(context, exchange, [...holders, ...state.waiters]);
  const shown: LockState = { ...state, holders: holders.map(show), waiters: state.waiters.map(show) };
  exchange.json(200, JSON.stringify(shown));
}
