/**
 * Collects the sessions of one owner from all terms, as a filter for a listing (protocol/binary/session-filter.ts).
 * The filter only saves work. So if a term fails or a slot is moving, there is none.
 */
import type { Routing } from '../../../cluster/routing/routing.ts';
import { readListCover, readSessionFilter } from '../../../protocol/binary/page.ts';
import { queryOp } from '../../../protocol/binary/queries.ts';
import { SESSION_FILTER_BYTES } from '../../../protocol/binary/session-filter.ts';
import type { Asker } from '../../connections/ask.ts';
import { queryTerms } from './term-queries.ts';

export async function searchSessions(
  asker: Asker & { readonly routing: Routing },
  owner: Uint8Array,
  receivedAt: number,
  signal: AbortSignal,
): Promise<Uint8Array | undefined> {
  const { routing } = asker;
  const op = queryOp({ type: 'sessions', owner });
  op.receivedAt = receivedAt;
  const { body: pages } = await queryTerms(asker, op, routing.shares(), signal);
  if (pages === undefined) return undefined;
  const filter = new Uint8Array(SESSION_FILTER_BYTES);
  const covered = new Set<number>();
  for (const page of pages) {
    const coverAt = readSessionFilter(page, 0, page.length, filter);
    for (const slot of readListCover(page, coverAt, page.length)) covered.add(slot);
  }
  for (let slot = 0; slot < routing.slots; slot++)
    if (routing.hasSlot(slot) && !covered.has(slot)) return undefined;
  return filter;
}
