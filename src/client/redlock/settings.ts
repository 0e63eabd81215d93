/** Redlock's settings, interpreted as redlock interprets them. */

/** What a program may have set for redlock. Durations are in milliseconds. */
export interface Settings {
  /** `lock.expiration` is early by at least this fraction of the duration. Default 0.01. */
  readonly driftFactor: number;
  /** An acquire waits in the queue for as long as this many retries would take. -1: forever. Default 10. */
  readonly retryCount: number;
  /** Default 200. */
  readonly retryDelay: number;
  /** Lengthens the wait only if it is greater than `retryDelay`. Default 100. */
  readonly retryJitter: number;
  /**
   * `using` rejects a duration unless it is at least 100 ms longer than this. Renewals happen every
   * third of the duration regardless. Default 500.
   */
  readonly automaticExtensionThreshold: number;
}

const DEFAULTS: Settings = {
  driftFactor: 0.01,
  retryCount: 10,
  retryDelay: 200,
  retryJitter: 100,
  automaticExtensionThreshold: 500,
};

/** As in redlock's constructor, a value that is not a number keeps the default. */
export function settingsOf(given: Partial<Settings>): Settings {
  const settings = { ...DEFAULTS };
  for (const name of Object.keys(DEFAULTS) as (keyof Settings)[]) {
    const value = given[name];
    if (typeof value === 'number') settings[name] = value;
  }
  return settings;
}

/**
 * How long redlock would go on retrying, on average. The settings of a single call are
 * not checked: an undefined `retryCount` means no retry, and an undefined delay no pause.
 */
export function waitMsOf({ retryCount, retryDelay, retryJitter }: Settings): number {
  const retries = retryCount === -1 ? Infinity : Math.ceil(retryCount);
  if (!(retries > 0)) return 0;
  const longestMs = Math.max(0, Number(retryDelay) + Number(retryJitter));
  // The jitter goes both ways, but no pause is negative.
  const meanMs = retryJitter > retryDelay ? longestMs ** 2 / (4 * retryJitter) : Number(retryDelay);
  return retries * (meanMs > 1 ? meanMs : 1);
}
