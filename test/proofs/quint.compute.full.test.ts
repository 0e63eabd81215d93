/** Runs Quint's simulator on the specifications in spec/. The seed is fixed, so each run explores the same traces. */
import { execFile } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { beforeAll, describe, expect, test } from 'vitest';

const QUINT = createRequire(import.meta.url).resolve('@informalsystems/quint/dist/src/cli.js');
const SPECS = [
  {
    name: 'commits',
    mustReach: ['grantAfterTakeover', 'commitAfterEviction', 'severalEntriesFound'],
    samples: 100,
    brokenSamples: 300,
  },
  {
    name: 'sessions',
    mustReach: ['movedLossIsReported', 'lossIsReported', 'renewedAfterWidening'],
    samples: 300,
    brokenSamples: 1_000,
  },
];

/** Returns in how many traces each observation was made. Rejects if an invariant is violated. */
async function simulate(spec: string, ...flags: string[]): Promise<Map<string, number>> {
  // The other backends download programs.
  const args = [QUINT, 'run', spec, '--backend=typescript', '--seed=1', '--max-steps=40', ...flags];
  const env = { ...process.env, FORCE_COLOR: '0' };
  const { stdout } = await promisify(execFile)(process.execPath, args, { env }).catch(
    (error: Error & { stdout: string }) => Promise.reject(new Error(`${error.message}\n${error.stdout}`)),
  );
  const counts = [...stdout.matchAll(/^(\w+) was observed in (\d+) trace/gm)];
  return new Map(counts.map(([, name, traces]) => [name, Number(traces)]));
}

describe.each(SPECS)('$name', ({ name, mustReach, samples, brokenSamples }) => {
  const spec = join(import.meta.dirname, '../../spec', `${name}.qnt`);
  const guards = [...readFileSync(spec, 'utf8').matchAll(/has\("(\w+)"\)/g)].map(([, guard]) => guard);

  test('the invariants hold, in traces that reach the hard cases', async () => {
    const observed = await simulate(spec, `--max-samples=${samples}`);
    for (const observation of mustReach) expect(observed.get(observation), observation).toBeGreaterThan(0);
  });

  describe('the simulator finds a violation', () => {
    let observed: Map<string, number>;

    beforeAll(async () => {
      observed = await simulate(
        spec,
        '--init=initBroken',
        '--no-invariant',
        `--max-samples=${brokenSamples}`,
      );
    });

    test.each([...new Set(guards)])('without the guard %s', (guard) => {
      expect(observed.get(`without${guard[0].toUpperCase()}${guard.slice(1)}`)).toBeGreaterThan(0);
    });
  });
});
