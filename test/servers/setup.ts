/**
 * Runs once before the tests with servers. It builds dist/ and the benchmarks, which they start,
 * and provides etcd, HAProxy, Redis, Kafka, PostgreSQL, Prometheus, Alertmanager and the released
 * version of Holdfast. If one of them is missing, the tests that need it are skipped and counted
 * (etcd-missing.ts, haproxy-missing.ts, …). In CI that is a failure.
 */
import { spawnSync } from 'node:child_process';
import { provideEtcd } from '../../src/cli/etcd-binary.ts';
import { provideHaproxy } from '../../src/cli/haproxy-binary.ts';
import { provideKafka } from '../../src/cli/kafka-binary.ts';
import { provideProgram } from '../../src/cli/observe/programs.ts';
import { providePostgres } from '../../src/cli/postgres-binary.ts';
import { provideRedis } from '../../src/cli/redis-binary.ts';
import { provideS3 } from '../../src/cli/s3-server.ts';
import { provideAlertmanager } from './alertmanager.ts';
import { ROOT } from './holdfast.ts';
import { provideRelease } from './release.ts';

/** Set once everything is there: two projects of tests call this. */
const READY = 'HOLDFAST_TESTS_READY';

export default async function setup(): Promise<void> {
  if (process.env[READY] === 'true') return;
  build('dist/', 'tools/build.js', '--if-changed');
  build('build/', 'node_modules/typescript/bin/tsc', '-p', 'tsconfig.bench.json');
  await provide('ETCD', provideEtcd);
  await provide('HAPROXY', provideHaproxy);
  await provide('KAFKA_SERVER', provideKafka);
  await provide('POSTGRES_SERVER', providePostgres);
  await provide('REDIS_SERVER', provideRedis);
  await provide('PROMETHEUS', () => provideProgram('prometheus'));
  await provide('ALERTMANAGER', provideAlertmanager);
  await provide('RELEASE', provideRelease);
  // Building it takes longer than a test may wait. If it fails here, the tests that need it say why.
  await provideS3().catch(() => undefined);
  process.env[READY] = 'true';
}

function build(what: string, ...command: string[]): void {
  const run = spawnSync(process.execPath, command, { cwd: ROOT, stdio: 'inherit' });
  if (run.status !== 0) throw new Error(`${what} could not be built`);
}

/** Stores the path in the environment, or the reason why the program is missing. */
async function provide(
  name:
    | 'ALERTMANAGER'
    | 'ETCD'
    | 'HAPROXY'
    | 'KAFKA_SERVER'
    | 'POSTGRES_SERVER'
    | 'PROMETHEUS'
    | 'REDIS_SERVER'
    | 'RELEASE',
  find: () => Promise<{ path: string; version: string }>,
): Promise<void> {
  try {
    const { path, version } = await find();
    process.env[`HOLDFAST_${name}`] = path;
    process.stderr.write(`tests use ${name} ${version} (${path})\n`);
  } catch (error) {
    if (process.env['CI'] === 'true') throw error;
    const { message } = error as Error;
    process.env[`HOLDFAST_${name}_MISSING`] = message;
    process.stderr.write(`\n!! NO ${name}: every test that needs one is SKIPPED. ${message}\n\n`);
  }
}
