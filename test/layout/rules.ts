/** The rules that layout.lint.test.ts checks. */

/** The parts of src/, from top to bottom. No file imports from a part above its own, not even a type. */
export const LAYERS: readonly string[] = [
  'cli',
  'main',
  'api',
  'audit',
  'cluster',
  'worker',
  'storage',
  'lock',
  'console',
  'protocol',
  'platform',
  'client',
];

/** The entries of these parts, in the same sense. */
export const INNER_LAYERS: Readonly<Record<string, readonly string[]>> = {
  // `balance`, `relay`, `cache` and `health` stand beside the way of a request.
  api: [
    'wiring',
    'balance',
    'relay',
    'cache',
    'transports',
    'health',
    'multi-step',
    'admission',
    'identity',
    'connections',
  ],
  worker: ['thread', 'loop', 'maintenance', 'ownership', 'ops', 'term', 'shard', 'channel'],
};

/** These modules do no I/O and read no clock, so pure code may import them. */
const PURE_PLATFORM = [
  'platform/byte-ranges',
  'platform/errors',
  'platform/limits',
  'platform/op',
  'platform/running-time',
  'platform/slot-set',
  'platform/tables/table-hash',
];

/** Clients of the HTTP API import only types from these. */
const RESPONSE_TYPES = ['platform/metrics/activity-fields', 'protocol/claim-fields', 'protocol/responses'];

/**
 * Narrows LAYERS: what each module of src/ may import besides its own files. A module is a folder or a
 * file that has a row here, and a file belongs to the most specific module that contains it.
 */
export const MAY_IMPORT: Readonly<Record<string, readonly string[]>> = {
  platform: PURE_PLATFORM,
  'platform/errors': [],
  'platform/limits': [],
  'platform/op': [],
  'platform/running-time': [],

  // Pure: the caller passes the time, and there is no I/O.
  lock: PURE_PLATFORM,
  protocol: [...PURE_PLATFORM, 'platform/metrics/activity-fields', 'platform/text-writer'],

  // The interface, the key schema that is built on it, and the engines behind it.
  'storage/pager': [],
  'storage/store': ['storage/pager'],
  'storage/slots': ['platform', 'storage/store'],
  'storage/slots/place-bootstrap': ['platform', 'storage/slots', 'storage/store'],
  'storage/slots/place-floor': ['lock/journal/checkpoint', 'storage/slots', 'storage/store'],
  storage: ['platform', 'storage'],

  // A worker uses storage only through its interface. The thread's entry point opens the engines.
  'worker/thread': ['platform', 'storage', 'worker'],
  worker: [
    'lock',
    'platform',
    'protocol',
    'storage/outage',
    'storage/pager',
    'storage/slots',
    'storage/store',
    'storage/term-finder',
    'worker/channel',
  ],
  // The messages between threads, and the main thread's end of the channel.
  'worker/channel': ['platform', 'protocol', 'storage/outage', 'storage/slots'],

  'cluster/routing': ['platform', 'storage/outage', 'storage/slots', 'worker/channel'],
  // A pure state machine, which knows links only by their states.
  'cluster/membership': [
    'cluster/peers/handshake',
    'cluster/peers/health-report',
    'cluster/peers/peers',
    'platform',
  ],
  'cluster/peers': ['cluster/routing/forwarding/forwarder', 'platform', 'protocol', 'worker/channel'],
  // Follows the shards with the code that a worker uses for those of other regions.
  'cluster/gateway': ['platform', 'storage', 'worker/channel', 'worker/shard'],
  'cluster/admin': [
    'cluster',
    'lock/journal',
    'platform',
    'protocol/responses',
    'storage',
    'worker/channel',
    'worker/ownership/takeover',
  ],

  api: [
    'audit/query',
    'cluster/gateway/directory',
    'cluster/membership',
    'cluster/peers',
    'cluster/routing',
    'platform',
    'protocol',
    'storage/slots',
    'worker/channel',
  ],
  // The cache reaches the owners of locks only through what open.ts passes to it.
  'api/cache': ['cluster/peers/response-groups', 'platform', 'protocol', 'worker/channel/op-record'],
  'api/cache/open': ['api', 'cluster/peers/response-groups', 'cluster/routing', 'platform', 'storage/slots'],

  // Reads what was committed, and never delays a grant.
  audit: ['lock/journal/codec', 'lock/journal/trail', 'platform', 'storage', 'worker/channel/rejected'],

  // The modules that users import must not load the server's code.
  client: [],
  'client/fence': ['client/brand'],
  'client/redlock': ['client'],
  'client/testing': ['client'],
  // Runs in browsers, and calls the service as any other client does. It imports only types.
  console: [...RESPONSE_TYPES],

  // Client commands start quickly, so they load nothing of the server.
  'cli/client': [
    'cli/client',
    'cli/exit',
    'cli/flag-values',
    'client',
    'platform/config/error',
    'platform/duration',
    ...RESPONSE_TYPES,
  ],
  'cli/client/seen-plans': ['cli/client', 'platform/limits'],
  // Loaded only for `holdfast shards`, which must read a shards file as the server does.
  'cli/client/shards': [
    'cli',
    'client',
    'platform/config/error',
    'platform/config/shards',
    ...RESPONSE_TYPES,
  ],
  // Checks each system with the code that the server uses for it.
  'cli/doctor': ['api', 'audit', 'cli', 'cluster', 'platform', 'storage', 'worker'],
  // These create a cluster, or accept shards, with the server's code, while no server runs.
  'cli/maintenance/init': ['cli', 'cluster/admin', 'platform', 'storage'],
  'cli/maintenance/restore': ['cli', 'cluster/admin', 'platform', 'storage'],
  cli: [
    'audit',
    'cli',
    'client',
    'lock/journal/codec',
    'lock/journal/dump',
    'main',
    'platform',
    'protocol/responses',
    'storage',
  ],

  main: [
    'api',
    'audit',
    'cluster',
    'platform',
    'protocol/keyed-token',
    'protocol/responses',
    'storage',
    'worker/channel',
  ],
};

/**
 * What the folders of measuring programs may import, besides their own files
 * and src/. Benchmarks run the load driver, so the driver must not import them.
 */
export const PROGRAMS_MAY_IMPORT: Readonly<Record<string, readonly string[]>> = {
  harness: ['loadtest'],
  // It ships in the package.
  loadtest: [],
  bench: ['loadtest', 'harness'],
};

/**
 * The entries of bench/, from the top. Each may import only lower layers, so the four questions in the third
 * don't import each other.
 */
export const BENCH_LAYERS: readonly (readonly string[])[] = [
  ['run.ts'],
  ['figures'],
  ['slo', 'compare', 'alternatives', 'costs'],
  ['load'],
  ['system'],
  ['runner'],
];

/** The Node modules that pure code may import. Their functions have no side effects. */
export const PURE_MODULES: readonly string[] = ['node:buffer', 'node:zlib'];

/**
 * Where execution begins. Files that a reachable file names in
 * `new URL('./file.ts', import.meta.url)` (worker threads) are reached from there.
 */
export const ENTRIES: readonly string[] = [
  'src/main.ts',
  'src/cli/main.ts',
  'src/client/index.ts',
  'src/client/http-link.ts',
  'src/client/fence/index.ts',
  'src/client/redlock/redlock.ts',
  'src/client/testing/fake-service.ts',
  'src/console/main.tsx',
  // tools/bundle.js injects this file into each entry point of the bundle.
  'src/platform/stack-traces.ts',
];

/** How npm scripts, the README and docs/ start a program of bench/ or loadtest/. */
export const PROGRAM_COMMAND = /\b(?:node|k6 run) ((?:bench|loadtest)\/[\w/-]+)\.[jt]s\b/g;

/** The only files that may just re-export: the entry points `holdfast/client` and `holdfast/fence`. */
export const PUBLIC_ENTRIES: readonly string[] = ['src/client/index.ts', 'src/client/fence/index.ts'];

export const FUNCTION_LINES_MAX = 70;

/** Folder names that don't describe their contents. */
export const FORBIDDEN_FOLDERS: readonly string[] = [
  'utils',
  'util',
  'helpers',
  'common',
  'types',
  'misc',
  'lib',
];

/** Joins the parts of a pattern, so that this file does not contain what it forbids. */
const word = (...parts: string[]): string => parts.join('');

/** What no file of the tree may contain, and why. */
export const FORBIDDEN_TEXT: readonly (readonly [RegExp, string])[] = [
  [new RegExp(word('\\bTO', 'DO\\b|\\bFIX', 'ME\\b|\\bXX', 'X\\b')), 'unfinished work belongs in an issue'],
  [new RegExp(word('(?<![\\w.])/(tmp|root|home|work|Users)', '/[\\w.-]')), 'a path of one machine'],
  [
    new RegExp(
      word('registry\\.(npm', 'js|yarn', 'pkg)|proxy\\.go', 'lang|deb\\.deb', 'ian\\.org|repo1?\\.mav', 'en'),
    ),
    'the host of a package registry',
  ],
  [new RegExp(word('"resol', 'ved": "http')), 'a lockfile that names its registry'],
  [
    new RegExp(word('\\b(describe|it|test|suite|bench)\\.(on', 'ly|sk', 'ip|to', 'do)\\b')),
    'a test that is left out',
  ],
  [/\b(vi\s*\.wait(For|Until)|expect\s*\.poll)\(/, 'poll with `until` from harness/patience.ts'],
  [new RegExp(word('^<{7} |^>{7} ', '|^={7}$'), 'm'), 'an unresolved merge'],
];
