/** The table of scenarios. A new one needs a row here, and a program that calls `runScenario`. */

export const SCENARIOS = {
  stores: [new URL('../ceiling/stores.js', import.meta.url), 'etcd and local files against the ceiling'],
  slo: [new URL('../slo/main.js', import.meta.url), 'the service levels of loadtest/slo.yaml'],
  figures: [new URL('../figures/main.js', import.meta.url), 'the figures of the docs and the capacity model'],
  audit: [new URL('../audit/overhead.js', import.meta.url), 'one load on different settings or checkouts'],
  secured: [new URL('../api/secured.js', import.meta.url), 'the cost of TLS, keys, rate limits and quotas'],
  peers: [new URL('../alternatives/main.js', import.meta.url), 'other lock services, front ends or releases'],
  waiters: [new URL('../waiters/main.js', import.meta.url), 'handoffs through the queue of one lock'],
  caller: [new URL('../api/caller.js', import.meta.url), 'one caller that takes one lock at a time'],
  client: [new URL('../api/client.js', import.meta.url), 'the TypeScript client with many callers'],
  clients: [new URL('../clients/main.js', import.meta.url), 'the four clients, and Redis libraries'],
  sessions: [new URL('../api/sessions.js', import.meta.url), 'the CPU time of locks in sessions'],
  scale: [new URL('../scale/main.js', import.meta.url), 'latency and CPU time as one setting grows'],
  processes: [new URL('../cluster/processes.js', import.meta.url), 'the cost of forwarding'],
  faults: [new URL('../cluster/faults.js', import.meta.url), 'pauses when processes and etcd members fail'],
  moves: [new URL('../cluster/moves.js', import.meta.url), 'pauses while slots move between shards'],
  regions: [new URL('../regions/main.js', import.meta.url), 'three simulated regions; needs root'],
  cache: [new URL('../cache/main.js', import.meta.url), 'the staleness and the cost of cached reads'],
  neighbours: [new URL('../api/neighbours.js', import.meta.url), 'latency beside rate-limited principals'],
  rates: [new URL('../api/rates.js', import.meta.url), 'the CPU time of the rate check'],
  console: [new URL('../api/console.js', import.meta.url), 'the CPU time that console viewers cost'],
  trail: [new URL('../audit/trail.js', import.meta.url), "the audit thread's CPU time per event"],
  publishers: [
    new URL('../audit/publishers.js', import.meta.url),
    'publishing to Kafka from one process and from three',
  ],
  sink: [new URL('../audit/sink.js', import.meta.url), 'audit events from Kafka to PostgreSQL'],
  held: [new URL('../worker/held.js', import.meta.url), 'the memory and the takeover of many held locks'],
  expiry: [new URL('../worker/expiry.js', import.meta.url), 'many claims that expire at once'],
  '100k': [new URL('../worker/hundred-thousand.js', import.meta.url), 'how evenly two shards are used'],
  rounds: [new URL('../worker/rounds.js', import.meta.url), 'CPU time per round, against a release'],
  lane: [new URL('../worker/loop.js', import.meta.url), 'a worker alone, without sockets and store'],
  machine: [new URL('../worker/machine.js', import.meta.url), 'the lock state machine alone'],
  panels: [new URL('../panels/main.js', import.meta.url), 'the dashboards of a running service, as SVG'],
} as const satisfies Record<string, readonly [program: URL, about: string]>;

export type ScenarioName = keyof typeof SCENARIOS;
