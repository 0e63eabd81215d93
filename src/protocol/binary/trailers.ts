/**
 * Data after the last section of a response, which readers that don't know it skip.
 *
 *   of a ping         restore:u64 features:u64
 *   of a keep-alive   count:u16 fencingToken:u64*    the session's locks that were forced out; also from its stubs
 */
import { type ByteSource, type GrowingBytes, readU64, writeU64 } from '../bytes.ts';
import { endResponse, type OpResponse } from './response.ts';

/** A longer list is replaced by the entry 0, which stands for any lock. */
export const FORCED_MAX = 1_000;

/** The bit of `features` that says that a release may be marked as early. */
const EARLY_RELEASE = 1;

/** Extends the last response in `out`, which begins at `start`. */
export function addPingTrailer(
  out: GrowingBytes,
  start: number,
  restore: number,
  offersEarlyReleases: boolean,
): void {
  addU64(out, restore);
  addU64(out, offersEarlyReleases ? EARLY_RELEASE : 0);
  endResponse(out, start);
}

/** Extends the last response in `out`, which begins at `start`. */
export function addForced(out: GrowingBytes, start: number, fencingTokens: readonly number[]): void {
  const listed = fencingTokens.length > FORCED_MAX || fencingTokens.includes(0) ? [0] : fencingTokens;
  out.ensure(2);
  out.view.setUint16(out.length, listed.length, true);
  out.length += 2;
  for (const fencingToken of listed) addU64(out, fencingToken);
  endResponse(out, start);
}

/** Returns undefined if the response that was last read from `source` has no list. */
export function readForced({ view }: ByteSource, { trailerAt }: OpResponse): number[] | undefined {
  if (trailerAt === 0) return undefined;
  return Array.from({ length: view.getUint16(trailerAt, true) }, (_, i) =>
    readU64(view, trailerAt + 2 + 8 * i),
  );
}

function addU64(out: GrowingBytes, value: number): void {
  out.ensure(8);
  writeU64(out.view, out.length, value);
  out.length += 8;
}
