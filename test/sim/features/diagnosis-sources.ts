/** What a simulated process finds outside its front: only a certificate near its end, which no other process can see. */
import type { DiagnosisSources } from '../../../src/api/wiring/front-core.ts';

export const CERTIFICATE = 'server';

export function diagnosisSources(expectOwners: number): DiagnosisSources {
  return {
    expectOwners,
    expiries: () => [[CERTIFICATE, 0]],
    pausedMoves: () => 0,
    openSurvey: () => undefined,
    fullShards: () => [],
  };
}
