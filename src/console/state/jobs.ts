/** Reads jobs and their firings, and puts the jobs in order. */
import type { Firing, Job } from '../../protocol/responses.ts';
import type { Page } from './sections.ts';
import { readNamed } from './service.ts';

const RANK_OF_OUTCOME = { failed: 0, lost: 0, running: 1, succeeded: 2 } as const;
const collator = new Intl.Collator('en', { numeric: true });

export function hasFailed({ outcome }: Firing): boolean {
  return outcome === 'failed' || outcome === 'lost';
}

/** Failed and lost jobs first, then running ones, each by name. */
export function failedFirst(jobs: readonly Job[]): Job[] {
  const rankOf = ({ last }: Job): number => RANK_OF_OUTCOME[last.outcome];
  return jobs.toSorted((a, b) => rankOf(a) - rankOf(b) || collator.compare(a.name, b.name));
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
