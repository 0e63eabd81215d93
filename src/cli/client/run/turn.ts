/** Waits until it is the turn of `holdfast run`, and says whom it waits for. */
import { setImmediate as nextTurn } from 'node:timers/promises';
import { type Holdfast, HoldfastError, type Lock, UnavailableError } from '../../../client/index.ts';
import { STANDBY } from '../../../client/acquire-options.ts';
import { acquireFiring } from '../../../client/once.ts';
import { modeOf } from '../service.ts';
import { quoted } from '../text.ts';

export interface TurnFlags {
  /** In milliseconds, like all durations in these flags. */
  readonly ttl: number;
  readonly wait?: number;
  readonly standby?: boolean;
  readonly shared?: boolean;
  readonly limit?: number;
  readonly permits?: number;
  readonly owner?: string;
  readonly keep?: number;
  /** The key of a firing. */
  readonly once?: string;
}

export type Say = (message: string) => void;

/** After the lock is lost, it is not granted again for this long, which leaves time to kill the command. */
const LOCK_DELAY_MS = 500;
/** How long `--once` waits for a first response. Nobody is there to start it again, so it outlasts a restart. */
const FIRST_RESPONSE_MS = 60_000;

/** Returns undefined if another caller has run the firing. */
export async function awaitTurn(
  client: Holdfast,
  name: string,
  flags: TurnFlags,
  withdrawn: AbortSignal,
  say: Say,
): Promise<Lock | undefined> {
  const { ttl, wait, keep, once, limit, permits } = flags;
  const mode = modeOf(flags);
  const options = { ttlMs: ttl, owner: flags.owner, lockDelayMs: LOCK_DELAY_MS };
  const ended = new AbortController();
  const signal = AbortSignal.any([withdrawn, ended.signal]);
  try {
    if (once !== undefined) {
      if (wait === undefined) void abortIfUnreachable(client, name, FIRST_RESPONSE_MS, ended);
      const acquiring = acquireFiring(client, name, once, { ...options, waitMs: wait, keepMs: keep, signal });
      // Cron mails any output, and standing by is the normal case there.
      if (process.stderr.isTTY && wait !== 0) void announceWait(client, name, signal, say);
      return await acquiring;
    }
    const waitMs = wait ?? (keep === undefined ? Infinity : 0);
    if (waitMs === Infinity) void abortIfUnreachable(client, name, 0, ended);
    const mark = flags.standby && { [STANDBY]: true };
    const acquiring = client.acquire(name, { ...options, ...mark, waitMs, mode, limit, permits, signal });
    if (waitMs > 0) void announceWait(client, name, signal, say);
    return await acquiring;
  } finally {
    ended.abort();
  }
}

/** A wait without a limit would hide a wrong address for ever. This tries for at least one timeout of the client. */
async function abortIfUnreachable(
  client: Holdfast,
  name: string,
  patienceMs: number,
  wait: AbortController,
): Promise<void> {
  const giveUpAt = performance.now() + patienceMs;
  while (!wait.signal.aborted) {
    const result = await client.get(name).catch((error: unknown) => error);
    if (!(result instanceof UnavailableError) || isRejection(result.cause)) return;
    if (performance.now() >= giveUpAt) wait.abort(result);
  }
}

/** Whether a server has responded with this error, for example because a shard is down. */
function isRejection(error: unknown): boolean {
  return error instanceof HoldfastError && !(error instanceof UnavailableError);
}

/** A holder alone is no reason to wait, because the lock may be shared. The queue is. */
async function announceWait(client: Holdfast, name: string, signal: AbortSignal, say: Say): Promise<void> {
  try {
    for await (const { holders, queueLength } of client.watch(name, { signal })) {
      if (queueLength === 0) continue;
      // The grant may have arrived together with this state, and the queue is then behind this process.
      await nextTurn(undefined, { signal });
      const owner = holders[0]?.owner;
      return say(`waiting for ${quoted(name)}${owner ? `, held by ${quoted(owner)}` : ''}`);
    }
  } catch {
    // The acquire reports what is wrong.
  }
}
