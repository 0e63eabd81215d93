/**
 * Runs healthy applications beside a flood and an event, in the simulated cluster with the production limits. Its
 * workers get a fixed speed here. Main threads still take no time: ../model.ts covers them.
 */
import { LIMITS } from '../../../../src/platform/limits.ts';
import { CALM_CLIENTS, Cluster } from '../../cluster.ts';
import { runFor } from '../../growth/calm-cluster.ts';
import type { SimProcess } from '../../process.ts';
import { CALM } from '../../world/model-connection.ts';
import { CALM_PEERS } from '../../world/peer-network.ts';
import { Random } from '../../../../harness/random.ts';
import { Scheduler } from '../../world/scheduler.ts';
import { Application, type Failure, WORK_RATE_MAX } from './application.ts';
import { type Caller, Entrance } from './entrance.ts';
import { Flood } from './flood.ts';
import { type ApplicationKind, drawApplication, drawFlood, type FloodKind, type Transport } from './kinds.ts';
import { Leak, RECOVERY_MS } from './leak.ts';
import { isPolled } from './routes.ts';
import type { Wire } from './wire.ts';

export interface Scenario {
  readonly seed: number;
  readonly owners: number;
  readonly hasGateways: boolean;
  /** With `rates`, each application has a key and a rate limit, which it respects. */
  readonly access: 'open' | 'keys' | 'rates';
  readonly applications: readonly ApplicationKind[];
  readonly flood: FloodKind;
  /** 0 is the moment at which the cluster is ready. */
  readonly floodAtMs: number;
  readonly event: 'none' | 'pause' | 'slow shard' | 'join' | 'stop';
  readonly eventAtMs: number;
  /** The speed of one worker, or of two together. Real ones reach 150 and more, which is slow to simulate. A flood is twice as fast. */
  readonly opsPerMs: number;
  /** How many times faster all workers but the first are. A flood then fills only that one. */
  readonly othersSpeedup: number;
  /** How a caller connects that leaks locks during the flood, under a small memory limit. */
  readonly leak?: Transport | undefined;
  /** All callers come through one proxy. */
  readonly sharesAddress?: boolean;
}

const FLOOD_MS = 14_000;
/** A report counts as this many ops. It takes no virtual time, so only the flood's rate limits the real time. */
const POLL_OPS = 20;
const PROBE_MS = 2_000;
export const STEP_MS = 10;
const PAUSE_MS = 2_500;
/** Admission is `recovering` for at least this long after a start. */
const START_MS = 4_000;
const SLOW_SHARD = { ...CALM, delayMs: 100 };
const RATE = { perSecond: 1.2 * WORK_RATE_MAX, burst: 1.2 * WORK_RATE_MAX };

export function drawScenario(seed: number): Scenario {
  const random = new Random(seed);
  const event = random.pick(['none', 'pause', 'slow shard', 'join', 'stop'] as const);
  const floodAtMs = random.pick([0, 5_000]);
  return {
    seed,
    owners: event === 'stop' ? 3 : random.pick([1, 1, 2]),
    hasGateways: random.chance(0.3),
    access: random.pick(['open', 'open', 'keys', 'rates']),
    applications: [drawApplication(random), drawApplication(random)],
    flood: drawFlood(random),
    floodAtMs,
    event,
    eventAtMs: floodAtMs + 100 * random.below(70),
    opsPerMs: random.pick([30, 30, 50, 50, 150]),
    othersSpeedup: random.pick([1, 5]),
    leak: random.chance(0.3) ? random.pick(['binary', 'json', 'http']) : undefined,
  };
}

/** Returns the broken promises, each with its count. */
export async function runScenario(
  scenario: Scenario,
  requestMsMax = Infinity,
): Promise<Record<string, number>> {
  const { access, floodAtMs } = scenario;
  const world = await World.start(scenario);
  const connect = (name: string, { transport }: Pick<FloodKind, 'transport'>, rate?: typeof RATE): Wire =>
    world.connect({
      transport,
      principal: access === 'open' ? '' : name,
      address: scenario.sharesAddress ? 'proxy' : name,
      rate,
    });
  const applications = scenario.applications.map(
    (kind, i) =>
      new Application(kind, `app${i}`, connect(`app${i}`, kind, access === 'rates' ? RATE : undefined)),
  );
  const flood = new Flood(scenario.flood, 'flood', () => connect('flood', scenario.flood));
  const leak =
    scenario.leak && new Leak(scenario.applications, connect('leak', { transport: scenario.leak }));
  const requestOps = isPolled(scenario.flood.op) ? POLL_OPS : 1;
  const calmAt = floodAtMs + FLOOD_MS;
  const endsAt = (): number => {
    if (!leak) return calmAt;
    // A slow shard can take seconds for one commit.
    return calmAt + RECOVERY_MS + (leak.openProbes > 0 ? LIMITS.requestTimeoutMsDefault : PROBE_MS);
  };
  for (let now = 0; now < endsAt(); now += STEP_MS) {
    if (now === scenario.eventAtMs) world.cause(scenario.event);
    if (now >= floodAtMs && now < calmAt) {
      flood.step(now, (2 * scenario.opsPerMs * STEP_MS) / requestOps);
      leak?.step();
    }
    leak?.watch(now, world.cluster.processes);
    if (now === calmAt + RECOVERY_MS) leak?.probe();
    for (const application of applications) application.step(now, STEP_MS);
    await runFor(world.cluster, STEP_MS);
  }
  const problems: Record<string, number> = {};
  const add = (text: string): void => void (problems[text] = (problems[text] ?? 0) + 1);
  if (flood.outcomes['bad_request'] > 0) add('the flood is malformed');
  if (leak?.unservedProbes) add('acquires fail after the leak');
  // A flood may get the leak shed.
  if (leak?.fullAt === Infinity && scenario.flood.connections === 0) add('the leak was never stopped');
  const meetsLeak = ({ outcome, isUpkeep, to }: Failure): boolean =>
    outcome === 'overloaded' && !isUpkeep && to + STEP_MS >= (leak?.fullAt ?? Infinity);
  for (const [i, { kind, failures, claims, slowestMs }] of applications.entries()) {
    if (slowestMs > requestMsMax) add(`app${i} waited for ${slowestMs} ms`);
    if (claims.length === 0 && floodAtMs > 0) add(`app${i} got no lock`);
    for (const one of failures)
      if (!isPromised(one, kind, scenario) && !meetsLeak(one)) add(`app${i} ${one.op}: ${one.outcome}`);
  }
  return problems;
}

/** The errors that docs/operating/overload.md and docs/reference/guarantees.md allow. */
function isPromised(
  { outcome, isUpkeep, from, to }: Failure,
  kind: ApplicationKind,
  scenario: Scenario,
): boolean {
  const { event, eventAtMs, floodAtMs, access, flood } = scenario;
  // The stop rejects waiting requests at once, while the application's clock still shows the step before.
  if (outcome === 'draining' || outcome === 'closed') return event === 'stop' && to + STEP_MS >= eventAtMs;
  // The stragglers of a batch (docs/reference/api.md).
  if (outcome === 'outcome_unknown' && kind.transport === 'http' && isUpkeep && to - from >= kind.ttlMs / 10)
    return true;
  const isLight = kind.locks + kind.jobRate <= LIMITS.lightCallerRate;
  if (outcome === 'outcome_unknown' || outcome === 'shard_unavailable') {
    // Just after a start, a heavy caller's request may be admitted with a second of its timeout left.
    const wasAdmittedLate =
      floodAtMs === 0 &&
      from < START_MS &&
      !isUpkeep &&
      !isLight &&
      to - from >= LIMITS.requestTimeoutMsDefault;
    return wasAdmittedLate || (event === 'pause' && to >= eventAtMs && from <= eventAtMs + PAUSE_MS);
  }
  if (outcome !== 'overloaded' || isUpkeep || to < floodAtMs) return false;
  // Without keys, a connection that is as new as the flood's can only be told from them by its rate.
  const isLikeFlood = access === 'open' && (floodAtMs === 0 || event === 'stop') && flood.connections > 100;
  return !isLight || isLikeFlood;
}

type Setup = Pick<Scenario, 'seed' | 'owners' | 'hasGateways' | 'opsPerMs' | 'othersSpeedup'>;

export class World {
  readonly cluster: Cluster;
  private readonly owners: number;
  private readonly opMs: number;
  private readonly othersSpeedup: number;
  private readonly entrances = new Map<SimProcess, Entrance>();
  private connections = 0;

  private constructor({ seed, owners, hasGateways, opsPerMs, othersSpeedup }: Setup) {
    const random = new Random(seed).fork('cluster');
    this.owners = owners;
    this.othersSpeedup = othersSpeedup;
    this.opMs = Math.min(2, owners) / opsPerMs;
    this.cluster = new Cluster(new Scheduler(random.fork('scheduler')), random, {
      ...{ machines: owners + 1, machinesAtFirst: owners, workers: 1, shards: 2, slots: 64 },
      ...{ storeFaults: { ...CALM, delayMs: 2 }, clientNetwork: CALM_CLIENTS, peerFaults: CALM_PEERS },
      ...{ slowHop: 0, honestClocks: true, places: undefined },
      features: hasGateways ? ['gateways'] : [],
      requestTimeoutMs: LIMITS.requestTimeoutMsDefault,
    });
  }

  static async start(setup: Setup): Promise<World> {
    const world = new World(setup);
    const { cluster } = world;
    await cluster.begin();
    for (const process of cluster.processes) world.equip(process);
    // A real front runs for a while before its workers do, which looks like an outage to admission.
    const threads = cluster.processes.flatMap(({ workers }) => workers.map(({ domain }) => domain));
    for (const thread of threads) cluster.scheduler.pause(thread);
    await runFor(cluster, 3 * LIMITS.healthSampleMs);
    for (const thread of threads) cluster.scheduler.resume(thread);
    while (!cluster.processes.every(isReady)) await runFor(cluster, STEP_MS);
    return world;
  }

  /** Connections are spread over the gateways, or else the owners, and leave a process that stops. */
  connect(caller: Caller): Wire {
    const { gateways, machines } = this.cluster;
    let current: { readonly process: SimProcess; readonly wire: Wire } | undefined;
    return (calls) => {
      if (current?.process.state !== 'serving') {
        const ready = (gateways.length > 0 ? gateways : machines).filter(isReady);
        const process = ready[this.connections++ % ready.length]!;
        const onClose = (): void => void (current?.process === process && (current = undefined));
        current = { process, wire: this.entrances.get(process)!.connect(caller, onClose) };
      }
      current.wire(calls);
    };
  }

  cause(event: Scenario['event']): void {
    const { cluster } = this;
    const connections = cluster.processes.flatMap((process) => process.connections);
    if (event === 'stop') cluster.stop(0, () => {});
    else if (event === 'join') {
      cluster.start(this.owners);
      this.equip(cluster.machines[this.owners]!);
    } else if (event === 'slow shard') {
      for (const one of connections) if (one.store === cluster.stores[0]) one.faults = SLOW_SHARD;
    } else if (event === 'pause') {
      for (const one of connections) Object.assign(one, { keepsReplies: 1, deaf: true });
      cluster.scheduler.after(PAUSE_MS, 'etcd resumes', () =>
        connections.forEach((one) => (one.deaf = false)),
      );
    }
  }

  /** Delays each batch by the time that its worker needs for it. */
  private equip(process: SimProcess): void {
    const { core } = process.front;
    const { workers } = core.settings;
    this.entrances.set(process, new Entrance(core));
    if (workers === undefined) return;
    const send = workers.send.bind(workers);
    const [worker] = process.workers;
    const opMs = this.opMs / (process === this.cluster.machines[0] ? 1 : this.othersSpeedup);
    let sent = 0;
    workers.send = (...batch) => {
      const ops = core.collector.added[0] - sent;
      sent += ops;
      worker.inboxAt = Math.max(worker.inboxAt, this.cluster.scheduler.now) + ops * opMs;
      send(...batch);
    };
  }
}

function isReady(process: SimProcess | undefined): boolean {
  return process?.state === 'serving' && process.front.core.cluster.startingDetail === undefined;
}
