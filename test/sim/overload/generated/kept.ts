/** What the kept floods share. Each is written out, so that a new kind of caller doesn't change it. */
import { expect } from 'vitest';
import { bundled } from '../../bundled.ts';
import type { ApplicationKind, FloodKind } from './kinds.ts';
import type { runScenario, Scenario } from './scenario.ts';

export const HOLDER: ApplicationKind = {
  transport: 'binary',
  holds: 'locks',
  locks: 4_000,
  ttlMs: 10_000,
  waiters: 0,
  jobRate: 0,
};
export const SMALL: readonly ApplicationKind[] = [
  { ...HOLDER, locks: 20, jobRate: 10 },
  { ...HOLDER, holds: 'session', locks: 100 },
];
export const FLOOD: FloodKind = {
  transport: 'binary',
  op: 'get',
  connections: 400,
  frameOps: 64,
  isOpenLoop: false,
  backsOff: false,
};
const USUAL: Scenario = {
  seed: 1,
  owners: 1,
  hasGateways: false,
  access: 'open',
  applications: [HOLDER],
  flood: FLOOD,
  floodAtMs: 2_000,
  event: 'none',
  eventAtMs: 3_000,
  opsPerMs: 30,
  othersSpeedup: 1,
};

let run: typeof runScenario | undefined;

/** Runs the usual scenario with these changes. No application may lose a lock, or get an undocumented error. */
export async function expectNoHarm(changes: Partial<Scenario>, requestMsMax?: number): Promise<void> {
  run ??= (bundled('overload/generated/scenario.ts') as { runScenario: typeof runScenario }).runScenario;
  expect(await run({ ...USUAL, ...changes }, requestMsMax)).toEqual({});
}
