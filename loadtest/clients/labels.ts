/** The labels by which the general engine groups latencies. */
import { GAVE_UP, WAITED } from '../results/waits.ts';
import type { Call, Workload } from '../workload.ts';

const REJECTED = 'acquire, refused';
/** A read that was sent to a server that does not own the lock. */
const OF_OTHERS = ', other owner';

export class Labels {
  readonly labels: readonly string[];
  readonly apart: readonly string[] = [WAITED, GAVE_UP];

  /** @param areOwnersKnown gives forwarded reads their own labels */
  constructor({ parts, expect }: Workload, areOwnersKnown = false) {
    const steps = parts.flatMap(({ cycle }) => cycle);
    const calls = new Set<string>(steps.map(({ call }) => call).filter((call) => call !== 'hold'));
    if (expect.some((code) => code !== 'wait_timeout')) calls.add(REJECTED);
    if (steps.some((step) => step.call === 'acquire' && step.waitMs > 0)) calls.add(WAITED);
    if (calls.has(WAITED) && expect.length > 0) calls.add(GAVE_UP);
    if (areOwnersKnown)
      for (const call of ['get', 'cached']) if (calls.has(call)) calls.add(call + OF_OTHERS);
    this.labels = [...calls];
  }

  ofOthers(call: 'get' | 'cached'): number {
    return this.labels.indexOf(call + OF_OTHERS);
  }

  of(call: Call, isGood: boolean, hasWaited: boolean): number {
    const { labels } = this;
    const plain = labels.indexOf(call);
    if (call !== 'acquire') return plain;
    const special = hasWaited
      ? labels.indexOf(isGood ? WAITED : GAVE_UP)
      : isGood
        ? plain
        : labels.indexOf(REJECTED);
    return special < 0 ? plain : special;
  }
}
