/** Groups the locks of the last hour by the beginning of their names, for the heat map. */
import type { TopHistory } from '../../protocol/responses.ts';

type LockCounts = TopHistory['locks'][number];

export interface Group {
  /** The common prefix of the names, or the whole name for a single lock. */
  readonly prefix: string;
  readonly locks: readonly LockCounts[];
  readonly counts: readonly number[];
}

/** The busiest group first. */
export function groupsOf(locks: readonly LockCounts[]): Group[] {
  const byPrefix = new Map<string, LockCounts[]>();
  for (const lock of locks) {
    const prefix = prefixOf(lock.name);
    byPrefix.set(prefix, [...(byPrefix.get(prefix) ?? []), lock]);
  }
  const groups = [...byPrefix].map(([prefix, members]) => ({
    prefix: members.length === 1 ? members[0].name : prefix,
    locks: members,
    counts: members[0].counts.map((_, i) => members.reduce((sum, { counts }) => sum + counts[i], 0)),
  }));
  return groups.sort((a, b) => total(b.counts) - total(a.counts));
}

/** `order-17` and `order-18` begin with `order-`; `{order-7}/stock` with `{order-7}`. */
function prefixOf(name: string): string {
  return /^(?:\{[^}]+\}|[^-:/._\d]*[-:/._]?)/u.exec(name)?.[0] || name;
}

function total(counts: readonly number[]): number {
  return counts.reduce((sum, one) => sum + one, 0);
}

export const LEVELS = 5;

/** Returns a cell's darkness, 0–LEVELS. The square root keeps one busy lock from making all others pale. */
export function levelOf(count: number, max: number): number {
  return count === 0 ? 0 : Math.max(1, Math.round(LEVELS * Math.sqrt(count / max)));
}

/** Returns the range of counts that each level stands for. With a small `max`, some levels have none. */
export function legendOf(max: number): { level: number; from: number; to: number }[] {
  const firstOf = (level: number): number => {
    if (level <= 1) return level;
    // The formula inverts `levelOf`. The loop corrects its rounding errors.
    let first = Math.floor(max * ((level - 0.5) / LEVELS) ** 2);
    while (first <= max && levelOf(first, max) < level) first++;
    return first;
  };
  return Array.from({ length: LEVELS + 1 }, (_, level) => ({
    level,
    from: firstOf(level),
    to: Math.min(max, firstOf(level + 1) - 1),
  })).filter(({ from, to }) => from <= to);
}
