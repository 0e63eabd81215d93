import type { Coefficients } from '../../../src/cli/capacity/model.ts';

/** Made-up costs, so that tests of the formulas do not depend on the last fit. */
export const COSTS: Coefficients = {
  front: { op: 0.25, frame: 6, round: 40, forward: 1.2, second: 4_000 },
  lanes: { op: 0.8, commit: 180, second: 9_000 },
  other: { op: 0.1, second: 6_000 },
  etcd: { op: 0.3, commit: 420, second: 12_000 },
  load: { op: 0.2, frame: 5, second: 20_000 },
  roundTrip: { baseMs: 0.9, perOpMs: 0.002, perNeighbourMs: 0.2, queueMs: 0.6 },
  answering: { overheadMs: 0.3, queueMs: 0.5, hopMs: 0.8, p95OfP50: 2.5 },
};
