/** The programs that test files need. They are installed before any test runs, so that no build disturbs one. */
import type { Binary } from '../../src/cli/dev/programs/provisioner.ts';
import { type ProgramName, provideProgram } from '../../src/cli/dev/programs/table.ts';
import { providePorcupine } from '../../harness/proofs/porcupine.ts';
import { LATEST_RELEASE, provideRelease } from '../../harness/servers/release.ts';
import { installJavaInCi } from '../../harness/servers/programs/apt.ts';
import {
  buildJavaProgram,
  JAVA_DRIVER,
  JAVA_PLAYER,
  provideJdk,
} from '../../harness/servers/programs/java.ts';
import {
  provideGo,
  provideStaticcheck,
  provideVirtualEnvironment,
  PYTHON_HOSTS,
  PYTHON_TEST_PLUGINS,
} from '../../harness/servers/programs/languages.ts';
import { provideElasticsearch } from '../../harness/servers/programs/elasticsearch.ts';
import {
  NEXT_VERSIONS,
  provideBundlers,
  provideNext,
  provideNodeCron,
  provideNpmTools,
} from '../../harness/servers/programs/npm.ts';
import { provideRedisPy } from '../../harness/servers/programs/python.ts';
import { provideTool, TEST_ETCD, type ToolName } from '../../harness/servers/programs/table.ts';

/** Tests find each one in `HOLDFAST_<name>`, or the reason why it is missing in `HOLDFAST_<name>_MISSING`. */
export const ANNOUNCED = {
  ETCD: () => (TEST_ETCD ? provideTool(`etcd-${TEST_ETCD}`) : provideProgram('etcd')),
  HAPROXY: () => provideProgram('haproxy'),
  NGINX: () => provideTool('nginx'),
  KAFKA_SERVER: () => installJavaInCi().then(() => provideProgram('kafka')),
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
  RELEASE: () => provideRelease(LATEST_RELEASE),
} satisfies Record<string, () => Promise<Binary>>;

export type Announced = keyof typeof ANNOUNCED;

/** A function installs a program that the test provides itself, and then finds in the cache. */
type Need = Announced | (() => Promise<unknown>);

const programs = (...names: ProgramName[]): Need[] => names.map((name) => () => provideProgram(name));
const tools = (...names: ToolName[]): Need[] => names.map((name) => () => provideTool(name));
const ARCHIVE: Need[] = ['KAFKA_SERVER', 'POSTGRES_SERVER', ...programs('s3')];

export const NEEDS: readonly (readonly [paths: RegExp, needs: readonly Need[]])[] = [
  [/\.(etcd|redis|audit|tools|bench|clients|network)\./, ['ETCD']],
  [/\.etcd\./, ['HAPROXY', 'REDIS_SERVER', 'PORCUPINE']],
  [/\.(redis|bench)\./, ['REDIS_SERVER']],
  [/\.audit\./, [...ARCHIVE, 'PORCUPINE']],
  [/\.tools\./, [...ARCHIVE, 'HAPROXY', 'REDIS_SERVER', 'PROMETHEUS', 'ALERTMANAGER']],
  [/\.clients\./, ['PYTHON_TOOLS', 'GO', 'STATICCHECK', 'JDK']],
  [/releases\/(?!stored-(?!trail))|\/(eviction|releases|wait)\.etcd/, ['RELEASE']],
  [/(kafka|release|releases)\.audit|exports\.clients|compare\.bench|upgrade\.network/, ['RELEASE']],
  // Without root, these tests are skipped.
  [/\.network\./, process.getuid?.() === 0 ? ['PORCUPINE', ...tools('ip', 'nft')] : []],
  [/cluster\.network\.serial\.full/, process.getuid?.() === 0 ? tools('etcdctl', 'etcdutl') : []],
  [/(conformance|table|environment)\.clients/, [() => buildJavaProgram(JAVA_DRIVER)]],
  [/environment\.clients/, tools('bun', 'deno')],
  [/test-fixtures\.clients/, [() => provideVirtualEnvironment(PYTHON_TEST_PLUGINS)]],
  [/telemetry\.clients/, [() => buildJavaProgram(JAVA_PLAYER)]],
  [/nginx\.etcd|commands\.bench|conformance\.clients/, ['NGINX']],
  [/(python-hosts|frameworks)\.clients/, ['PYTHON_HOSTS']],
  [/schedulers\.clients/, [...tools('supercronic'), provideNodeCron]],
  [/moving-from-redis\.clients/, ['REDIS_SERVER', provideRedisPy]],
  [/java\.clients/, ['REDIS_SERVER']],
  [/(maintenance|restore-places|backups|operations)\.etcd|helm\.tools/, tools('etcdutl')],
  [/etcd-upgrade\.etcd/, tools('etcd-3.6', 'etcd-3.7')],
  [/soak\.audit/, ['REDIS_SERVER']],
  [/stores\.audit/, tools('pgbouncer')],
  [/rules\.tools/, programs('promtool', 'amtool')],
  [/observe\.tools/, [...programs('node_exporter', 'redis_exporter'), ...tools('jq')]],
  [/e2e\/console|browser\.tools/, tools('chromium')],
  [/helm\.tools/, tools('helm', 'kubectl', 'kube-apiserver')],
  [/packed\/client\.tools/, [...tools('bun', 'deno'), provideNpmTools]],
  [/frameworks\.tools/, [provideBundlers, ...NEXT_VERSIONS.map((version) => () => provideNext(version))]],
  [/(behind-nginx|console)\.tools/, ['NGINX']],
  [/dns\.tools/, tools('gdnsd', 'dig')],
  [/logs\.tools/, [...tools('rsyslog'), provideElasticsearch]],
  [/programs\.bench/, tools('wrk')],
  [/workflows\.tools/, tools('actionlint')],
  [/k6\.bench/, tools('k6')],
];

export function needsOf(paths: readonly string[]): Need[] {
  const rows = NEEDS.filter(([pattern]) => paths.some((path) => pattern.test(path)));
  return [...new Set(rows.flatMap(([, needs]) => needs))];
}

/** @throws Error: the message says why each missing program could not be installed */
export async function provideFor(paths: readonly string[]): Promise<void> {
  const failures: string[] = [];
  for (const need of needsOf(paths)) {
    const provide = typeof need === 'string' ? ANNOUNCED[need] : need;
    await provide().catch((error: Error) => failures.push(error.message));
  }
  if (failures.length > 0) throw new Error(failures.join('; '));
}
