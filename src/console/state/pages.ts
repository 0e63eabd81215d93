/** A list that the service returns in pages, newest first: a lock's history, or a job's firings. */
import { useState } from 'preact/hooks';
import { type Live, useLive } from './live.ts';
import type { Page } from './sections.ts';

export interface Pages<T> extends Live<Page<T>> {
  /** Whether older pages were added. The list is then no longer updated, so that it stays in place and has no gaps. */
  readonly isPaused: boolean;
  /** Adds the next page. @throws Rejection */
  readonly loadOlder: () => Promise<void>;
  /** Drops the older pages, and updates the list again. */
  readonly showNewest: () => void;
}

const PAGE_SIZE = 50;

/** @param read receives the query string of a page */
export function usePages<T>(
  id: string,
  read: (query: string) => Promise<Page<T>>,
  everyMs: number,
): Pages<T> {
  const [paused, setPaused] = useState<{ readonly value: Page<T>; readonly at: number }>();
  const live = useLive(id, paused ? undefined : () => read(`?limit=${PAGE_SIZE}`), everyMs);
  const shown = { ...live, ...paused };
  const loadOlder = async (): Promise<void> => {
    const { items, nextCursor } = shown.value!;
    const older = await read(`?limit=${PAGE_SIZE}&cursor=${encodeURIComponent(nextCursor!)}`);
    setPaused({ value: { items: [...items, ...older.items], nextCursor: older.nextCursor }, at: shown.at });
  };
  const showNewest = (): void => {
    setPaused(undefined);
    live.reload();
  };
  return { ...shown, isPaused: paused !== undefined, loadOlder, showNewest };
}
