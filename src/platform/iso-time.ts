/** Reads the times that users write. `Date.parse` alone would take "Room 2026" for one, and February 30 for a day in March. */
import * as z from 'zod';

const DAY_OR_TIME = z.union([z.iso.date(), z.iso.datetime({ offset: true, local: true })]);

/**
 * Returns the time in UTC, in the format of audit events, or undefined. A time without a zone is in this machine's,
 * and a day alone begins at midnight UTC.
 */
export function readIsoTime(text: string): string | undefined {
  // The schema lacks what date(1), databases and RFC 3339 also write: a space, no seconds, a leap second, +0100, +01.
  const usual = text
    .toUpperCase()
    .replace(
      /[ T](\d\d:\d\d)(:\d\d)?/,
      (_, minute, second = ':00') => `T${minute}${second.replace('60', '59')}`,
    )
    .replace(/(?<=T[\d:.]+) ?([+-]\d\d)(?::?(\d\d))?$/, (_, hours, minutes = '00') => `${hours}:${minutes}`);
  if (!DAY_OR_TIME.safeParse(usual).success) return undefined;
  const time = new Date(usual).toISOString();
  // Times are compared as strings, which needs years of four digits.
  return /^\d/.test(time) ? time : undefined;
}
