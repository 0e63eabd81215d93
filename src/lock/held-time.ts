/**
 * Grant times are stored in 32 bits, in rows and in the audit trail, so they wrap around after 497 days. The
 * monotonic clock counts from the machine's boot, so even a new process can meet that.
 */

/** Grant times are used only for reporting, so they may be this coarse. */
export const GRANTED_UNIT_MS = 10;
const PERIOD_MS = 2 ** 32 * GRANTED_UNIT_MS;
/** A grant time up to this far ahead of the caller's clock reading means "just now", not "a period ago". */
const AHEAD_MS_MAX = 24 * 3_600_000;

/** Returns the ms since a stored grant time, or 0 if that is 0, which means that the grant is not committed. */
export function heldSince(grantedAt: number, now: number): number {
  if (grantedAt === 0) return 0;
  const ms = now - grantedAt;
  return Math.max(0, ms - PERIOD_MS * Math.floor((ms + AHEAD_MS_MAX) / PERIOD_MS));
}
