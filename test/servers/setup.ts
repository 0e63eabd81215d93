/**
 * Runs once before each group of tests in vitest.config.ts. It builds dist/, and provides the
 * programs that the group needs. If one of them is missing, the tests that need it are skipped
 * and counted (test/servers/missing/etcd.ts, test/servers/missing/haproxy.ts, …). In CI that is a failure.
 */
import { spawnSync } from 'node:child_process';
import type { TestProject } from 'vitest/node';
import type { Binary } from '../../src/cli/dev/programs/provisioner.ts';
import { provideProgram } from '../../src/cli/dev/programs/table.ts';
import { providePorcupine } from '../proofs/porcupine.ts';
import { provideJdk } from './programs/java.ts';
import {
  provideGo,
  provideStaticcheck,
  provideVirtualEnvironment,
  PYTHON_HOSTS,
} from './programs/languages.ts';
import { provideTool } from './programs/table.ts';
import { ROOT } from './holdfast.ts';
import { provideRelease, RELEASES } from './release.ts';
import { serverRuntime } from './runtime.ts';

const PROGRAMS = {
  ETCD: () => provideProgram('etcd'),
  HAPROXY: () => provideProgram('haproxy'),
  KAFKA_SERVER: () => provideProgram('kafka'),
  POSTGRES_SERVER: () => provideProgram('postgres'),
  REDIS_SERVER: () => provideProgram('redis'),
  PROMETHEUS: () => provideProgram('prometheus'),
  ALERTMANAGER: () => provideTool('alertmanager'),
  PYTHON_TOOLS: () => provideVirtualEnvironment(),
  PYTHON_HOSTS: () => provideVirtualEnvironment(PYTHON_HOSTS),
  GO: provideGo,
  JDK: provideJdk,
  STATICCHECK: provideStaticcheck,
  PORCUPINE: providePorcupine,
  RELEASE: async () => (await Promise.all(RELEASES.map((release) => provideRelease(release))))[0],
} satisfies Record<string, () => Promise<Binary>>;

type Program = keyof typeof PROGRAMS;

const NEEDS: Readonly<Record<string, readonly Program[]>> = {
  etcd: ['ETCD', 'HAPROXY', 'REDIS_SERVER', 'RELEASE', 'PORCUPINE'],
  redis: ['ETCD', 'REDIS_SERVER'],
  audit: ['ETCD', 'KAFKA_SERVER', 'POSTGRES_SERVER'],
  tools: ['ETCD', 'HAPROXY', 'KAFKA_SERVER', 'POSTGRES_SERVER', 'REDIS_SERVER', 'PROMETHEUS', 'ALERTMANAGER'],
  bench: ['ETCD', 'REDIS_SERVER'],
  clients: ['ETCD', 'PYTHON_TOOLS', 'PYTHON_HOSTS', 'GO', 'STATICCHECK', 'JDK'],
};

export default async function setup({ name: group }: TestProject): Promise<void> {
  if (isFirstTime('DIST')) build('dist/', 'tools/build.js', '--if-changed');
  const needs = NEEDS[group] ?? [];
  if (needs.length > 0) await serverRuntime();
  if (needs.length > 0 && isFirstTime('BENCH'))
    build('build/', 'node_modules/typescript/bin/tsc', '-p', 'tsconfig.bench.json');
  for (const name of needs) if (isFirstTime(name)) await provide(name);
  // Building the S3 server takes longer than a test may wait. If the build fails, the tests that need it
  // report why.
  if (needs.includes('POSTGRES_SERVER')) await provideProgram('s3').catch(() => undefined);
}

/** Each group loads this file again, so completed steps are recorded in the environment. */
function isFirstTime(step: string): boolean {
  const variable = `HOLDFAST_TESTS_${step}_READY`;
  const isFirst = process.env[variable] === undefined;
  process.env[variable] = 'true';
  return isFirst;
}

function build(what: string, ...command: string[]): void {
  const run = spawnSync(process.execPath, command, { cwd: ROOT, stdio: 'inherit' });
  if (run.status !== 0) throw new Error(`${what} could not be built`);
}

/** Stores the path in the environment, or the reason why the program is missing. */
async function provide(name: Program): Promise<void> {
  try {
    const { path, version } = await PROGRAMS[name]();
    process.env[`HOLDFAST_${name}`] = path;
    process.stderr.write(`tests use ${name} ${version} (${path})\n`);
  } catch (error) {
    if (process.env['CI'] === 'true') throw error;
    const { message } = error as Error;
    process.env[`HOLDFAST_${name}_MISSING`] = message;
    process.stderr.write(`\n!! NO ${name}: every test that needs one is SKIPPED. ${message}\n\n`);
  }
}
