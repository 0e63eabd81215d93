/**
 * Formats text and durations for a terminal. Names and owners come from users, and may contain escape
 * sequences that move the cursor or reverse the reading direction.
 */
import { DURATION_UNITS } from '../../platform/duration.ts';
import type { Held, Waiter } from '../../protocol/claim-fields.ts';
import type { LockHolder } from '../../protocol/responses.ts';

/** Control characters, line separators, marks that change the direction of what follows, and the byte-order mark. */
const UNPRINTABLE = /[\p{Cc}\p{Cs}\u061c\u200e\u200f\u2028-\u202e\u2066-\u2069\ufeff]/gu;

/** Returns one line in which these characters are escaped, such as `\u001b`. */
export function printable(text: string): string {
  return text.replaceAll(UNPRINTABLE, (character) => {
    return `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`;
  });
}

/**
 * Returns the lines of a table. The cells must already be printable.
 *
 * @param numbers the columns that are aligned to the right
 */
export function aligned(rows: readonly (readonly string[])[], numbers: readonly number[] = []): string[] {
  const widths = rows[0].map((_, i) => Math.max(...rows.map((row) => row[i].length)));
  return rows.map((row) =>
    row
      .map((cell, i) => (numbers.includes(i) ? cell.padStart(widths[i]) : cell.padEnd(widths[i])))
      .join('  ')
      .trimEnd(),
  );
}

/** Quotes and escapes user text for a message. */
export function quoted(text: string): string {
  return printable(JSON.stringify(text));
}

/** The two largest units that are not zero: `1h30m`, `12s`, `0.4s`. */
export function showDuration(ms: number): string {
  if (ms < 1_000) return `${(Math.max(0, ms) / 1_000).toFixed(1)}s`;
  let left = Math.round(ms / 1_000) * 1_000;
  const parts: string[] = [];
  for (const [unit, unitMs] of DURATION_UNITS) {
    const count = Math.floor(left / unitMs);
    left -= count * unitMs;
    if (count > 0) parts.push(`${count}${unit}`);
  }
  return parts.slice(0, 2).join('');
}

export function showOwner({ owner, ownerUnknown }: Pick<Waiter, 'owner' | 'ownerUnknown'>): string {
  return ownerUnknown ? '(unknown)' : owner;
}

export function showWaited({ waitedMs, waitedAtLeast }: Waiter): string {
  return showHeld({ heldMs: waitedMs, heldAtLeast: waitedAtLeast }) || 'reconnecting';
}

const LACKING: Readonly<Record<string, string>> = {
  slots: 'some slots are changing owners, or have not been searched yet',
  claims: 'not all claims could be searched for deadlocks',
  waiters: 'some waiters are reconnecting',
  sessions: 'the owners of some sessions could not be read',
};

/** Explains the field `missing` of a report. */
export function showMissing(missing: readonly string[]): string {
  const reasons = missing.map((one) =>
    one.startsWith('shard:')
      ? `${one.replace(':', ' ')} is down`
      : (LACKING[one] ?? `process ${one} did not respond`),
  );
  return `incomplete: ${printable(reasons.join('; '))}`;
}

export function showHeld({ heldMs, heldAtLeast }: Pick<LockHolder, keyof Held>): string {
  return heldMs === undefined ? '' : `${heldAtLeast ? 'at least ' : ''}${showDuration(heldMs)}`;
}
