/** The lock list's view, which is stored in the URL, and the sorting of locks. */
import type { LockState } from '../../protocol/responses.ts';
import { readPageNumber } from './sections.ts';

export const MODES = ['exclusive', 'shared', 'semaphore'] as const;

/** What the list shows of a lock. */
export type ListedLock = Pick<
  LockState,
  'name' | 'held' | 'mode' | 'holders' | 'queueLength' | 'heldMs' | 'heldAtLeast'
>;

const collator = new Intl.Collator('en', { numeric: true });

/** The value of each sortable column. Locks without a value come last in both directions. */
const SORT_VALUES = {
  name: ({ name }) => name,
  holder: ({ holders }) => holders[0]?.owner || undefined,
  held: ({ heldMs }) => heldMs,
  left: ({ holders }) => holders[0]?.expiresInMs,
  waiting: ({ queueLength }) => queueLength,
} satisfies Record<string, (lock: ListedLock) => string | number | undefined>;
export type SortKey = keyof typeof SORT_VALUES;

export interface ListView {
  /** The service applies these two filters. */
  readonly prefix: string;
  readonly owner: string;
  /** The page applies this filter, to the fetched section. '' is any mode. */
  readonly mode: string;
  /** The locks come from /v1/waits instead of a listing. */
  readonly hasWaiters: boolean;
  readonly sort: SortKey;
  readonly isDescending: boolean;
  /** Starts at 1. */
  readonly page: number;
  /** The service's cursor at which the section starts, or '' for the first section. */
  readonly cursor: string;
}

/** Invalid values, as in an edited URL, get their defaults. */
export function readView(query: URLSearchParams): ListView {
  const text = (name: string): string => query.get(name) ?? '';
  const sort = text('sort').replace(/^-/, '');
  const isSortKey = Object.hasOwn(SORT_VALUES, sort);
  return {
    prefix: text('prefix'),
    owner: text('owner'),
    mode: MODES.find((mode) => mode === text('mode')) ?? '',
    hasWaiters: text('waiters') === 'true',
    sort: isSortKey ? (sort as SortKey) : 'name',
    isDescending: isSortKey && text('sort').startsWith('-'),
    page: readPageNumber(query),
    cursor: text('cursor'),
  };
}

/** Returns the view's URL parameters. Defaults are ''. */
export function writeView(view: ListView): Record<string, string> {
  const { prefix, owner, mode, hasWaiters, isDescending, page, cursor } = view;
  const sort = `${isDescending ? '-' : ''}${view.sort}`;
  return {
    prefix,
    owner,
    mode,
    waiters: hasWaiters ? 'true' : '',
    sort: sort === 'name' ? '' : sort,
    page: page === 1 ? '' : String(page),
    cursor,
  };
}

export function isFiltered({ prefix, owner, mode, hasWaiters }: ListView): boolean {
  return prefix !== '' || owner !== '' || mode !== '' || hasWaiters;
}

/** Choosing the current column reverses the order. Otherwise the most urgent locks come first. */
export function sortedBy(view: ListView, sort: SortKey): ListView {
  const isDescending = sort === view.sort ? !view.isDescending : sort === 'held' || sort === 'waiting';
  return { ...view, sort, isDescending, page: 1 };
}

/** Applies the view's own filter and its order. */
export function arrange(locks: readonly ListedLock[], view: ListView): ListedLock[] {
  const valueOf = SORT_VALUES[view.sort];
  const compare = (a: ListedLock, b: ListedLock): number => {
    const [left, right] = [valueOf(a), valueOf(b)];
    if (left === undefined || right === undefined)
      return Number(left === undefined) - Number(right === undefined);
    const order =
      typeof left === 'number' ? left - (right as number) : collator.compare(left, right as string);
    return view.isDescending ? -order : order;
  };
  return locks
    .filter(({ mode }) => view.mode === '' || mode === view.mode)
    .sort((a, b) => compare(a, b) || collator.compare(a.name, b.name));
}
