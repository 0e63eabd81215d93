/** The service lists locks and jobs in the order of their slots, so the console fetches a section and sorts that. */

/** What one or more requests have returned of a list. */
export interface Page<T> {
  readonly items: readonly T[];
  readonly nextCursor: string | undefined;
}

const ROWS_PER_PAGE = 50;
/** How many matches are fetched, and sorted together. */
const SECTION_SIZE = 5_000;
/** The service's limit for one listing, and for one batch. */
const ITEMS_PER_REQUEST = 1_000;
/** The service scans only some of the slots per request, so a response can have few matches or none. */
const REQUESTS_MAX = 20;

/**
 * @param cursor where the section starts, or '' for the first
 * @param read receives the query parameters of one page
 */
export async function readSection<T>(
  cursor: string,
  read: (parameters: Readonly<Record<string, string>>) => Promise<Page<T>>,
): Promise<Page<T>> {
  const items: T[] = [];
  let nextCursor = cursor || undefined;
  for (let i = 0; i < REQUESTS_MAX && items.length < SECTION_SIZE; i++) {
    const limit = String(Math.min(ITEMS_PER_REQUEST, SECTION_SIZE - items.length));
    const page = await read({ limit, ...(nextCursor !== undefined && { cursor: nextCursor }) });
    items.push(...page.items);
    nextCursor = page.nextCursor;
    if (nextCursor === undefined) break;
  }
  return { items, nextCursor };
}

/** Starts at 1. An invalid number, as in an edited URL, is the first page. */
export function readPageNumber(query: URLSearchParams): number {
  const text = query.get('page') ?? '';
  return /^[1-9]\d{0,5}$/.test(text) ? Number(text) : 1;
}

/** Returns the rows to show: those of the last page if the list has become too short for `wanted`. */
export function pageOf<T>(
  all: readonly T[],
  wanted: number,
): { items: readonly T[]; page: number; pages: number } {
  const pages = Math.max(1, Math.ceil(all.length / ROWS_PER_PAGE));
  const page = Math.min(wanted, pages);
  return { items: all.slice((page - 1) * ROWS_PER_PAGE, page * ROWS_PER_PAGE), page, pages };
}
