import { afterEach, expect, it } from 'vitest';
import { validateLimits } from '../../../src/platform/config/limit-relations.ts';
import { LIMITS } from '../../../src/platform/limits.ts';
import { drawLimits, restoreLimits } from '../../sim/drawn-limits.ts';
import { PROFILES } from '../../sim/profiles.ts';
import { Random } from '../../../harness/random.ts';

afterEach(restoreLimits);

it('accepts the limits of production', () => {
  expect(() => validateLimits(LIMITS)).not.toThrow();
});

it('names each broken relation with its values and its reason', () => {
  const wrong = {
    ...LIMITS,
    checkpointChunkBytes: 256 * 1024,
    gatewayPingMs: 1_001,
    listLimitDefault: 1_001,
  };
  expect(() => validateLimits(wrong)).toThrow(
    [
      'listLimitDefault (1001) exceeds listLimitMax (1000): they are in ascending order',
      'auditedEntryBytesMax + trailEntryBytesMax + checkpointChunkBytes (1048576) exceeds txnPayloadBytesMax (1024000): a chunk must fit beside the audit records',
      "2 × gatewayPingMs (2002) exceeds peerSilenceMs (2000): a gateway's idle link must stay open",
    ].join('\n'),
  );
});

it('accepts what each profile of the simulation draws', () => {
  for (const [name, profile] of Object.entries(PROFILES))
    for (let seed = 1; seed <= 30; seed++)
      expect(() => drawLimits(new Random(seed), profile), name).not.toThrow();
});

it('stops a simulation whose profile breaks a relation', () => {
  const profile = { ...PROFILES.checkpoints, limits: { leaseTtlMs: [1_000] } };
  expect(() => drawLimits(new Random(1), profile)).toThrow('exceeds leaseTtlMs');
});
