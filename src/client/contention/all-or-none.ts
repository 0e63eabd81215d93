/**
 * Acquires several locks or none (docs/internals/clients.md#groups).
 *
 *   acquire the lead, with the wait ─► request the others, without it ─► all are held
 *          ▲                                 │ the first that is rejected is the next lead
 *          └── release some or all locks ◄───┘
 */
import { offAbort, onAbort } from '../aborts.ts';
import { type AcquireOptions, GROUP_WAIT_UNTIL, PACED } from '../acquire-options.ts';
import { HoldfastError } from '../errors.ts';
import {
  CONFLICT_PAUSE_MS,
  CONFLICT_PAUSE_MS_MAX,
  CONFLICTS_MAX,
  FINISH_MS,
  GROUP_BATCH_LOCKS,
  GROUP_BATCH_LOCKS_MAX,
} from '../limits.ts';
import { isThrottled } from '../transport/call.ts';
import type { Host } from '../transport/host.ts';

/** The key under which a client has its `Host`, for the redlock adapter. */
export const HOST = Symbol.for('holdfast.host');

interface Member {
  release(): Promise<void>;
}

export interface GroupRequest<L extends Member> {
  readonly host: Pick<Host, 'now' | 'after' | 'afterConflict' | 'random'>;
  /** They must be distinct. The result has their order. */
  readonly names: readonly string[];
  readonly waitMs: number;
  readonly timeoutMs: number;
  /** For each lock, except for `waitMs`. */
  readonly options: AcquireOptions;
  acquire(name: string, options: AcquireOptions): Promise<L>;
  /** Throws if the lock was lost while the others were acquired. */
  check(lock: L): void;
}

/** What a group needs of a `HeldLock` to limit the time of its release. */
interface Held extends Member {
  readonly claim: { release(keepMs: number, timeoutMs: number): Promise<void> };
}

interface Rejection {
  readonly name: string;
  readonly error: unknown;
}

/** Waits only while it holds exactly the locks that sort before the lead, so it can neither deadlock nor starve. */
export async function acquireInOrder<L extends Member>(request: GroupRequest<L>): Promise<L[]> {
  const { host, names, options, acquire } = request;
  const waitUntil = host.now() + request.waitMs;
  const inGroup = { ...options, [GROUP_WAIT_UNTIL]: waitUntil };
  const sorted = names.toSorted();
  const held = new Map<string, L>();
  try {
    for (let width = Infinity; held.size < sorted.length; width = GROUP_BATCH_LOCKS) {
      const lead = sorted[held.size];
      held.set(lead, await acquire(lead, { ...options, waitMs: Math.max(1, waitUntil - host.now()) }));
      // If only one lock is missing, it is the next lead.
      for (; held.size < sorted.length - 1; width *= 2) {
        const batch = sorted.slice(held.size, held.size + width);
        const conflict = await tryAll({ ...request, options: inGroup }, batch, held);
        if (!conflict) continue;
        if (!isConflict(conflict.error) && host.now() >= waitUntil) throw conflict.error;
        await release(batch.slice(batch.findIndex((name) => !held.has(name))), held);
        break;
      }
    }
    return resultOf(request, held);
  } catch (error) {
    await releaseAfter(error, held);
    throw error;
  }
}

/** Holds nothing while it waits or when it gives up, so one of several overlapping callers succeeds. */
export async function acquireEmptyHanded<L extends Member>(request: GroupRequest<L>): Promise<L[]> {
  const { host, names, waitMs, timeoutMs, options, acquire } = request;
  if (names.length === 0) return [];
  const startedAt = host.now();
  const waitLeftMs = (): number => Math.max(0, startedAt + waitMs - host.now());
  const sorted = names.toSorted();
  const held = new Map<string, L>();
  for (let lead = sorted[0], conflicts = 1; ; conflicts++) {
    held.set(lead, await acquire(lead, { ...options, waitMs: waitLeftMs() }));
    try {
      const conflict = await tryAll(request, sorted.toSpliced(sorted.indexOf(lead), 1), held);
      if (!conflict) return resultOf(request, held);
      lead = conflict.name;
      throw conflict.error;
    } catch (error) {
      await releaseAfter(error, held);
      if (!(error instanceof HoldfastError)) throw error;
      const isWaiting = error.retryable && waitLeftMs() > 0;
      const hasTime = waitMs > 0 ? waitLeftMs() > 0 : host.now() - startedAt < timeoutMs;
      if (!isWaiting && !(isConflict(error) && conflicts < CONFLICTS_MAX && hasTime)) throw error;
    }
    // No pause after the first conflict, so a lock that is simply held fails promptly.
    const belowMs = Math.min(CONFLICT_PAUSE_MS * 2 ** (conflicts - 2), waitMs > 0 ? waitLeftMs() : Infinity);
    if (conflicts > 1) await pause(request, belowMs);
  }
}

/**
 * Requests the locks at once, and adds the granted ones to `held`. Returns the first rejection.
 *
 * Retrying each throttled request on its own would use up the rate limit for the program's other calls. So the
 * group goes on with one lock, which is retried like any call, and then with twice as many while none is throttled.
 */
async function tryAll<L extends Member>(
  { acquire, options }: GroupRequest<L>,
  names: readonly string[],
  held: Map<string, L>,
): Promise<Rejection | undefined> {
  const alone = { ...options, waitMs: 0 };
  const paced = { ...alone, [PACED]: true };
  const missing = names.toReversed();
  for (let width = GROUP_BATCH_LOCKS_MAX; missing.length > 0;) {
    const batch = missing.splice(-width).reverse();
    const results = batch.map((name) =>
      acquire(name, batch.length > 1 ? paced : alone).then(
        (lock) => void held.set(name, lock),
        (error: unknown): Rejection => ({ name, error }),
      ),
    );
    const rejections = (await Promise.all(results)).filter((one) => one !== undefined);
    const final = rejections.find(({ error }) => batch.length === 1 || !isThrottled(codeOf(error)));
    if (final) return final;
    missing.push(...rejections.map(({ name }) => name).reverse());
    width = rejections.length > 0 ? 1 : Math.min(GROUP_BATCH_LOCKS_MAX, 2 * width);
  }
  return undefined;
}

function resultOf<L extends Member>({ names, check }: GroupRequest<L>, held: Map<string, L>): L[] {
  for (const lock of held.values()) check(lock);
  return names.map((name) => held.get(name)!);
}

async function release(names: readonly string[], held: Map<string, Member>): Promise<void> {
  const releases = names.flatMap((name) => held.get(name)?.release() ?? []);
  for (const name of names) held.delete(name);
  await Promise.allSettled(releases);
}

/**
 * Releases all locks. If the service may be gone, the releases soon go on in the background, so that neither the
 * caller nor the exit of its process waits for another timeout.
 */
async function releaseAfter(error: unknown, held: Map<string, Member>): Promise<void> {
  if (isConflict(error)) return release([...held.keys()], held);
  const locks = [...held.values()] as Held[];
  held.clear();
  await Promise.allSettled(locks.map(({ claim }) => claim.release(0, FINISH_MS)));
}

function isConflict(error: unknown): boolean {
  return ['lock_held', 'wait_timeout', 'mode_conflict'].includes(codeOf(error));
}

function codeOf(error: unknown): string {
  return error instanceof HoldfastError ? error.code : '';
}

/** The time is random, so that two callers don't collide again. */
function pause({ host, options: { signal } }: GroupRequest<Member>, belowMs: number): Promise<void> {
  return new Promise((resolve) => {
    if (signal?.aborted) return resolve();
    const end = (): void => {
      timer.cancel();
      offAbort(signal, listener);
      resolve();
    };
    const pauseMs = host.random() * Math.min(CONFLICT_PAUSE_MS_MAX, belowMs);
    const timer = (host.afterConflict ?? host.after)(pauseMs, end);
    const listener = { aborted: end };
    onAbort(signal, listener);
  });
}
