/** Describes holders and waiters as plain objects, for the responses that travel as JSON. */
import { heldFor } from '../../../lock/claim-ops.ts';
import { latin1 } from '../../../lock/latin1.ts';
import { holdersOf, oldestHolder } from '../../../lock/lock-view.ts';
import type { Slot } from '../../../lock/slot.ts';
import { sessionIdAt, sessionIdLength } from '../../../lock/table/stubs.ts';
import { waitedMs } from '../../../lock/wait-times.ts';
import { LIMITS } from '../../../platform/limits.ts';
import { KindFlag, MODE_NAMES, type Op } from '../../../platform/op.ts';
import type { Identified, Waiting } from '../../../protocol/binary/waits.ts';
import type { Held, Holder, Waiter } from '../../../protocol/claim-fields.ts';
import { decodeText } from '../../../protocol/field-checks.ts';

export function describeHeld(slot: Slot, claim: number, now: number): Held {
  return { heldMs: Math.floor(heldFor(slot, claim, now)), heldAtLeast: slot.isUntimed(claim) || undefined };
}

/** The oldest holders, for a response without a round trip: a grant stays invisible until it is committed. */
export function committedHolders(slot: Slot, row: number, countMax: number): number[] {
  const holders: number[] = [];
  for (const holder of holdersOf(slot, row)) {
    if (holders.length === countMax) break;
    if (slot.promisedUntil(holder) !== 0) holders.push(holder);
  }
  return holders;
}

export function holderOf(slot: Slot, row: number, now: number): Holder {
  return {
    ...labelsOf(slot, row),
    fencingToken: slot.fencingToken(row),
    expiresInMs: Math.max(0, Math.floor(slot.promisedUntil(row) - now)),
  };
}

export function describeWaiter(slot: Slot, row: number, now: number): Waiter {
  const client = slot.extras.attached.get(row);
  return {
    ...labelsOf(slot, row),
    waitedMs: client && waitedMs(slot, row, client, now),
    waitId: slot.fencingToken(row),
    waitedAtLeast: (client && slot.isUntimed(row)) || undefined,
    standby: client?.isStandby || undefined,
  };
}

function labelsOf(slot: Slot, row: number): Pick<Holder, 'owner' | 'mode' | 'permits'> {
  return {
    owner: decodeText(slot.bytes, slot.ownerAt(row), slot.ownerLength(row)),
    mode: MODE_NAMES[slot.mode(row)],
    permits: slot.permits(row) === 1 ? undefined : slot.permits(row),
  };
}

export function identify(slot: Slot, row: number): Identified {
  const { arena, bytes } = slot;
  const stub = slot.ownerLength(row) === 0 ? slot.stub(row) : 0;
  return {
    principal: latin1(bytes, slot.principalAt(row), slot.principalLength(row)) || undefined,
    session: stub === 0 ? undefined : latin1(bytes, sessionIdAt(arena, stub), sessionIdLength(arena, stub)),
  };
}

/** Describes how long the lock of `row` has been held, and who waits, for the get `op`. */
export function describeWaiting(slot: Slot, row: number, op: Op, now: number): Waiting {
  const isIdentified = op.has(KindFlag.identified);
  const oldest = oldestHolder(slot, row);
  const waiters = [...(slot.contendedLockOf(row)?.waiters.values().take(LIMITS.waitersShownMax) ?? [])];
  const claimOf = (holder: number): Held & Identified => ({
    ...describeHeld(slot, holder, now),
    ...identify(slot, holder),
  });
  return {
    ...(oldest !== 0 && describeHeld(slot, oldest, now)),
    waiters: waiters.map((waiter) => ({
      ...describeWaiter(slot, waiter, now),
      ...(isIdentified && identify(slot, waiter)),
    })),
    claims: isIdentified ? Array.from(holdersOf(slot, row), claimOf) : undefined,
  };
}
