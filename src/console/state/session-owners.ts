/** A claim in a session often has no owner of its own. The console then shows the owner of the session. */
import type { LockHolder, LockState } from '../../protocol/responses.ts';
import { useLive } from './live.ts';
import { lockPath, readNamed } from './service.ts';

/** A session's owner never changes, so this mainly retries a failed request. */
const EVERY_MS = 30_000;

export function withSessionOwners({ holders, sessionOwners }: LockState): readonly LockHolder[] {
  return holders.map((one) => ({ ...one, owner: one.owner || (sessionOwners?.[one.fencingToken] ?? '') }));
}

/**
 * Rankings and batches lack the owners of sessions, so this reads the lock if its oldest holder has no owner.
 *
 * @param known holders whose sessions have been looked up
 */
export function useSessionOwner(
  name: string,
  holders: readonly LockHolder[],
  known: readonly LockHolder[] = [],
): readonly LockHolder[] {
  const token = holders.at(0)?.owner === '' ? holders[0].fencingToken : undefined;
  const isOldest = ({ fencingToken }: LockHolder): boolean => fencingToken === token;
  const read = (): Promise<LockState> => readNamed(`${lockPath(name)}?waiters=true`, name);
  const state = useLive(
    String(token),
    token === undefined || known.some(isOldest) ? undefined : read,
    EVERY_MS,
  );
  if (token === undefined) return holders;
  const found = known.find(isOldest) ?? state.value?.holders.find(isOldest);
  const ownerUnknown = found === undefined || found.ownerUnknown;
  return [{ ...holders[0], owner: found?.owner ?? '', ownerUnknown }, ...holders.slice(1)];
}
