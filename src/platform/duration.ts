/** Durations as people write them in flags and settings. */

export const DURATION_UNITS: readonly (readonly [unit: string, ms: number])[] = [
  ['d', 86_400_000],
  ['h', 3_600_000],
  ['m', 60_000],
  ['s', 1_000],
  ['ms', 1],
];

/**
 * `30s`, `1m30s`, `500ms`, `1.5h`; a bare number is seconds, as with sleep(1).
 * Returns milliseconds, or undefined if `text` is not a duration.
 */
export function parseDuration(text: string): number | undefined {
  if (/^\d{1,9}(\.\d{1,3})?$/.test(text)) return Math.round(Number(text) * 1_000);
  const parts = text.match(/\d{1,9}(\.\d{1,3})?(ms|[smhd])/g);
  if (parts === null || parts.join('') !== text) return undefined;
  return parts.reduce((sum, part) => {
    const unit = part.replace(/^[\d.]+/, '');
    return sum + Math.round(parseFloat(part) * DURATION_UNITS.find(([name]) => name === unit)![1]);
  }, 0);
}
