/** Formats numbers and times for display. */
import type { Waiter } from '../protocol/claim-fields.ts';

const SECOND = 1_000;
const MINUTE = 60 * SECOND;
const HOUR = 60 * MINUTE;
const DAY = 24 * HOUR;

/** `2 min 5 s`: the two largest units. */
export function duration(ms: number): string {
  if (ms < MINUTE) return `${Math.floor(ms / SECOND)} s`;
  if (ms < HOUR) return pair(ms, MINUTE, 'min', SECOND, 's');
  if (ms < DAY) return pair(ms, HOUR, 'h', MINUTE, 'min');
  return pair(ms, DAY, 'd', HOUR, 'h');
}

/** The length of a hold or a wait, of which the service may know only a lower bound. */
export function lasted(ms: number, isLowerBound: boolean | undefined): string {
  return `${isLowerBound ? 'at least ' : ''}${duration(ms)}`;
}

export function waited({ waitedMs, waitedAtLeast }: Waiter): string {
  return waitedMs === undefined ? 'reconnecting' : lasted(waitedMs, waitedAtLeast);
}

function pair(ms: number, large: number, largeName: string, small: number, smallName: string): string {
  const rest = Math.floor((ms % large) / small);
  return `${Math.floor(ms / large)} ${largeName}${rest === 0 ? '' : ` ${rest} ${smallName}`}`;
}

/** A latency: `0.8 ms`, `12 ms`, `1.2 s`. */
export function latency(ms: number): string {
  if (ms === 0) return '0 ms';
  if (ms >= SECOND) return `${(ms / SECOND).toFixed(1)} s`;
  return `${ms < 10 ? ms.toFixed(1) : Math.round(ms)} ms`;
}

const numbers = new Intl.NumberFormat('en');

export function count(value: number): string {
  return numbers.format(Math.round(value));
}

/** Events per second: `0.2`, `1,200`. A rare event never shows as 0. */
export function rate(value: number): string {
  if (value > 0 && value < 0.1) return '<0.1';
  return value < 10 ? String(Math.round(value * 10) / 10) : count(value);
}

/** `1.5%`, `42%`. */
export function percent(share: number): string {
  return `${rate(share * 100)}%`;
}

/** `512 KiB`, `1.5 GiB`. */
export function bytes(value: number): string {
  const units = ['B', 'KiB', 'MiB', 'GiB', 'TiB'];
  const power = Math.min(units.length - 1, Math.floor(Math.log2(Math.max(1, value)) / 10));
  return `${rate(value / 1_024 ** power)} ${units[power]}`;
}

/** `1 lock`, `2 locks`. */
export function counted(value: number, one: string, many = `${one}s`): string {
  return `${count(value)} ${value === 1 ? one : many}`;
}

/** The local time of day, with the date if it is not today. */
export function moment(time: string | number): string {
  const date = new Date(time);
  const clock = date.toLocaleTimeString('en-GB');
  return date.toDateString() === new Date().toDateString()
    ? clock
    : `${date.toLocaleDateString('en-CA')} ${clock}`;
}
