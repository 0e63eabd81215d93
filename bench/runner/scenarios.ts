/** The table of scenarios. A new one needs a row here, and a program that calls `runScenario`. */

export const SCENARIOS = {
  compare: [new URL('../compare/main.ts', import.meta.url), 'this checkout beside a release or commit'],
  slo: [new URL('../slo/main.ts', import.meta.url), 'the service levels of loadtest/slo.yaml'],
  figures: [new URL('../figures/main.ts', import.meta.url), 'the figures of the docs and the capacity model'],
  screenshots: [new URL('../figures/screenshots.ts', import.meta.url), "the docs' pictures of the console"],
  peers: [new URL('../alternatives/main.ts', import.meta.url), 'the locks of etcd, Redis and PostgreSQL'],
  patterns: [
    new URL('../alternatives/patterns/main.ts', import.meta.url),
    'competing callers: semaphores, groups, sessions, watchers',
  ],
  http: [new URL('../costs/api/http.ts', import.meta.url), 'the limit of each front end over HTTP'],
  clients: [
    new URL('../alternatives/clients/main.ts', import.meta.url),
    'the four clients, and Redis libraries',
  ],
  starts: [new URL('../costs/starts.ts', import.meta.url), 'the CPU time of starting a server or a command'],
  scale: [new URL('../costs/scale/main.ts', import.meta.url), 'latency and CPU time as one setting grows'],
  overload: [new URL('../costs/overload/main.ts', import.meta.url), 'a small application beside a flood'],
  compaction: [
    new URL('../costs/cluster/compaction.ts', import.meta.url),
    "latency and database size with etcd's compaction settings",
  ],
  faults: [
    new URL('../costs/cluster/faults.ts', import.meta.url),
    'pauses when processes and etcd members fail',
  ],
  regions: [new URL('../costs/regions/main.ts', import.meta.url), 'three simulated regions; needs root'],
  trail: [new URL('../costs/audit/trail.ts', import.meta.url), "the audit thread's CPU time per event"],
  publishers: [
    new URL('../costs/audit/publishers.ts', import.meta.url),
    'publishing to Kafka from one process and from three',
  ],
  sink: [new URL('../costs/audit/sink.ts', import.meta.url), 'audit events from Kafka to PostgreSQL'],
  held: [
    new URL('../costs/worker/held.ts', import.meta.url),
    'the memory and the takeover of many held locks',
  ],
} as const satisfies Record<string, readonly [program: URL, about: string]>;

export type ScenarioName = keyof typeof SCENARIOS;

/** The questions that people bring, and the folders of bench/ whose scenarios answer them. */
export const QUESTIONS: Readonly<Record<string, RegExp>> = {
  'Does my machine meet the service levels?': /^(slo|figures)\//,
  'Did my change slow it down?': /^compare\//,
  'How does it compare with other services?': /^alternatives\//,
  'What does one event or feature cost?': /^costs\//,
};
