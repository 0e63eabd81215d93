/**
 * The early releases of a connection (docs/reference/protocol.md, "Early releases").
 *
 *   marked ─the event `released`─► returned: its caller goes on, and it is retried in the background ─► confirmed
 *      └──────────────── a final response without that event ─────────────────────────────────────────►
 */
import { EARLY_RELEASES_MAX, RELEASE_RETRY_MS } from '../../limits.ts';
import * as Op from '../../protocol/ops.ts';
import type { OpResponse } from '../../protocol/response.ts';
import type { Call } from '../call.ts';

const REJECTIONS_BY_HOLDERS = ['lock_held', 'wait_timeout', 'mode_conflict'];

export class EarlyReleases {
  /** The open calls whose `early` is `marked`. */
  #marked = 0;
  /** The open calls whose `early` is `returned`, each with the time at which its caller would have given up. */
  readonly #returned = new Map<Call, number>();
  /** The returned calls that the user has been warned of. */
  readonly #reported = new WeakSet<Call>();
  /** When the last returned release ended that was sent more than once. */
  #resentEndedAt = -Infinity;

  /** How many open calls have no caller any more. */
  get returned(): number {
    return this.#returned.size;
  }

  /** Marks a new release, unless too many are open. */
  mark(call: Call): void {
    if (this.#marked + this.returned >= EARLY_RELEASES_MAX) return;
    call.early = 'marked';
    this.#marked++;
  }

  /** The call has got the event `released`. Returns whether its caller may go on now. */
  decided(call: Call, now: number): boolean {
    if (call.early !== 'marked') return false;
    call.early = 'returned';
    this.#marked--;
    this.#returned.set(call, call.giveUpAt);
    call.giveUpAt = now + RELEASE_RETRY_MS;
    return true;
  }

  /** Call this once for each call that is no longer open. */
  ended(call: Call, now: number): void {
    if (call.early === 'marked') this.#marked--;
    else if (call.early && this.#returned.delete(call) && call.sends > 1) this.#resentEndedAt = now;
  }

  /** Whether a caller would still be waiting for a release, had that not returned. A close and an exit wait instead. */
  isAwaited(now: number): boolean {
    for (const until of this.#returned.values()) if (until > now) return true;
    return false;
  }

  /** Returns each release that has returned and is still open, but only once. */
  takeUnreported(): Call[] {
    const calls = [...this.#returned.keys()].filter((call) => !this.#reported.has(call));
    for (const call of calls) this.#reported.add(call);
    return calls;
  }

  /**
   * Whether this final response may show a claim that the client had released before the call. In a failover, the call
   * can overtake the retry of the release, and the retry's response can overtake the call's. Without a failure, the
   * release is confirmed first.
   */
  castsDoubtOn({ op, name, serial, sentAt }: Call, { code }: OpResponse): boolean {
    const showsHolders = code ? REJECTIONS_BY_HOLDERS.includes(code) : op === Op.get || op === Op.verify;
    if (!showsHolders) return false;
    for (const release of this.#returned.keys())
      if (release.name === name && release.serial < serial) return true;
    return sentAt <= this.#resentEndedAt;
  }
}
