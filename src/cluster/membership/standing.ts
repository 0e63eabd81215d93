/**
 * Whether this process has stepped back, and why.
 *
 *   serving ─ a fault lasts ─► yielded ─ a fault that cuts off lasts ─► cut off
 *      ▲                          │                                        │
 *      └──────────────────────────┴──── no fault for the recovery time ────┘
 *
 * The recovery time doubles with each relapse, so a link that flaps doesn't move slots and clients back and
 * forth.
 */
import { nextBackoffMs } from '../../platform/backoff.ts';
import { LIMITS } from '../../platform/limits.ts';
import { Debounce } from './meters.ts';
import type { Fault } from './rules.ts';

/** How long a process that has yielded must be healthy. It doubles with each relapse, up to `probationMsMax`. */
const RECOVERY_MS_MIN = 2_500;

export class Standing {
  /** Undefined while serving. */
  fault: Fault | undefined;
  private readonly onset = new Debounce();
  private recoveryMs = 0;
  private healthyMs = Infinity;

  /**
   * @param lagMs the longest recent stall of this process, for which its peers may still blame it
   * @param isNeeded skips the recovery time, because no other process can do the work
   * @param isInDoubt extends the recovery time to its maximum
   */
  sample(
    stepMs: number,
    fault: Fault | undefined,
    lagMs: number,
    isNeeded: boolean,
    isInDoubt = false,
  ): void {
    const afterMs = fault && (fault.afterMs === 0 ? 0 : fault.afterMs + lagMs);
    const hasLasted = this.onset.sample(stepMs, afterMs);
    if (hasLasted && this.fault === undefined) {
      const lastMs = this.healthyMs < LIMITS.evictionMemoryMs ? this.recoveryMs : 0;
      this.recoveryMs = nextBackoffMs(lastMs, LIMITS.probationMsMax, RECOVERY_MS_MIN);
    }
    if (hasLasted && (fault!.cutsOff || !this.fault?.cutsOff)) this.fault = fault;
    this.healthyMs = fault !== undefined && this.fault !== undefined ? 0 : this.healthyMs + stepMs;
    const recoveryMs = isInDoubt ? LIMITS.probationMsMax : this.recoveryMs;
    if (fault === undefined && (isNeeded || this.healthyMs >= recoveryMs)) this.fault = undefined;
  }
}
