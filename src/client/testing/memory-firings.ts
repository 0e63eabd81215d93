/** The firings of one job in the in-memory service. Unlike the real service, it always has room for them. */
import { FIRINGS_RETAINED, SKIPS_RETAINED, TTL_MS_MAX } from '../limits.ts';
import type { Outcome, Params } from '../transport/call.ts';

interface Firing {
  /** The lock token of the latest attempt, or '' without one. */
  readonly token: string;
  keepMs: number;
  isSkipped: boolean;
  /** Empty while it runs, and after it was lost. */
  outcome: Outcome;
  keptUntil: number;
}

export class MemoryFirings {
  /** In the order of their latest attempts. */
  readonly #byKey = new Map<string, Firing>();
  readonly #byToken = new Map<string, Firing>();

  hasSucceeded(key: string, now: number): boolean {
    const firing = this.#byKey.get(key);
    if (firing?.outcome !== 'succeeded') return false;
    if (now < firing.keptUntil) return true;
    const alike = [...this.#byKey.values()].filter(({ isSkipped }) => isSkipped === firing.isSkipped);
    return (
      firing.keepMs === 0 && alike.includes(firing, firing.isSkipped ? -SKIPS_RETAINED : -FIRINGS_RETAINED)
    );
  }

  begin(token: string, { firing: key, keepMs }: Params): void {
    const firing: Firing = { token, keepMs, isSkipped: false, outcome: '', keptUntil: 0 };
    this.#byToken.delete(this.#byKey.get(key)?.token ?? '');
    this.#byKey.delete(key);
    this.#byKey.set(key, firing);
    this.#byToken.set(token, firing);
  }

  /** An attempt that has not succeeded keeps its position and its token. */
  skip(key: string, now: number): void {
    if (this.hasSucceeded(key, now)) return;
    if (this.#byKey.get(key)?.outcome === 'succeeded') this.#byKey.delete(key);
    const skip = { keepMs: 0, isSkipped: true, outcome: 'succeeded', keptUntil: now + TTL_MS_MAX } as const;
    this.#byKey.set(key, Object.assign(this.#byKey.get(key) ?? { token: '' }, skip));
  }

  /** Returns whether the outcome is recorded, which it also is for a retry, and for a success after a loss. */
  end(token: string, outcome: Outcome, now: number): boolean {
    const firing = this.#byToken.get(token);
    if (firing?.outcome === '')
      Object.assign(firing, { outcome, keptUntil: now + (firing.keepMs || TTL_MS_MAX) });
    return firing?.outcome === outcome;
  }
}
