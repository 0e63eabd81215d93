/**
 * The rules of the tree that test/layout.test.ts checks. To break one is a
 * decision: change it here, and say why in docs/decisions.md.
 */

/**
 * What each room of src/ may import, besides its own files. A room is a folder
 * or a file directly in src/; `room/file` is one file of it. The first row
 * that names the importing file, its folder or its room counts.
 *
 * front → routing → batch → threads ← lane → lock and shard; the leaves import
 * nothing. Everything else is connected by main.ts and by the threads' entries.
 */
export const MAY_IMPORT: Readonly<Record<string, readonly string[]>> = {
  errors: [],
  limits: [],
  clock: [],
  op: [],
  version: [],
  words: [],
  'text-writer': ['words'],
  'stack-traces': [],
  log: ['config/redact', 'ecs'],
  ecs: ['limits', 'version'],

  // Pure: handed `now`, does no I/O.
  lock: ['errors', 'limits', 'op', 'words'],
  protocol: ['errors', 'limits', 'op', 'text-writer', 'words'],
  config: ['errors', 'limits'],
  metrics: ['errors', 'limits', 'op'],
  traces: ['clock', 'config/traces', 'limits'],
  // A side room: reads what was committed, and never delays a grant.
  audit: [
    'clock',
    'config',
    'limits',
    'lock/journal/codec',
    'lock/journal/trail',
    'op',
    'shard',
    'slots',
    'text-writer',
    'threads/refused',
    'words',
  ],

  // The one interface; the engines behind it; what opens the one that is set.
  'shard/store': [],
  shard: ['clock', 'config', 'errors', 'limits', 'slots/positions', 'threads/messages'],
  slots: ['clock', 'config', 'errors', 'limits', 'shard/store', 'words'],

  // The thread's entry wires what the lane itself only knows by interface.
  'lane/worker': ['clock', 'config', 'limits', 'metrics', 'shard', 'slots/places', 'threads'],
  lane: [
    'clock',
    'errors',
    'limits',
    'lock',
    'metrics/counters',
    'op',
    'protocol',
    'shard/outage',
    'shard/store',
    'slots',
    'threads',
  ],

  // What crosses between threads.
  threads: [
    'config',
    'limits',
    'op',
    'protocol/bytes',
    'protocol/op-more',
    'shard/outage',
    'slots/home-plan',
    'slots/records',
    'slots/shards-plan',
    'words',
  ],

  // Answers cached reads. It knows the owners of locks only by what main.ts hands it.
  cache: [
    'clock',
    'config/redis-url',
    'errors',
    'limits',
    'op',
    'peers/answer-groups',
    'protocol',
    'threads/op-record',
  ],

  batch: ['errors', 'limits', 'op', 'threads'],
  routing: ['batch', 'clock', 'errors', 'limits', 'op', 'slots', 'threads'],
  // The way to other processes: what routing hands over leaves by a link.
  peers: ['clock', 'config/address', 'errors', 'limits', 'op', 'protocol', 'routing/forwarder', 'threads'],
  front: [
    'audit/question',
    'batch',
    'clock',
    'config',
    'errors',
    'limits',
    'metrics',
    'op',
    'peers',
    'protocol',
    'routing',
    'slots',
    'text-writer',
    'threads',
    'traces',
    'words',
  ],

  // What others import: knows nothing of the server, whose code it must not carry along.
  client: [],
  fence: [],
  redlock: ['client'],
  // Runs in browsers, and asks the service as any other client does.
  console: [],

  // Says what a load costs. Benchmarks use its model, too.
  capacity: ['config'],

  // Starts the service, or reads a shard's bytes; never a part of serving.
  'cli/etcd-server': [],
  'cli/etcd-binary': [],
  // Loaded only for `holdfast shards`, which must read a file as the server does.
  'cli/client/shards': ['client', 'config/error', 'config/shards'],
  'cli/client/seen-plans': ['limits'],
  // Client commands start quickly: they load nothing of the service.
  'cli/client': ['client', 'config/error'],
  cli: [
    'audit',
    'capacity',
    'client',
    'config',
    'errors',
    'limits',
    'lock/journal/codec',
    'lock/journal/dump',
    'log',
    'main',
    'shard',
    'slots/birth',
    'slots/records',
    'version',
  ],

  // What operators do with the shards, on the main thread.
  operate: [
    'clock',
    'config',
    'errors',
    // A restored shard has no lanes that could write its slots anew.
    'lane/ownership/recovery',
    'limits',
    'lock/journal/checkpoint',
    'routing',
    'shard',
    'slots',
    'threads',
  ],

  // The first step of the start.
  'open-shards': ['clock', 'config', 'front/outages', 'operate', 'shard', 'slots'],

  'start-keeper': ['config/shards', 'shard/etcd/keeper'],

  // Connects the cache with those who give and get answers.
  'open-read-cache': [
    'cache',
    'clock',
    'config/settings',
    'errors',
    'front/connections',
    'op',
    'peers/answer-groups',
    'routing/routing',
    'slots/records',
  ],

  // The only place that wires everything.
  main: [
    'audit',
    'batch',
    'cache/read-cache',
    'clock',
    'config',
    'errors',
    'front',
    'limits',
    'metrics',
    'open-read-cache',
    'open-shards',
    'operate',
    'peers',
    'protocol/keyed-token',
    'routing',
    'shard',
    'slots',
    'start-keeper',
    'threads',
    'traces',
    'version',
  ],
};

/**
 * What the folders of measuring programs may import, besides their own files
 * and src/. Benchmarks run the load driver, so the driver knows none of them.
 */
export const PROGRAMS_MAY_IMPORT: Readonly<Record<string, readonly string[]>> = {
  loadtest: ['test/servers'],
  bench: ['loadtest', 'test/servers', 'test/chaos'],
};

/** What pure rooms may take from Node: functions of their arguments alone. */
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
  'src/fence/index.ts',
  'src/redlock/redlock.ts',
  'src/console/main.tsx',
  // tools/bundle.js puts it before each of the program's own.
  'src/stack-traces.ts',
];

/** How npm scripts, the README and docs/ start a program of bench/ or loadtest/. */
export const PROGRAM_COMMAND = /\b(?:node|k6 run) (?:build\/)?((?:bench|loadtest)\/[\w/-]+)\.js\b/g;

/** The only files that just hand on: what `import 'holdfast/client'` and `'holdfast/fence'` give. */
export const PUBLIC_ENTRIES: readonly string[] = ['src/client/index.ts', 'src/fence/index.ts'];

export const FUNCTION_LINES_MAX = 70;

/** Folder names that say nothing about what is in them. */
export const FORBIDDEN_FOLDERS: readonly string[] = [
  'utils',
  'util',
  'helpers',
  'common',
  'types',
  'misc',
  'lib',
];

/** Spelled apart so that this file does not contain what it forbids. */
const word = (...parts: string[]): string => parts.join('');

/** What no file of the tree may contain, and why. */
export const FORBIDDEN_TEXT: readonly (readonly [RegExp, string])[] = [
  [new RegExp(word('\\bTO', 'DO\\b|\\bFIX', 'ME\\b|\\bXX', 'X\\b')), 'unfinished work belongs into an issue'],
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
  [new RegExp(word('^<{7} |^>{7} ', '|^={7}$'), 'm'), 'an unresolved merge'],
];
