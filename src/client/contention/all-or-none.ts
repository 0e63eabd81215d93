/**
 * Acquires several locks or none (docs/guides/clients.md#groups).
 *
 *   acquire the lead, with the wait ─► request the others, without it ─► all are held
 *          ▲                                 │ the first that is rejected is the next lead
 *          └── release some or all locks ◄───┘
 */
import { offAbort, onAbort } from '../aborts.ts';
import { HoldfastError } from '../errors.ts';
import {
  CONFLICT_PAUSE_MS,
  CONFLICT_PAUSE_MS_MAX,
  CONFLICTS_MAX,
  GROUP_BATCH_LOCKS,
  GROUP_BATCH_LOCKS_MAX,
} from '../limits.ts';
import type { Host } from '../transport/host.ts';

export interface GroupRequest<L extends AsyncDisposable> {
  readonly host: Pick<Host, 'now' | 'after' | 'random'>;
  /** They must be distinct. The result has their order. */
  readonly names: readonly string[];
  readonly waitMs: number;
  readonly timeoutMs: number;
  readonly signal?: AbortSignal | undefined;
  acquire(name: string, waitMs: number): Promise<L>;
  /** Throws if the lock was lost while the others were acquired. */
  check(lock: L): void;
}

interface Rejection {
  readonly name: string;
  readonly error: unknown;
}

/** Waits only while it holds exactly the locks that sort before the lead, so it can neither deadlock nor starve. */
export async function acquireInOrder<L extends AsyncDisposable>(request: GroupRequest<L>): Promise<L[]> {
  const { host, names, acquire } = request;
  const waitUntil = host.now() + request.waitMs;
  const sorted = names.toSorted();
  const held = new Map<string, L>();
  try {
    for (let width = Infinity; held.size < sorted.length; width = GROUP_BATCH_LOCKS) {
      const lead = sorted[held.size];
      held.set(lead, await acquire(lead, Math.max(1, waitUntil - host.now())));
      // If only one lock is missing, it is the next lead.
      for (; held.size < sorted.length - 1; width *= 2) {
        const batch = sorted.slice(held.size, held.size + width);
        const conflict = await tryAll(request, batch, held);
        if (!conflict) continue;
        if (codeOf(conflict.error) === 'unavailable' && host.now() >= waitUntil) throw conflict.error;
        await release(batch.slice(batch.indexOf(conflict.name)), held);
        break;
      }
    }
    return resultOf(request, held);
  } catch (error) {
    await release(sorted, held);
    throw error;
  }
}

/** Holds nothing while it waits or when it gives up, so one of several overlapping callers succeeds. */
export async function acquireEmptyHanded<L extends AsyncDisposable>(request: GroupRequest<L>): Promise<L[]> {
  const { host, names, waitMs, timeoutMs, acquire } = request;
  if (names.length === 0) return [];
  const startedAt = host.now();
  const sorted = names.toSorted();
  const held = new Map<string, L>();
  for (let lead = sorted[0], conflicts = 1; ; conflicts++) {
    held.set(lead, await acquire(lead, Math.max(0, startedAt + waitMs - host.now())));
    try {
      const conflict = await tryAll(request, sorted.toSpliced(sorted.indexOf(lead), 1), held);
      if (!conflict) return resultOf(request, held);
      lead = conflict.name;
      throw conflict.error;
    } catch (error) {
      await release(sorted, held);
      if (!(error instanceof HoldfastError)) throw error;
      const passedMs = host.now() - startedAt;
      const isWaiting = error.retryable && passedMs < waitMs;
      const isConflict = error.code === 'lock_held' || error.code === 'mode_conflict';
      if (!isWaiting && !(isConflict && conflicts < CONFLICTS_MAX && passedMs < timeoutMs)) throw error;
    }
    // No pause after the first conflict, so a lock that is simply held fails promptly, also under fake timers.
    if (conflicts > 1) await pause(request, CONFLICT_PAUSE_MS * 2 ** (conflicts - 2));
  }
}

/** Requests the locks at once, and adds the granted ones to `held`. Returns the first rejection. */
async function tryAll<L extends AsyncDisposable>(
  { acquire }: GroupRequest<L>,
  names: readonly string[],
  held: Map<string, L>,
): Promise<Rejection | undefined> {
  const request = (name: string): Promise<Rejection | undefined> =>
    acquire(name, 0).then(
      (lock) => void held.set(name, lock),
      (error: unknown) => ({ name, error }),
    );
  for (let start = 0; start < names.length; start += GROUP_BATCH_LOCKS_MAX) {
    for (let batch = names.slice(start, start + GROUP_BATCH_LOCKS_MAX); batch.length > 0;) {
      const rejections = (await Promise.all(batch.map(request))).filter((one) => one !== undefined);
      // Under a rate limit, a batch may need several timeouts. It goes on as long as it makes progress.
      const isStuck = rejections.length === batch.length;
      if (isStuck || rejections.some(({ error }) => codeOf(error) !== 'rate_limited')) return rejections[0];
      batch = rejections.map(({ name }) => name);
    }
  }
  return undefined;
}

function resultOf<L extends AsyncDisposable>({ names, check }: GroupRequest<L>, held: Map<string, L>): L[] {
  for (const lock of held.values()) check(lock);
  return names.map((name) => held.get(name)!);
}

async function release(names: readonly string[], held: Map<string, AsyncDisposable>): Promise<void> {
  await Promise.all(names.flatMap((name) => held.get(name)?.[Symbol.asyncDispose]() ?? []));
  for (const name of names) held.delete(name);
}

/** A call that the rate limit held up until its timeout is `unavailable`, with that cause. */
function codeOf(error: unknown): string {
  if (!(error instanceof HoldfastError)) return '';
  return codeOf(error.cause) === 'rate_limited' ? 'rate_limited' : error.code;
}

/** The time is random, so that two callers don't collide again. */
function pause({ host, signal }: GroupRequest<AsyncDisposable>, belowMs: number): Promise<void> {
  return new Promise((resolve) => {
    if (signal?.aborted) return resolve();
    const end = (): void => {
      timer.cancel();
      offAbort(signal, listener);
      resolve();
    };
    const timer = host.after(host.random() * Math.min(CONFLICT_PAUSE_MS_MAX, belowMs), end);
    const listener = { aborted: end };
    onAbort(signal, listener);
  });
}
