/**
 * Profiles: how the rate of a run changes over time.
 *
 *   steady   a constant rate
 *   soak     a constant rate, for an hour by default
 *   ramp     a linear change from one rate to another
 *   peak     the base rate, with a higher rate during the middle third
 *   step     rises in steps until one is not sustained; the last sustained step is the knee
 */
import type { Stretch } from './rate.ts';

export const PROFILES = ['steady', 'soak', 'ramp', 'peak', 'step'] as const;
export type ProfileName = (typeof PROFILES)[number];

const SECONDS = 30;
const SOAK_SECONDS = 3_600;
const STEPS = 10;
const STEP_SECONDS = 10;
/** The rate changes in the first second of a step, so only the later seconds are judged. */
const STEP_SECONDS_MIN = 2;
/** Defaults, as multiples of the rate: where a ramp or steps begin, and the height of a peak. */
const LOW = 0.1;
const HIGH = 3;

export interface ProfileTargets {
  readonly profile: ProfileName;
  /** In ops/s. For ramp and step it is the final rate, unless `to` is given. */
  readonly rate: number;
  readonly seconds?: number | undefined;
  readonly from?: number | undefined;
  readonly to?: number | undefined;
  readonly steps?: number | undefined;
}

/** Returns the stretches that make up the measured time. */
export function stretchesOf(targets: ProfileTargets): Stretch[] {
  const { profile, rate, steps = STEPS } = targets;
  const seconds = targets.seconds ?? (profile === 'soak' ? SOAK_SECONDS : SECONDS);
  const to = targets.to ?? rate;
  const from = targets.from ?? to * LOW;
  const even = (ops: number, part: number): Stretch => ({ seconds: seconds * part, from: ops, to: ops });
  switch (profile) {
    case 'steady':
    case 'soak':
      return [even(rate, 1)];
    case 'ramp':
      return [{ seconds, from, to }];
    case 'peak':
      return [even(rate, 1 / 3), even(targets.to ?? rate * HIGH, 1 / 3), even(rate, 1 / 3)];
    case 'step': {
      const each = Math.max(STEP_SECONDS_MIN, Math.round((targets.seconds ?? STEP_SECONDS * steps) / steps));
      const up = steps === 1 ? 0 : (to - from) / (steps - 1);
      return Array.from({ length: steps }, (_, i) => ({ ...even(from + i * up, 1), seconds: each }));
    }
  }
}
