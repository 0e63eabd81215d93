/** Serves `GET /v1/locks` from the in-memory service. */
import { LIST_LIMIT, LIST_LIMIT_MAX } from '../limits.ts';
import type { HttpResponse } from '../transport/http.ts';
import type { MemoryService } from './memory-service.ts';

/** The locks are sorted by name, and a cursor is the last name of the previous page. */
export function listLocks(service: MemoryService, query: URLSearchParams): HttpResponse {
  const limit = Number(query.get('limit') ?? LIST_LIMIT);
  if (!Number.isInteger(limit) || limit < 1 || limit > LIST_LIMIT_MAX) {
    const detail = `limit must be an integer from 1 to ${LIST_LIMIT_MAX}.`;
    const problem = { type: 'urn:holdfast:error:bad_request', code: 'bad_request', detail };
    return { status: 400, text: JSON.stringify(problem) };
  }
  const owner = query.get('owner');
  const found = service
    .heldLocks()
    .filter(({ name }) => name.startsWith(query.get('prefix') ?? '') && name > (query.get('cursor') ?? ''))
    .filter(({ holders }) => !owner || holders.some(({ terms }) => terms.owner === owner))
    .sort((a, b) => (a.name < b.name ? -1 : 1));
  const locks = found.slice(0, limit).map((lock) => lock.state());
  const nextCursor = found.length > limit ? locks[limit - 1].name : undefined;
  return { status: 200, text: JSON.stringify({ locks, nextCursor }) };
}
