/**
 * Finds a faster member when calls are late. A member that loses packets or lags still responds before most
 * timeouts, so failed calls alone would keep a connection there for many seconds.
 *
 * It sends the same reads to both members. What delays both, such as a slow leader, changes nothing.
 */
import { setImmediate as nextTurn, setTimeout as sleep } from 'node:timers/promises';
import { nextBackoffMs } from '../../../platform/backoff.ts';
import { LIMITS } from '../../../platform/limits.ts';
import type { Session } from './session.ts';
import { within } from '../../../platform/clock.ts';

/** Probes per comparison of members. With 30 % of the packets lost, one is nearly always late. */
const MEMBER_PROBES = 10;
/** The longest pause between such comparisons while calls stay late. */
const MEMBER_CHECK_MS_MAX = 4_000;
/** The pause between probes in a window. It is short, so that no stall of a member falls between two. */
const LEADER_PROBE_PAUSE_MS = 20;

/** Whether `work` succeeds in time. The extra turn finds a response that arrived while this thread was busy. */
export function isPrompt(work: Promise<unknown>, withinMs: number = LIMITS.memberLateMs): Promise<boolean> {
  return within(
    withinMs,
    work.then(() => true),
    () => nextTurn(false),
  ).catch(() => false);
}

/** Probes for one window of time, and returns whether every response was prompt. */
export async function staysPrompt(probe: () => Promise<unknown>, withinMs?: number): Promise<boolean> {
  for (const end = performance.now() + LIMITS.leaderProbeWindowMs; performance.now() < end;) {
    if (!(await isPrompt(probe(), withinMs))) return false;
    await sleep(LEADER_PROBE_PAUSE_MS);
  }
  return true;
}

/** Spaces out checks that new connections make costly, while a delay lasts that they can't remove. */
export class CheckPace {
  private pauseMs = 0;
  private dueAt = -Infinity;

  get isDue(): boolean {
    return performance.now() >= this.dueAt;
  }

  async run<T>(check: () => Promise<T>): Promise<T> {
    if (performance.now() - this.dueAt > MEMBER_CHECK_MS_MAX) this.pauseMs = 0;
    this.dueAt = Infinity;
    try {
      return await check();
    } finally {
      this.pauseMs = nextBackoffMs(this.pauseMs, MEMBER_CHECK_MS_MAX, LIMITS.memberLateMs);
      this.dueAt = performance.now() + this.pauseMs;
    }
  }
}

/** Makes a linearizable read, which needs the member's link to the leader too. */
type Read = (session: Session) => Promise<unknown>;

/** Returns the first of `others` to connect, if it is faster than `current`. Closes the rest. */
export async function fasterMember(
  current: Session,
  others: readonly Promise<Session>[],
  read: Read,
): Promise<Session | undefined> {
  const other = await Promise.any(others).catch(() => undefined);
  const faster = other !== undefined && (await isFaster(other, current, read)) ? other : undefined;
  const closeUnused = (session: Session): void => void (session !== faster && session.cut('not needed'));
  for (const opening of others) opening.then(closeUnused, () => undefined);
  return faster;
}

/** The other member must pass every probe, because one that loses packets passes most. */
async function isFaster(other: Session, current: Session, read: Read): Promise<boolean> {
  let wasLate = false;
  for (let i = 0; i < MEMBER_PROBES && current.usable; i++) {
    const own: Promise<unknown> | undefined = wasLate ? undefined : read(current);
    own?.catch(() => undefined);
    if (!(await isPrompt(read(other)))) return false;
    if (own !== undefined) wasLate = !(await isPrompt(own));
  }
  return wasLate;
}
