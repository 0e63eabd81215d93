/** Renews, releases and adopts claims that the caller knows by their lock token. */
import { badRequest, type HoldfastError, LockLostError } from '../errors.ts';
import { NAME_CHARACTERS_MAX } from '../limits.ts';
import { textOf, tokenOf, ttlOf } from '../options.ts';
import * as Op from '../protocol/ops.ts';
import type { OpResponse } from '../protocol/response.ts';
import type { Call } from '../transport/call.ts';
import { Claim } from './claim.ts';
import { callOnce, type Query } from './single-call.ts';
import { HeldLock } from './held-lock.ts';
import type { Keeper } from './keeper.ts';
import { RenewingClaim } from './renewing-claim.ts';
import type { LockHandle } from './lock.ts';
import { makeToken } from './tokens.ts';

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

/** This client may hold the claim itself, and the end of its block is then no loss. `name` is as the caller gave it. */
export function releaseByToken(keeper: Keeper, name: string, token: string): Promise<void> {
  const held = keeper.byToken.get(token).filter((claim) => claim instanceof Claim);
  return callOnce(keeper, { op: Op.release, name, token }, (_, call) => {
    for (const claim of held) claim.isReleasedByToken ||= claim.name === call.name;
  });
}

/** Replaces the lock token, so that only one adopter of a handle wins, and no earlier holder can touch the lock. */
export async function adopt(
  keeper: Keeper,
  handle: LockHandle,
  maxHoldMs: number,
  owner: string | undefined,
  traceparent?: string,
): Promise<HeldLock> {
  // A string is probably the handle's JSON, which has the lock token, so the message does not show it.
  if (!handle?.lockToken) throw badRequest('adopt needs the object that detach returned, with its lockToken');
  const name = textOf('the name of a lock', handle.name, NAME_CHARACTERS_MAX);
  const query = {
    op: Op.adopt,
    name,
    token: makeToken(),
    oldToken: tokenOf(handle.lockToken),
    ttlMs: ttlOf(handle.ttlMs),
    maxHoldMs,
    owner,
    traceparent,
    ended: (call: Call, status = Infinity): void => {
      // The exchange may have happened, and then nobody else can release the lock.
      if (status >= 400 && call.sends > (status < 500 ? 1 : 0))
        keeper.connection.abandon(
          Op.release,
          name,
          call.token,
          keeper.host.now() + Math.max(keeper.timeoutMs, call.ttlMs),
        );
    },
  };
  const claim = (response: OpResponse, call: Call): HeldLock =>
    new HeldLock(new RenewingClaim(keeper, call, response, maxHoldMs), response.fencingToken);
  const lock = await callOnce(keeper, query, claim, name).catch((error: HoldfastError) => {
    throw error.code === 'not_held' ? new LockLostError(name, error.code) : error;
  });
  // This process may have been paused for longer than the TTL. The release then rejects with that loss.
  if (lock.claim.leftMs() === 0) await lock.release();
  return lock;
}
