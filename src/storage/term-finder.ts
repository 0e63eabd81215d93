/**
 * Finds the terms that have keys of the form `<parent><term>/<number>`: journals, group checkpoints or the audit
 * trail.
 *
 * Terms with few keys, such as those without slots, share a request. A term with many gets one of its own, and
 * is remembered: the next search ends that request near the term's first key, so that etcd doesn't walk the
 * others (pager.ts).
 */
import { LIMITS } from '../platform/limits.ts';
import { keyAhead } from './pager.ts';
import { type KeyValue, prefixEnd, type ShardStore } from './store.ts';

export type FirstKey = Pick<KeyValue, 'key' | 'modRevision'>;

export interface FoundTerms {
  /** The first key of each term, by the prefix of its keys. */
  readonly terms: ReadonlyMap<string, FirstKey>;
  /** A term that is missing has no keys up to this revision. */
  readonly revision: number;
}

export class TermFinder {
  private readonly store: Pick<ShardStore, 'range'>;
  private readonly parent: string;
  /** By the prefix of a term that has filled a page: where the request for its first key ends. */
  private readonly stops = new Map<string, string>();

  constructor(store: Pick<ShardStore, 'range'>, parent: string) {
    this.store = store;
    this.parent = parent;
  }

  /** @throws ShardError */
  async find(): Promise<FoundTerms> {
    const terms = new Map<string, FirstKey>();
    let revision = Infinity;
    let from = this.parent;
    for (const to of [...[...this.stops.values()].sort(), prefixEnd(this.parent)]) {
      while (from < to) {
        const page = await this.store.range(from, to, { limit: LIMITS.termSearchKeys, keysOnly: true });
        revision = Math.min(revision, page.revision);
        for (const entry of page.entries) if (!terms.has(prefixOf(entry))) terms.set(prefixOf(entry), entry);
        const last = page.entries.at(-1);
        if (last === undefined) break;
        const prefix = prefixOf(last);
        from = prefixEnd(prefix);
        if (!page.more) break;
        this.remember(prefix, terms.get(prefix)!);
      }
      if (from < to) from = to;
    }
    for (const prefix of this.stops.keys()) if (!terms.has(prefix)) this.stops.delete(prefix);
    return { terms, revision };
  }

  private remember(prefix: string, { key }: FirstKey): void {
    this.stops.set(prefix, keyAhead(key, LIMITS.termSearchKeys) ?? prefixEnd(prefix));
  }
}

function prefixOf({ key }: FirstKey): string {
  return key.slice(0, key.lastIndexOf('/') + 1);
}
