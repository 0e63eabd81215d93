/** The time ranges of the charts. */
const MINUTE = 60_000;

export const RANGES = [
  { id: '5m', label: '5 min', ms: 5 * MINUTE },
  { id: '15m', label: '15 min', ms: 15 * MINUTE },
  { id: '1h', label: '1 hour', ms: 60 * MINUTE },
  { id: '6h', label: '6 hours', ms: 360 * MINUTE },
  { id: '24h', label: '24 hours', ms: 1_440 * MINUTE },
] as const;

interface History {
  readonly from: number;
  readonly stepMs: number;
  readonly steps: readonly { readonly time: number }[];
}

/**
 * Returns a function that loads the shortest range that covers the data. Histories only grow, so it moves on to
 * the next range whenever the data reaches the start of the current one.
 */
export function coveringLoader(): <Value extends History>(
  load: (ms: number) => Promise<Value>,
) => Promise<Value> {
  let reached = 0;
  return async (load) => {
    for (let i = reached; ; reached = ++i) {
      const history = await load(RANGES[i].ms);
      const { from, stepMs, steps } = history;
      const isFull = steps.length > 0 && steps[0].time - stepMs <= from;
      if (!isFull || i === RANGES.length - 1) return history;
    }
  };
}
