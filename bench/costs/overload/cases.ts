/** The floods that `npm run bench -- overload` can run. */
import type { LoadRun } from '../../load/driver.ts';
import type { Setup } from '../../system/system.ts';

/** What the load driver sends. */
export interface Traffic {
  readonly load: Pick<LoadRun, 'protocol' | 'opsPerFrame' | 'sockets'>;
  /** The most open requests in each measurement of the capacity, and during the flood. */
  readonly openAtCapacity: readonly number[];
  readonly openInFlood: number;
  /** Whether all of it goes to one process. */
  readonly hasOneTarget?: true;
}

export interface Case {
  readonly setup: Setup;
  readonly traffic: Traffic;
  readonly fault?: 'kill' | 'busy-loop';
}

const LARGE_FRAMES: Traffic = {
  load: { sockets: 24 },
  openAtCapacity: [16_384, 32_768, 65_536],
  openInFlood: 300_000,
};
const ONE_OP_FRAMES: Traffic = {
  load: { sockets: 2_000, opsPerFrame: 1 },
  openAtCapacity: [4_000, 32_000, 128_000],
  openInFlood: 300_000,
  hasOneTarget: true,
};
const JSON_FRAMES: Traffic = {
  load: { protocol: 'json', sockets: 24 },
  openAtCapacity: [4_096, 8_192, 16_384],
  openInFlood: 50_000,
};
const HTTP: Traffic = {
  load: { protocol: 'http', sockets: 1_000 },
  openAtCapacity: [1_000, 2_000, 4_000],
  openInFlood: 10_000,
  hasOneTarget: true,
};

const SINGLE: Setup = { lanes: 1 };
const OWNERS: Setup = { lanes: 1, processes: 3 };
const GATEWAYS: Setup = { ...OWNERS, gateways: 2 };

export const CASES: Readonly<Record<string, Case>> = {
  single: { setup: SINGLE, traffic: LARGE_FRAMES },
  owners: { setup: OWNERS, traffic: LARGE_FRAMES },
  gateways: { setup: GATEWAYS, traffic: LARGE_FRAMES },
  'busy-loop': { setup: GATEWAYS, traffic: LARGE_FRAMES, fault: 'busy-loop' },
  kill: { setup: GATEWAYS, traffic: LARGE_FRAMES, fault: 'kill' },
  'one-op': { setup: OWNERS, traffic: ONE_OP_FRAMES },
  'one-op-busy-loop': { setup: OWNERS, traffic: ONE_OP_FRAMES, fault: 'busy-loop' },
  json: { setup: OWNERS, traffic: JSON_FRAMES },
  http: { setup: OWNERS, traffic: HTTP },
};
