/**
 * Reads a range of keys in pages, at a cost that is linear in its length.
 *
 * etcd walks the whole range of a request to count its keys, whatever the limit, and commits wait meanwhile
 * (etcd-io/etcd#11057). Requesting "the rest" for every page would be quadratic. All long ranges are numbered,
 * by slot or by seq, so a request can end where its page is expected to:
 *
 *   the whole rest ──it has more than a page──► a window of `limit` numbers ─┐
 *         ▲                                                ▲                 │
 *         │                                                └─it is filled────┤
 *         └──────────────────────────────it ends in a gap, or at the last key┘
 *
 * Each request begins just after the last key that was returned, and only a request for the whole rest can
 * report the end. So a wrong guess costs time, but never skips a key, even while keys are being appended.
 */

interface KeyPage {
  readonly entries: readonly { readonly key: string }[];
  readonly more: boolean;
}

export type ReadRange<Page> = (from: string, to: string, limit: number) => Promise<Page>;

/** A slot has 5 digits in a key, and a seq 12. */
const NUMBERED = /^(.*?\/)(\d{5}|\d{12})(?![\w-])/;
/** A window counts as filled if it has a key in this last part. */
const WINDOW_TAIL = 1 / 8;

export class Pager<Page extends KeyPage> {
  private readonly read: ReadRange<Page>;
  private from: string;
  private readonly to: string;
  private expectsMore: boolean;

  /** @param expectsMore begins with a window: for a caller that knows the first key, and may stop early */
  constructor(read: ReadRange<Page>, from: string, to: string, { expectsMore = false } = {}) {
    this.read = read;
    this.from = from;
    this.to = to;
    this.expectsMore = expectsMore;
  }

  /**
   * Returns the next page. Only the last one can be empty. After it, further calls return the keys that were
   * appended since. Calls must not overlap, and one that failed can be retried.
   */
  async next(limit: number): Promise<Page> {
    const window = this.expectsMore ? await this.readWindow(limit) : undefined;
    const page = window ?? (await this.read(this.from, this.to, limit));
    if (window === undefined) this.expectsMore = page.more;
    const last = page.entries.at(-1);
    if (last !== undefined) this.from = `${last.key}\0`;
    return page;
  }

  private async readWindow(limit: number): Promise<Page | undefined> {
    const end = keyAhead(this.from, limit + 1);
    if (end === undefined || end >= this.to) return undefined;
    const page = await this.read(this.from, end, limit);
    const last = page.entries.at(-1);
    if (last === undefined) return undefined;
    this.expectsMore = page.more || (keyAhead(last.key, Math.ceil(limit * WINDOW_TAIL)) ?? end) >= end;
    return { ...page, more: true };
  }
}

/** Returns where the keys begin whose slot or seq is higher by `count`, or undefined if there can be none. */
export function keyAhead(key: string, count: number): string | undefined {
  const match = NUMBERED.exec(key);
  if (match === null) return undefined;
  const [, prefix, digits] = match;
  const ahead = String(Number(digits) + count).padStart(digits.length, '0');
  return ahead.length === digits.length ? prefix + ahead : undefined;
}
