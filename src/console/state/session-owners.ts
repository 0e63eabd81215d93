/** A claim in a session often has no owner of its own. The console then shows the owner of the session. */
import { useRef } from 'preact/hooks';
import { type Live, useLive } from './live.ts';
import type { Holder, LockList, LockState } from './responses.ts';
import { request } from './service.ts';

/** A session's owner never changes, so this mainly retries a failed request. */
const EVERY_MS = 30_000;

export function withSessionOwners(
  holders: readonly Holder[],
  sessionOwners: LockState['sessionOwners'],
): readonly Holder[] {
  return holders.map((one) => ({ ...one, owner: one.owner || (sessionOwners?.[one.fencingToken] ?? '') }));
}

/** Only listings have the owners of sessions, so the lock is listed whenever its holders without an owner change. */
export function useSessionOwners(
  name: string,
  holders: readonly Holder[],
): { holders: readonly Holder[]; listing: Live<LockList> } {
  const tokens = holders.filter(({ owner }) => owner === '').map(({ fencingToken }) => fencingToken);
  const read = (): Promise<LockList> =>
    request(`locks?${new URLSearchParams({ prefix: name, sessionOwners: 'true' })}`);
  const listing = useLive(tokens.join(), tokens.length > 0 ? read : undefined, EVERY_MS);
  // The holders that remain keep their owners until the next response.
  const known = useRef<LockState['sessionOwners']>(undefined);
  if (listing.value !== undefined)
    known.current = listing.value.locks.find((lock) => lock.name === name)?.sessionOwners;
  return { holders: withSessionOwners(holders, known.current), listing };
}
