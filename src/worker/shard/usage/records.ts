/** The stored forms of quota usage, and sums over them. */
import { emptyReport, type Scope, SCOPES, type UsageReport } from '../../../lock/table/usage.ts';
import type { Counts } from '../../../lock/table/usage-table.ts';
import { LIMITS } from '../../../platform/limits.ts';

/** A UsageReport that can be written as JSON. */
export type UsageEntries = Readonly<Record<Scope, readonly (readonly [string, Counts])[]>>;

/** The usage of a process. */
export interface UsageRecord extends UsageEntries {
  /** The writer's monotonic clock, which orders its copies. */
  readonly at: number;
  /** The writer's region, or '' if it has none. */
  readonly region: string;
}

/** The sum of the usage records of a shard. */
export interface UsageSum {
  /** The sum includes the writes up to this revision. */
  readonly revision: number;
  /** Processes of one region use the same shards, so only sums by region can be merged across shards. */
  readonly regions: readonly (readonly [string, UsageEntries])[];
}

type AnyUsage = UsageEntries | UsageReport;

/** Keeps only the largest counts, so that a record stays small. Small counts are far from their quota. */
export function entriesOf({ principals, namespaces }: UsageReport): UsageEntries {
  return { principals: largest(principals), namespaces: largest(namespaces) };
}

export function sumOf(usages: Iterable<AnyUsage>): UsageReport {
  return combine(usages, (a, b) => a + b);
}

export function maxOf(usages: Iterable<AnyUsage>): UsageReport {
  return combine(usages, Math.max);
}

export function subtract(total: AnyUsage, part: AnyUsage): UsageReport {
  return combine([maxOf([total, part]), part], (a, b) => a - b);
}

export function sumsByRegion(records: readonly UsageRecord[]): Map<string, UsageReport> {
  const regions = new Set(records.map(({ region }) => region));
  const sumIn = (name: string): UsageReport => sumOf(records.filter(({ region }) => region === name));
  return new Map(Array.from(regions, (name) => [name, sumIn(name)]));
}

function combine(usages: Iterable<AnyUsage>, merge: (a: number, b: number) => number): UsageReport {
  const result = emptyReport();
  for (const usage of usages)
    for (const scope of SCOPES)
      for (const [name, counts] of usage[scope]) {
        const merged = result[scope].get(name)?.map((count, i) => merge(count, counts[i]));
        result[scope].set(name, (merged as Counts | undefined) ?? counts);
      }
  return result;
}

function largest(counts: ReadonlyMap<string, Counts>): [string, Counts][] {
  const all = [...counts];
  if (all.length <= LIMITS.usageEntriesMax) return all;
  const total = ([, counts]: [string, Counts]): number => counts.reduce((sum, count) => sum + count, 0);
  return all.sort((a, b) => total(b) - total(a)).slice(0, LIMITS.usageEntriesMax);
}
