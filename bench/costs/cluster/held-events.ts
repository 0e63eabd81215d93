/**
 * `npm run bench -- held --events all`: what a small application notices of crashes and planned operations in
 * a cluster that holds many locks. API keys and quotas are on. Each event begins with current standby copies.
 */
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { InvalidArgumentError } from 'commander';
import { residentBytes } from '../../../loadtest/cpu.ts';
import { mebibytes } from '../../../loadtest/report/text.ts';
import { LIMITS } from '../../../src/platform/limits.ts';
import { until } from '../../../harness/patience.ts';
import type { Cluster } from '../../../harness/servers/cluster.ts';
import { type HoldfastServer, pause } from '../../../harness/servers/holdfast.ts';
import { Owners } from '../../../harness/servers/owners.ts';
import type { ManagedProcess } from '../../../harness/servers/processes.ts';
import { applicationText, SmallApplication } from '../../load/small-application.ts';
import type { ApplicationSettings } from '../../load/small-application-main.ts';
import { applyWeights } from '../../system/shards.ts';
import { pidsOf, type RunningSystem, startSystem, totalsOf } from '../../system/system.ts';
import { underLoad } from './failover.ts';
import { fillOwners } from './fill-owners.ts';
import { Fleet } from './fleet.ts';
import { KeptSessions } from './kept-sessions.ts';

export interface EventOptions {
  readonly events: readonly EventName[];
  readonly locks: number;
  /** 0: the locks are plain. */
  readonly sessions: number;
  readonly shards: number;
  readonly processes: number;
  readonly rate: number;
  readonly program: string;
  readonly logs?: string;
}

interface System extends RunningSystem {
  readonly owners: readonly ManagedProcess[];
  readonly fleet: Fleet;
}

const RESTART_AFTER_MS = 1_000;
const ETCD_PAUSE_MS = 4_500;
/** `minReadySeconds` of the manifests. */
const MIN_READY_MS = 10_000;
/** How often `kubectl drain` retries an eviction. */
const EVICTION_RETRY_MS = 5_000;
const QUIET_MS = 3_000;
const LOAD_BEFORE_SECONDS = 5;
const SETTLE_POLL = { timeout: 600_000, interval: 500 };
/** The slots and copies must be the same in this many further polls. */
const STABLE_POLLS = 3;

/** Each resolves when the operator's part is over, with its own figures. */
const EVENTS = {
  none: () => pause(QUIET_MS),
  async kill({ owners }) {
    const victim = owners.at(-1)!;
    await victim.kill();
    await pause(RESTART_AFTER_MS);
    await victim.start();
  },
  async sigterm({ owners }) {
    const victim = owners.at(-1)!;
    const from = performance.now();
    await victim.stop();
    const stopMs = Math.round(performance.now() - from);
    await victim.start();
    return { stopMs };
  },
  async rolling({ owners }) {
    for (const owner of owners) {
      await owner.stop();
      await owner.start();
    }
  },
  /** Goes on when the restarted process has its share of the slots again, as an operator's script does. */
  async 'rolling-wait'({ owners, targets }) {
    for (const [i, owner] of owners.entries()) {
      await owner.stop();
      await owner.start();
      await until(async () => {
        const [owned] = await totalsOf([targets[i]], ['holdfast_slots_owned']);
        if (!isShare(owned, targets.length)) throw new Error(`the restarted process owns ${owned} slots`);
      }, SETTLE_POLL);
    }
  },
  /** A Deployment's rollout with `maxSurge: 1`. It never waits for an exit, so the stops overlap. */
  async surge({ fleet }) {
    const stops: Promise<number>[] = [];
    for (let left = fleet.owners.length; left > 0; left--) {
      await fleet.add();
      await pause(MIN_READY_MS);
      stops.push(fleet.remove());
    }
    return { stopMs: Math.max(...(await Promise.all(stops))) };
  },
  /** Two owners stop at once, while a newcomer is still taking its share. The cluster then regains its size. */
  async 'scale-in'({ fleet }) {
    await fleet.add();
    await pause(MIN_READY_MS);
    const stopMs = await fleet.remove(2);
    await fleet.add();
    return { stopMs };
  },
  /** Evicts each owner before its replacement starts. The disruption budget waits only until that one is ready. */
  async drain({ fleet }) {
    const stops: Promise<number>[] = [];
    for (let left = fleet.owners.length; left > 0; left--) {
      stops.push(fleet.remove());
      await fleet.add();
      await pause(EVICTION_RETRY_MS);
    }
    return { stopMs: Math.max(...(await Promise.all(stops))) };
  },
  'etcd-pause': (system) => freeze(pidsOf(system, 'etcd')),
  async 'etcd-quorum'({ cluster }) {
    const majorities = cluster.shards.flatMap(({ members }) => members.slice(1));
    for (const member of majorities) member.pause();
    await pause(ETCD_PAUSE_MS);
    for (const member of majorities) member.resume();
  },
  'etcd-cut': (system) => freeze(pidsOf(system, 'relay')),
  async 'add-shard'(system) {
    await system.cluster.startShards(1);
    await applyWeights(
      system,
      system.cluster.shards.map(() => 1),
    );
  },
  async 'restart-all'({ owners }) {
    await Promise.all(owners.map((owner) => owner.kill()));
    await Promise.all(owners.map((owner) => owner.start()));
  },
} satisfies Record<string, (system: System) => Promise<{ stopMs: number } | void>>;

type EventName = keyof typeof EVENTS;
export const EVENT_NAMES = Object.keys(EVENTS) as EventName[];

/** These replace owners, and their load lasts until the cluster has settled. */
const REPLACING: ReadonlySet<EventName> = new Set(['surge', 'scale-in', 'drain']);

/** These need shards of three members, or relays before them, which would change the figures of the others, or take long. */
const NOT_IN_ALL: ReadonlySet<EventName> = new Set([
  'etcd-quorum',
  'etcd-cut',
  'rolling',
  'rolling-wait',
  ...REPLACING,
]);

function isShare(slots: number, processes: number): boolean {
  return slots >= (0.8 * LIMITS.slots) / processes;
}

async function freeze(pids: readonly number[]): Promise<void> {
  for (const pid of pids) process.kill(pid, 'SIGSTOP');
  await pause(ETCD_PAUSE_MS);
  for (const pid of pids) process.kill(pid, 'SIGCONT');
}

export function parseEvents(text: string): EventName[] {
  const names =
    text === 'all' ? EVENT_NAMES.filter((name) => !NOT_IN_ALL.has(name)) : (text.split(',') as EventName[]);
  if (names.includes('etcd-cut') && names.includes('add-shard'))
    throw new InvalidArgumentError('Run etcd-cut and add-shard separately.');
  if (names.every((name) => EVENT_NAMES.includes(name))) return names;
  throw new InvalidArgumentError(`Allowed: all, or a list of ${EVENT_NAMES.join(', ')}.`);
}

export async function measureEvents(options: EventOptions, parent: Cluster): Promise<object> {
  const system = await start(options, parent);
  const { cluster, owners, fleet } = system;
  const { apiKey } = fleet;
  const startedAt = performance.now();
  const wsUrls = fleet.all.map(({ wsUrl }) => wsUrl.replace('//', `//:${apiKey}@`));
  const kept =
    options.sessions > 0 ? cluster.stopLater(await KeptSessions.open(wsUrls, options.sessions)) : undefined;
  const sessionOf = kept && ((lock: number) => kept.idOf(lock, options.locks));
  await fillOwners(wsUrls.slice(0, owners.length), await Owners.read(cluster.endpoints), options.locks, {
    sessionOf,
  });
  const locksLeft = (): number =>
    options.locks - (kept ? kept.lostSessions * Math.ceil(options.locks / options.sessions) : 0);
  const filledMs = (await settled(system, () => options.locks)) - startedAt;
  const memory = owners.map(({ server }) => mebibytes(residentBytes(server.pid))).join(' + ');
  console.log(`${options.locks} locks held after ${filledMs.toFixed(0)} ms, in ${memory}`);
  const urls = applicationUrls(system, options.events);
  const application = cluster.stopLater(await SmallApplication.start({ urls, apiKey }));
  const rows: object[] = [];
  for (const event of options.events) {
    const earlier = owners.map(({ server }) => server);
    const measure = async (): Promise<object> => {
      await application.take();
      const from = performance.now();
      const own = await EVENTS[event](system);
      const settledMs = Math.round((await settled(system, locksLeft)) - from);
      const figures = await application.take();
      const stop = own ? `; the stop took ${own.stopMs} ms` : '';
      console.log(`${event}: ${applicationText(figures)}; settled after ${settledMs} ms${stop}`);
      const sessions = kept?.take();
      if (sessions) console.log(`${event}: ${sessions.lostSessions} sessions lost so far`);
      return { event, ...figures, ...sessions, settledMs, ...own };
    };
    try {
      rows.push(await withLoad(system, event, options.rate, measure));
    } finally {
      if (options.logs) writeLogs(options.logs, [...earlier, ...owners.map(({ server }) => server)]);
    }
  }
  await cluster.kill();
  return { rows };
}

function withLoad(
  system: System,
  event: EventName,
  rate: number,
  measure: () => Promise<object>,
): Promise<object> {
  if (rate === 0) return measure();
  if (REPLACING.has(event))
    return system.fleet.underLoad(rate, () => pause(1_000 * LOAD_BEFORE_SECONDS).then(measure));
  return underLoad(system, system.targets[0], { rate, seconds: LOAD_BEFORE_SECONDS }, measure);
}

async function start(
  { events, shards, processes, program }: EventOptions,
  cluster: Cluster,
): Promise<System> {
  const members = events.includes('etcd-quorum') ? 3 : 1;
  const relayed = events.includes('etcd-cut');
  const system = await startSystem(cluster, { shards, members, relayed, processes, program, keyed: true });
  const fleet = await Fleet.of(
    system,
    Math.max(2, processes) * events.filter((event) => REPLACING.has(event)).length,
  );
  return {
    ...system,
    fleet,
    owners: fleet.owners,
    get targets() {
      return fleet.targets;
    },
  };
}

/** A client that knew only a restarted process would measure how long that takes to stop and start. */
function applicationUrls(
  { owners, fleet }: System,
  events: readonly EventName[],
): ApplicationSettings['urls'] {
  const all = fleet.all.map(({ url }) => url);
  if (events.some((event) => event.startsWith('rolling') || REPLACING.has(event)))
    return owners.map((_, i) => [...all.slice(i), ...all.slice(0, i)]);
  return all.slice(0, Math.max(1, all.length - 1));
}

/** Returns the time since which all locks are served, no slot moves, and every slot has a standby copy. */
async function settled({ targets }: System, locks: () => number): Promise<number> {
  const metrics = ['slots_owned', 'standby_slots', 'standby_lag_seconds', 'held'].map((m) => `holdfast_${m}`);
  const stable = { state: '', since: 0, polls: 0 };
  await until(async () => {
    const each = await Promise.all(targets.map((target) => totalsOf([target], metrics)));
    const [slots, copies, lag, held] = metrics.map((_, i) => each.reduce((all, one) => all + one[i], 0));
    const isShared = each.every(([owned]) => isShare(owned, targets.length));
    const isCopied = targets.length === 1 || (copies === LIMITS.slots && lag < 1);
    const isWhole = slots === LIMITS.slots && held >= locks() && isShared && isCopied;
    const state = isWhole ? each.map(([owned, copied]) => `${owned}/${copied}`).join() : '';
    if (isWhole && state === stable.state) stable.polls++;
    else Object.assign(stable, { state, since: performance.now(), polls: 0 });
    if (stable.polls < STABLE_POLLS) throw new Error(`not settled: ${metrics.join()}: ${each.join(' | ')}`);
  }, SETTLE_POLL);
  return stable.since;
}

function writeLogs(folder: string, servers: readonly HoldfastServer[]): void {
  mkdirSync(folder, { recursive: true });
  for (const { port, pid, output } of servers) writeFileSync(join(folder, `${port}-${pid}.log`), output);
}
