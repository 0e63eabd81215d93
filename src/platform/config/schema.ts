/**
 * Schemas for what users write in several places. Their messages say what is allowed;
 * `configErrorOf` adds the setting and its value.
 */
import * as z from 'zod';
import { findWord } from './fixed-words.ts';

/** Accepts one of these words, in any letter case. */
export function oneOf<const Word extends string>(words: readonly Word[], allowed?: string): z.ZodType<Word> {
  return z.preprocess((value) => findWord(words, value) ?? value, z.enum(words, allowed));
}

/** An object with these settings and no others. */
export function strict<T extends z.ZodRawShape>(shape: T) {
  const settings = Object.keys(shape).join(', ');
  return z.strictObject(shape, {
    error: (issue) => (issue.code === 'unrecognized_keys' ? settings : `settings ${settings}`),
  });
}

/** Accepts a number from 0 to 1, also as a string. */
export function share(allowed: string): z.ZodType<number> {
  const number = (value: unknown): unknown =>
    typeof value === 'string' && /^\d(\.\d{1,15})?$/.test(value) ? Number(value) : value;
  return z.preprocess(number, z.number(allowed).min(0, allowed).max(1, allowed));
}

/**
 * Accepts a number or a string of digits, because flags are always strings and people quote numbers in YAML.
 */
export function integer(min: number, max: number, allowed = `an integer ${min}–${max}`): z.ZodType<number> {
  const digits = (value: unknown): unknown =>
    typeof value === 'string' && /^\d{1,15}$/.test(value) ? Number(value) : value;
  return z.preprocess(digits, z.int(allowed).min(min, allowed).max(max, allowed));
}

const DAY_OR_TIME = z.union([z.iso.date(), z.iso.datetime({ offset: true, local: true })]);

/**
 * Returns the time in UTC, in the format of audit events, or undefined. A time without a zone is in this machine's,
 * and a day alone begins at midnight UTC. `Date.parse` alone would accept "Room 2026" and February 30.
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

/** Like `readIsoTime`, for the inclusive end of a range: a day alone means its last millisecond in UTC. */
export function readRangeEnd(text: string): string | undefined {
  return readIsoTime(z.iso.date().safeParse(text).success ? `${text}T23:59:59.999Z` : text);
}
