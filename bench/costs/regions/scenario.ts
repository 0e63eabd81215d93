/** The types of a scenario and of its results. */
import type { RegionalService } from './service.ts';

export interface Figure {
  readonly what: string;
  readonly value: number;
  readonly unit: string;
  /** The target, as an upper bound. Infinity means no target. */
  readonly max: number;
  /** Set if the value is time lost to a fault: how often per month that fault is assumed to happen. */
  readonly timesAMonth?: number;
}

export interface Scenario {
  readonly name: string;
  readonly about: string;
  /** It takes seconds, and may leave the service broken. */
  readonly isBrief?: boolean;
  run(service: RegionalService, seconds: number): Promise<Figure[]>;
}

/** Makes `fresh` return a name prefix that no other step of this run has used. */
let step = 0;
export const fresh = (what: string): string => `${what}-${step++}-`;
