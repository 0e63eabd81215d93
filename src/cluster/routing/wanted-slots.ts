/**
 * Reports the wanted slots (the slots that requests are waiting for) whenever they change. Workers take
 * over wanted slots first. During a normal handover a slot is wanted for only milliseconds, so changes
 * are reported after a delay.
 */
import type { Clock, Timer } from '../../platform/clock.ts';

const DELAY_MS = 20;

export class WantedSlots {
  listener: (slots: Uint16Array) => void = () => {};
  private readonly clock: Clock;
  private readonly current: () => Uint16Array;
  private reported: Uint16Array = new Uint16Array(0);
  private timer: Timer | undefined;

  /** @param current returns the wanted slots, in ascending order */
  constructor(clock: Clock, current: () => Uint16Array) {
    this.clock = clock;
    this.current = current;
  }

  /** The wanted slots may have changed. */
  changed(): void {
    this.timer ??= this.clock.after(DELAY_MS, () => {
      this.timer = undefined;
      const slots = this.current();
      if (slots.length === this.reported.length && slots.every((slot, i) => slot === this.reported[i]))
        return;
      this.reported = slots;
      this.listener(slots);
    });
  }
}
