/** Serves `GET /v1/locks` from the in-memory service. */
import { LIST_LIMIT, LIST_LIMIT_MAX, NAME_CHARACTERS_MAX, OWNER_CHARACTERS_MAX } from '../limits.ts';
import type { HttpResponse } from '../transport/web-socket.ts';
import type { MemoryService } from './memory-service.ts';
import { isLine } from './validation.ts';

/** Begins every cursor, so that a made-up one is rejected. */
const CURSOR = 'fake-after:';

/** The locks are sorted by name, and a cursor has the last name of the previous page. */
export function listLocks(service: MemoryService, query: URLSearchParams): HttpResponse {
  const limit = Number(query.get('limit') ?? LIST_LIMIT);
  const detail = problemOf(query, limit);
  if (detail) {
    const problem = { type: 'urn:holdfast:error:bad_request', code: 'bad_request', detail };
    return { status: 400, text: JSON.stringify(problem) };
  }
  const owner = query.get('owner') ?? '';
  const after = query.get('cursor')?.slice(CURSOR.length) ?? '';
  const prefix = query.get('prefix') ?? '';
  const found = service.heldLocks({ after, prefix, owner, count: limit + 1 });
  const locks = found.slice(0, limit).map((lock) => ({ ...lock.state(), source: 'shard', ageMs: 0 }));
  const nextCursor = found.length > limit ? CURSOR + locks[limit - 1].name : undefined;
  return { status: 200, text: JSON.stringify({ locks, nextCursor }) };
}

function problemOf(query: URLSearchParams, limit: number): string | undefined {
  if (!Number.isInteger(limit) || limit < 1 || limit > LIST_LIMIT_MAX) {
    return `limit must be an integer from 1 to ${LIST_LIMIT_MAX}.`;
  }
  for (const [field, bytesMax] of Object.entries({
    prefix: NAME_CHARACTERS_MAX,
    owner: OWNER_CHARACTERS_MAX,
  })) {
    const text = query.get(field);
    if (text && !isLine(text, bytesMax))
      return `${field} has at most ${bytesMax} bytes without control characters.`;
  }
  if (query.get('cursor')?.startsWith(CURSOR) === false)
    return 'cursor must be the nextCursor of an earlier page.';
  return undefined;
}
