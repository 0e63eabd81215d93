/** Runs Quint's simulator on spec/commits.qnt. The seed is fixed, so each run explores the same traces. */
import { execFile } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { beforeAll, describe, expect, test } from 'vitest';

const QUINT = createRequire(import.meta.url).resolve('@informalsystems/quint/dist/src/cli.js');
const SPEC = fileURLToPath(new URL('../../spec/commits.qnt', import.meta.url));
const GUARDS = [...readFileSync(SPEC, 'utf8').matchAll(/has\("(\w+)"\)/g)].map(([, guard]) => guard);

/** Returns in how many traces each observation was made. Rejects if an invariant is violated. */
async function simulate(...flags: string[]): Promise<Map<string, number>> {
  // The other backends download programs.
  const args = [QUINT, 'run', SPEC, '--backend=typescript', '--seed=1', ...flags];
  const env = { ...process.env, FORCE_COLOR: '0' };
  const { stdout } = await promisify(execFile)(process.execPath, args, { env }).catch(
    (error: Error & { stdout: string }) => Promise.reject(new Error(`${error.message}\n${error.stdout}`)),
  );
  const counts = [...stdout.matchAll(/^(\w+) was observed in (\d+) trace/gm)];
  return new Map(counts.map(([, name, traces]) => [name, Number(traces)]));
}

test('the invariants hold, in traces with evictions, takeovers and unknown outcomes', async () => {
  const observed = await simulate('--max-samples=100', '--max-steps=40');
  for (const name of ['grantAfterTakeover', 'commitAfterEviction', 'severalEntriesFound'])
    expect(observed.get(name), name).toBeGreaterThan(0);
});

describe('the simulator finds a violation', () => {
  let observed: Map<string, number>;

  beforeAll(async () => {
    observed = await simulate('--init=initBroken', '--no-invariant', '--max-samples=300', '--max-steps=40');
  });

  test.each([...new Set(GUARDS)])('without the guard %s', (guard) => {
    expect(observed.get(`without${guard[0].toUpperCase()}${guard.slice(1)}`)).toBeGreaterThan(0);
  });
});
