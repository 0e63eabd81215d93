/**
 * The one rule for a resource that lock state fills: above its watermark, ops that add state are rejected
 * (worker/ops/growth.ts), and all others go on. memory-space.ts and storage-space.ts do the measuring.
 */
import type { SpaceUse } from '../../platform/metrics/activity-fields.ts';
import type { OverloadReason } from '../../platform/metrics/overload-reasons.ts';

/** A shortage lasts until the use is this far below the watermark, so that it doesn't begin anew with each lock. */
const RESUME_RATIO = 0.95;

export interface Shortage {
  readonly reason: Extract<OverloadReason, 'memory_full' | 'store_full'>;
  /** For the callers. */
  readonly detail: string;
}

export type SpaceLog = (level: 'info' | 'warn', message: string) => void;

export class Watermark implements SpaceUse {
  ratio = 0;
  shortage: Shortage | undefined = undefined;
  private readonly reason: Shortage['reason'];
  private readonly resource: string;
  private readonly log: SpaceLog;

  /** @param resource completes "The ... is nearly full" */
  constructor(reason: Shortage['reason'], resource: string, log: SpaceLog) {
    this.reason = reason;
    this.resource = resource;
    this.log = log;
  }

  get isFull(): boolean {
    return this.shortage !== undefined;
  }

  /**
   * @param ratio the use, as a multiple of the watermark
   * @param usage the figures behind it, for the log
   */
  update(ratio: number, usage: string): void {
    const { reason, resource, isFull: wasFull } = this;
    this.ratio = ratio;
    if (wasFull && ratio < RESUME_RATIO) {
      this.shortage = undefined;
      this.log('info', `there is enough space again in the ${resource}, acquires are served: ${usage}`);
    } else if (!wasFull && ratio >= 1) {
      const effect = `${resource} is nearly full, so requests that add state are rejected`;
      this.shortage = { reason, detail: `The ${effect}. Nothing was changed; try again later.` };
      this.log(
        'warn',
        `the ${effect} (overloaded): ${usage}: docs/operating/full.md, "Something is filling up"`,
      );
    }
  }
}
