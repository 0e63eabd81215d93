/**
 * How every command reads a time. One with a zone is exact, one without is in this machine's zone, and a day alone
 * begins at midnight UTC, like the days of the audit archive and the keys file. At the end of a range, a day is included.
 */
import { readIsoTime, readRangeEnd } from '../platform/config/schema.ts';
import { quoted } from './client/text.ts';
import { CommandError, Exit } from './exit.ts';

export const TIME_FORMS = 'a time such as 2026-12-18, 2026-12-18T03:12 (local) or 2026-12-18T03:12:00Z';

const SECONDS_SINCE_1970 = /^\d{9,10}(\.\d+)?$/;

/** Returns ms since 1970, or NaN. */
export function parseTime(text: string): number {
  if (SECONDS_SINCE_1970.test(text)) return Math.round(1_000 * Number(text));
  return Date.parse(readIsoTime(text) ?? '');
}

/** Whether `text` is a day of the calendar, such as 2026-12-18. */
export function isDay(text: string): boolean {
  return readIsoTime(text)?.slice(0, 10) === text;
}

/** Returns the time in UTC, in the format of audit events. @throws CommandError */
export function timeOf(text: string, flag: string): string {
  const ms = parseTime(text);
  if (!Number.isNaN(ms)) return new Date(ms).toISOString();
  throw new CommandError(Exit.usage, `${flag} is ${quoted(text)}; allowed: ${TIME_FORMS}`);
}

/** Like `timeOf`, for the inclusive end of a range. @throws CommandError */
export function rangeEndOf(text: string, flag: string): string {
  return readRangeEnd(text) ?? timeOf(text, flag);
}

/** `2026-12-18T08:12:00.000Z (2026-12-18 03:12:00 in America/New_York)` */
export function describeTime(time: string): string {
  const date = new Date(time);
  const offsetMs = date.getTimezoneOffset() * 60_000;
  if (offsetMs === 0) return date.toISOString();
  const local = new Date(date.getTime() - offsetMs).toISOString().slice(0, 19).replace('T', ' ');
  const zone = Intl.DateTimeFormat().resolvedOptions().timeZone ?? 'the local zone';
  return `${date.toISOString()} (${local} in ${zone})`;
}
