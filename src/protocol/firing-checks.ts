/** Validates the firing that an op names. Each check returns '' or an error message, like field-checks.ts. */
import { LIMITS } from '../platform/limits.ts';
import { Mode, type Op } from '../platform/op.ts';
import { checkTtl, isPlainText } from './field-checks.ts';

export const FIRING_KEY = `the key of a firing must have 1–${LIMITS.firingKeyBytesMax} bytes of UTF-8 without control characters`;
const KEEP = `keepMs must be an integer from ${LIMITS.ttlMsMin} to ${LIMITS.ttlMsMax}`;

export function checkFiringKey(bytes: Uint8Array, at: number, length: number): string {
  return length > 0 && length <= LIMITS.firingKeyBytesMax && isPlainText(bytes, at, length) ? '' : FIRING_KEY;
}

/** Checks the options that a firing excludes. */
export function findFiringConflict(op: Op): string {
  if (op.mode !== Mode.exclusive) return 'a firing needs the mode exclusive';
  return op.sessionLength + op.batchLength === 0 ? '' : 'the claim of a firing cannot be bound to a session';
}

/** All checks, for an op that was read from bytes. */
export function checkFiring(op: Op): string {
  if (op.keepMs !== 0 && checkTtl(op.keepMs) !== '') return KEEP;
  return checkFiringKey(op.bytes, op.firingAt, op.firingLength) || findFiringConflict(op);
}
