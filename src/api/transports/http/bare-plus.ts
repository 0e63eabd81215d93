/**
 * Many languages escape a space as `+`, so a bare `+` in a name's path could mean either of two locks. Only the
 * lock token of an existing claim says which, so every other request is rejected.
 */
import { Kind } from '../../../platform/op.ts';
import { needsLockToken } from '../../../protocol/field-checks.ts';
import type { Exchange } from './exchange.ts';

const BARE_PLUS = {
  pointer: 'path/name',
  detail: 'a bare + is ambiguous: write a space as %20, and a plus sign as %2B',
};

export function hasBarePlus({ path }: Exchange): boolean {
  return path.includes('+');
}

/** Whether an op of this kind can name an existing claim by its lock token. */
export function mayNameClaim(kind: number): boolean {
  return needsLockToken(kind) || kind === Kind.verify;
}

export function rejectBarePlus(exchange: Exchange): void {
  exchange.malformed([BARE_PLUS]);
}
