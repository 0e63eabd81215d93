/**
 * Runs once before each kind of test that may start the program. It builds dist/, and provides the programs that the
 * selected files need. If one of them is missing, the tests that need it are skipped and counted
 * (test/servers/missing/etcd.ts, test/servers/missing/haproxy.ts, …). In CI that is a failure.
 */
import { spawnSync } from 'node:child_process';
import type { TestProject } from 'vitest/node';
import { ROOT } from '../../harness/servers/holdfast.ts';
import { ANNOUNCED, type Announced, needsOf } from './needs.ts';

export default async function setup({ vitest }: TestProject): Promise<void> {
  if (isFirstTime('DIST')) build();
  for (const need of needsOf(vitest.state.getPaths())) {
    // If this fails, the tests that need the program report why.
    if (typeof need !== 'string') await need().catch(() => undefined);
    else if (isFirstTime(need)) await provide(need);
  }
}

/** Each kind loads this file again, so completed steps are recorded in the environment. */
function isFirstTime(step: string): boolean {
  const variable = `HOLDFAST_TESTS_${step}_READY`;
  const isFirst = process.env[variable] === undefined;
  process.env[variable] = 'true';
  return isFirst;
}

function build(): void {
  const command = ['tools/build.js', '--if-changed', '--no-check'];
  const run = spawnSync(process.execPath, command, { cwd: ROOT, stdio: 'inherit' });
  if (run.status !== 0) throw new Error('dist/ could not be built');
}

/** Stores the path in the environment, or the reason why the program is missing. */
async function provide(name: Announced): Promise<void> {
  try {
    const { path, version } = await ANNOUNCED[name]();
    process.env[`HOLDFAST_${name}`] = path;
    process.stderr.write(`tests use ${name} ${version} (${path})\n`);
  } catch (error) {
    if (process.env['CI'] === 'true') throw error;
    const { message } = error as Error;
    process.env[`HOLDFAST_${name}_MISSING`] = message;
    process.stderr.write(`\n!! NO ${name}: every test that needs one is SKIPPED. ${message}\n\n`);
  }
}
