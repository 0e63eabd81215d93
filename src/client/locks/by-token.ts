/** Renews claims that the caller knows by their lock token, and adopts them. */
import { badRequest, type HoldfastError, LockLostError } from '../errors.ts';
import { NAME_CHARACTERS_MAX, TTL_MS_MAX, TTL_MS_MIN } from '../limits.ts';
import { integerOf, textOf, tokenOf, ttlOf } from '../options.ts';
import * as Op from '../protocol/ops.ts';
import type { OpResponse } from '../protocol/response.ts';
import type { Call } from '../transport/call.ts';
import { callOnce, type Query } from './single-call.ts';
import { HeldLock } from './held-lock.ts';
import type { Keeper } from './keeper.ts';
import { RenewingClaim } from './renewing-claim.ts';
import type { LockHandle } from './lock.ts';

/** `query.name` is the full name. */
export function renewByToken<T>(
  keeper: Keeper,
  query: Omit<Query, 'op'> & { readonly token: string },
  read: (response: OpResponse, call: Call) => T,
): Promise<T> {
  const { name, token, ttlMs } = query;
  if (ttlMs) {
    keeper.pendingTtls.add(token, ttlMs);
    for (const claim of keeper.byToken.get(token)) if (claim instanceof RenewingClaim) claim.expectTtl(ttlMs);
  }
  const ended = (call: Call, status?: number): void => keeper.pendingTtls.settle(call, status);
  return callOnce(keeper, { ...query, op: Op.renew, ended }, read, name);
}

export async function adopt(keeper: Keeper, handle: LockHandle, maxHoldMs: number): Promise<HeldLock> {
  // A string is probably the handle's JSON, which has the lock token, so the message does not show it.
  if (!handle?.lockToken) throw badRequest('adopt needs the object that detach returned, with its lockToken');
  const name = textOf('the name of a lock', handle.name, NAME_CHARACTERS_MAX);
  const token = tokenOf(handle.lockToken);
  const ttlMs = ttlOf(handle.ttlMs);
  const pendingMs = integerOf('pendingTtlMs', handle.pendingTtlMs ?? undefined, TTL_MS_MIN, TTL_MS_MAX);
  if (pendingMs) keeper.pendingTtls.add(token, pendingMs);
  const query = { name, token, maxHoldMs, giveUpAt: keeper.host.now() + keeper.timeoutMs };
  const claim = (response: OpResponse, call: Call): HeldLock =>
    new HeldLock(new RenewingClaim(keeper, call, response, maxHoldMs), response.fencingToken);
  // The TTL is sent only if it differs: should this call fail, the next adopter can't know of its copies.
  const lock = await renewByToken(keeper, query, (response, call) =>
    !ttlMs || ttlMs === response.ttlMs
      ? claim(response, call)
      : renewByToken(keeper, { ...query, ttlMs }, claim),
  ).catch((error: HoldfastError) => {
    throw error.code === 'not_held' ? new LockLostError(name, error.code) : error;
  });
  // This process may have been paused for longer than the TTL.
  lock.claim.throwIfOver();
  return lock;
}
