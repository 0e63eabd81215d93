/** Reads jobs and their firings, and puts the jobs in order. */
import type { Firing, Job, JobList } from '../../protocol/responses.ts';
import { type Page, readSection } from './sections.ts';
import { readNamed, requestShared } from './service.ts';

export interface FoundJobs extends Page<Job> {
  /** The shards that are down, whose jobs are left out. */
  readonly missing: readonly string[];
}

const collator = new Intl.Collator('en', { numeric: true });

export function hasFailed({ outcome }: Firing): boolean {
  return outcome === 'failed' || outcome === 'lost';
}

/** Whether it has failed in the last 24 hours, or has not succeeded since a failure. */
export function hasFailures({ failing, failed }: Job): boolean {
  return failed !== undefined || failing;
}

/** Returns one section of the jobs: those with failures first, then running ones, each by name. */
export async function findJobs(prefix: string, cursor: string, maxAgeS: number): Promise<FoundJobs> {
  const missing = new Set<string>();
  const { items, nextCursor } = await readSection(cursor, async (parameters) => {
    const query = new URLSearchParams({ prefix, partial: 'true', ...parameters });
    const list = await requestShared<JobList>(`jobs?${query}`, maxAgeS);
    for (const shard of list.missing ?? []) missing.add(shard);
    return { items: list.jobs, nextCursor: list.nextCursor };
  });
  const rankOf = (job: Job): number => (hasFailures(job) ? 0 : job.last.outcome === 'running' ? 1 : 2);
  const sorted = items.toSorted((a, b) => rankOf(a) - rankOf(b) || collator.compare(a.name, b.name));
  return { items: sorted, nextCursor, missing: [...missing] };
}

/** A job's path after `/v1/`. */
export function jobPath(name: string): string {
  return `jobs/${encodeURIComponent(name)}`;
}

export async function readFirings(name: string, query: string): Promise<Page<Firing>> {
  type Response = { readonly firings: readonly Firing[]; readonly nextCursor?: string };
  const { firings, nextCursor } = await readNamed<Response>(jobPath(name) + query, name);
  return { items: firings, nextCursor };
}
