/** Which files of the second level belong to which folders. Every string is the start of a path. */

/** The paths of the tests start in test/. */
export type Area = readonly [folders: readonly string[], tests: readonly string[]];

const CORE = ['src/api/', 'src/cluster/', 'src/worker/', 'src/lock/', 'src/storage/', 'src/protocol/'];

/** These run whenever their code changes, however long the run has taken. */
export const REQUIRED_AREAS: readonly Area[] = [
  [['clients/python/', 'clients/go/'], ['conformance/packages.']],
  [['clients/java/'], ['conformance/java.']],
  [['src/client/'], ['client/faults.', 'client/simulation/']],
  [[...CORE, 'src/platform/', 'src/audit/', 'test/sim/'], ['sim/kept/']],
  [[...CORE, 'src/platform/', 'src/main.ts', 'harness/chaos/', 'harness/proofs/'], ['e2e/chaos/processes.']],
];

/** These run as far as the time allows. */
export const AREAS: readonly Area[] = [
  [[...CORE, 'test/sim/'], ['sim/']],
  [['src/api/'], ['api/', 'e2e/api.', 'e2e/any-request.', 'e2e/leak.', 'cli/front.']],
  [['src/api/cache/'], ['e2e/cached-reads.']],
  [['src/api/health/'], ['e2e/network/', 'cli/client/status.', 'cli/client/wait.', 'cli/doctor/']],
  [
    ['src/api/identity/', 'src/cli/keys/', 'src/cluster/admin/keys/'],
    ['e2e/access/', 'cli/keys.'],
  ],
  [['src/api/relay/', 'src/cluster/gateway/'], ['e2e/gateways/']],
  [
    ['src/audit/', 'src/cli/audit/', 'src/storage/trail/'],
    ['audit/', 'cli/doctor/archive.'],
  ],
  [['src/cli/client/'], ['cli/client/', 'cli/documents.']],
  [
    ['src/cli/cluster/', 'deploy/systemd/'],
    ['cli/cluster/', 'e2e/deploy/', 'e2e/network/'],
  ],
  [['src/cli/dev/', 'deploy/prometheus/', 'deploy/alertmanager/'], ['cli/dev/']],
  [['src/cli/doctor/'], ['cli/doctor/']],
  [
    ['src/cli/launcher.sh', 'src/cli/main.ts', 'tools/bundle.js'],
    ['cli/client/with-server.', 'cli/front.'],
  ],
  [
    ['src/cli/maintenance/', 'src/cluster/admin/'],
    ['cli/maintenance/', 'cluster/admin/', 'e2e/shards/'],
  ],
  [['src/cli/test-server/'], ['conformance/test-fixtures.']],
  [['src/client/'], ['client/']],
  [['src/client/', 'clients/'], ['conformance/']],
  [['src/cluster/'], ['cluster/', 'e2e/several-processes.', 'e2e/regions.', 'e2e/gateways/', 'e2e/network/']],
  [['src/console/'], ['e2e/console']],
  [['src/lock/'], ['lock/', 'worker/ops/', 'e2e/age.']],
  [['src/lock/journal/', 'src/storage/', 'src/protocol/', 'harness/servers/release.ts'], ['e2e/releases/']],
  [
    ['src/main.ts', 'src/platform/config/'],
    ['e2e/shards/starting.', 'e2e/access/', 'e2e/gateways/api.'],
  ],
  [['src/protocol/'], ['e2e/api.', 'e2e/any-request.']],
  [['src/storage/'], ['storage/', 'e2e/shards/', 'e2e/chaos/']],
  [['src/worker/'], ['worker/', 'e2e/chaos/', 'e2e/shards/', 'e2e/age.']],
  [['deploy/', 'docs/operating/'], ['e2e/deploy/']],
  [
    ['docs/guides/', 'examples/'],
    ['cli/documents.', 'cli/client/examples.', 'conformance/recipes.'],
  ],
  [['examples/moving-from-redis/'], ['conformance/moving-from-redis.']],
  [['harness/chaos/', 'harness/proofs/'], ['e2e/chaos/']],
  [['harness/network/'], ['e2e/network/']],
  [['spec/'], ['proofs/']],
];
