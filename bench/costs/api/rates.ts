/**
 * `npm run bench:rates`: measures the cost of the per-principal rate limit, for single requests and frames of
 * 64.
 */
import { Identity } from '../../../src/api/auth/identity.ts';
import { TokenBucket } from '../../../src/api/admission/token-bucket.ts';
import { compare } from '../../runner/interleave.ts';
import { runScenario, scenarioCommand } from '../../runner/scenario.ts';

const PRINCIPALS = 1_000;
/** Requests per principal and run: a multiple of each frame size. */
const REQUESTS = 16_384;
const RUNS = 5;

const grants = { namespace: 'default', prefixes: undefined, rights: ['lock'] } as const;
const identities = Array.from({ length: PRINCIPALS }, (_, i) => {
  // Every second principal is at its limit.
  const rate = new TokenBucket({ perSecond: i % 2 ? 1 : 1_000_000_000, burst: 1_000 });
  return new Identity({ ...grants, principal: `p${i}` }, { rate });
});

/** Continues across runs, because a bucket refills only while the time advances. */
let nowMs = 0;

function nsPerRequest(frame: number): number {
  const from = process.hrtime.bigint();
  let admitted = 0;
  for (let round = 0; round < REQUESTS / frame; round++) {
    nowMs++;
    for (const identity of identities) {
      for (let i = 0; i < frame; i++) if (identity.admit(nowMs)) admitted++;
    }
  }
  if (admitted === 0) throw new Error('nobody was admitted');
  return Number(process.hrtime.bigint() - from) / (REQUESTS * PRINCIPALS);
}

await runScenario(scenarioCommand('rates').parse(), async () => ({
  rows: await compare(['1 per frame', '64 per frame'], RUNS, (name) => ({
    ns: nsPerRequest(parseInt(name)),
  })),
}));
