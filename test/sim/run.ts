/**
 * Runs one seed:
 *
 *   bootstrap ─► faults and load ─► all healed, load continues ─► clients stop
 *     ─► every process is killed, a new process reads everything back ─► checks
 */
import { Buffer } from 'node:buffer';
import { STUB_ENDED } from '../../src/api/multi-step/sessions/acquire.ts';
import { LIMITS } from '../../src/platform/limits.ts';
import { CLUSTER_KEY, EVICTED_PREFIX, HALTED_KEY } from '../../src/storage/slots/records.ts';
import { checkArenas } from '../lock/table/arena-checks.ts';
import { ShardChanger } from './actors/shard-changer.ts';
import {
  drawLimits,
  setEvictionLimits,
  setOverloadLimits,
  setPlaceLimits,
  setWideSessionLimits,
  widenLimits,
} from './drawn-limits.ts';
import { chooseFeatures, drawFeatures, type Features } from './features/features.ts';
import { checkDiagnosis } from './features/diagnosis-check.ts';
import { KeyAdmin } from './features/key-admin.ts';
import { disturbGateways } from './features/gateway-faults.ts';
import { drawLayout } from './features/layout.ts';
import { PublishedAudit } from './features/published-audit.ts';
import { checkSessions } from './features/session-audit.ts';
import { checkHistory, describe } from './checks/checker.ts';
import type { Client } from './actors/client.ts';
import { Cluster } from './cluster.ts';
import { History, type OpRecord, type Violation } from './checks/history.ts';
import { LOSS } from './world/model-store.ts';
import { Nemesis } from './nemesis.ts';
import { PIPED_TTL_MS_MAX } from './actors/piper.ts';
import { watchEvictions } from './checks/eviction-check.ts';
import { checkGateways } from './features/gateway-check.ts';
import { checkAtRest } from './checks/placement-check.ts';
import { type Evictions, type Faults, PROFILES, type Profile, type ProfileName } from './profiles.ts';
import { Random } from '../../harness/random.ts';
import { Scheduler } from './world/scheduler.ts';
import { checkStores } from './checks/store-audit.ts';
import { QUOTAS } from './actors/quota-probe.ts';
import { checkNumbersRise } from './checks/restore-audit.ts';
import { NAMES, WAIT_MS_MAX } from './actors/desired-state.ts';
import { load, newClient } from './actors/load.ts';

export interface RunResult {
  readonly seed: number;
  readonly profile: ProfileName;
  readonly features: Features;
  readonly violations: readonly Violation[];
  readonly hash: number;
  readonly tail: readonly string[];
  readonly events: number;
  readonly ops: number;
  readonly granted: number;
  /**
   * Grants to clients that waited in a queue, that used a session, and that shared
   * the lock with other holders.
   */
  readonly waited: number;
  readonly inSessions: number;
  readonly shared: number;
  /** Grants of more than one permit, and successful downgrades. */
  readonly weighted: number;
  readonly downgraded: number;
  /** Number of claims that were ended by force. */
  readonly forced: number;
  readonly unknown: number;
  readonly commits: number;
  readonly terms: number;
  readonly evictions: number;
  readonly handovers: number;
  /** How often a slot moved to another store. */
  readonly moves: number;
  readonly forwards: number;
  /** Messages in the broker, and the number of processes that sent them. */
  readonly published: number;
  readonly publishers: number;
  /** Stores whose names were given to new ones. */
  readonly replaced: number;
  readonly history: History;
}

const MACHINES = 3;
const SLOTS = 16;
const SLOW_HOP = 0.001;
/** Share of the removed shards whose names are given to new stores. */
const REPLACED_SHARE = 0.7;
const HANG_UP_EVERY_MS = 6_000;
/**
 * Time after the end of the faults until everything must be served again: a lease
 * that expires, and a few seconds.
 */
const SETTLE_MS = LIMITS.leaseTtlMs + 4_000;
/** The longest time for an op when there are no faults. */
const SERVED_MS = 1_500;
const WELL_MS = 3_000;
/** The time for a store that was lost or restored: the longest TTL, and several tries to repair it. */
const REPLACED_MS = PIPED_TTL_MS_MAX + 30_000;
const FINALIZED_MS = 30_000;
/** The time to notice that the leader and the other publishers are dead, and to catch up. */
const PUBLISHED_MS = 3 * LIMITS.publisherMs;
/** How often to check whether a stopping process is gone. */
const STOP_LOOK_MS = 100;
/** More events than this mean that the code under test is in an endless loop. */
const EVENTS_MAX = 2_000_000;

export const PROFILE_NAMES = Object.keys(PROFILES) as ProfileName[];

/** Faults during which every living thread makes progress and every store responds. */
const ATTENTIVE: ReadonlySet<string> = new Set<keyof Faults>([
  'kill',
  'stop',
  'join',
  'endLease',
  'breakPeers',
  'cutPeers',
]);

/** The seed chooses the profile and the features that are not given. */
export async function run(seed: number, profileName?: ProfileName, chosen?: Features): Promise<RunResult> {
  checkArenas();
  const random = new Random(seed, 'run');
  const name = profileName ?? PROFILE_NAMES[seed % PROFILE_NAMES.length];
  const profile: Profile = PROFILES[name];
  const features = chosen ? chooseFeatures(chosen, profile) : drawFeatures(seed, profile);
  const { jumpClock, stopClock } = profile.faults;
  drawLimits(random.fork('limits'), profile);
  if (features.includes('places')) setPlaceLimits(SLOTS / 2);
  if (features.includes('overload')) setOverloadLimits(random.fork('overload'));
  if (features.includes('wideSessions')) setWideSessionLimits(random.fork('wideSessions'));
  const evictions = profile.evictions ?? random.fork('evictions').pick<Evictions>(['none', 'normal']);
  setEvictionLimits(evictions);
  const machines = profile.embedded ? 1 : MACHINES;
  const scheduler = new Scheduler(random.fork('scheduler'));
  const cluster = new Cluster(scheduler, random.fork('cluster'), {
    ...drawLayout(random.fork('layout'), profile, features),
    features,
    engine: profile.embedded ? 'embedded' : 'etcd',
    machines,
    workers: 1 + random.fork('lanes').below(2),
    slots: SLOTS,
    requestTimeoutMs: profile.requestTimeoutMs ?? LIMITS.requestTimeoutMsDefault,
    storeFaults: profile.store,
    clientNetwork: profile.clients,
    peerFaults: profile.peers,
    machinesAtFirst: profile.machinesAtFirst ?? machines,
    slowHop: profile.slowHop ?? SLOW_HOP,
    honestClocks: jumpClock === undefined && stopClock === undefined,
    losesData: (profile.faults.lose ?? profile.faults.restore) !== undefined,
    quotas: profile.hasQuotas || features.includes('quotas') ? QUOTAS : undefined,
    recordsPositions:
      profile.faults.restore !== undefined ||
      profile.changesShards === true ||
      features.includes('shardChanges'),
  });
  if (profile.rollbackShare !== undefined) cluster.beginUpgrade(profile.rollbackShare);
  await cluster.begin();
  cluster.rollbackShare = 0;
  watchEvictions(cluster, evictions === 'justified');
  const history = new History(cluster.closedAt, cluster.killedAt, cluster.events);
  const clients = load(cluster, random, profile, history);
  const wellFrom = await live(cluster, clients, random, profile, history);
  const restAt = scheduler.now;
  const final = await readAllBack(cluster, random, history);
  final.push(...(await checkPublished(cluster, wellFrom)));
  cluster.finish();
  const violations = [...check(cluster, name, history, { wellFrom, restAt }), ...final];
  return report(seed, name, cluster, history, violations);
}

function check(
  cluster: Cluster,
  name: ProfileName,
  history: History,
  times: { wellFrom: number; restAt: number },
): Violation[] {
  const profile: Profile = PROFILES[name];
  const { scheduler, allStores: stores, callers } = cluster;
  const defects: Violation[] = [];
  for (const { at, label, error } of scheduler.crashes) {
    const text = error instanceof Error ? (error.stack ?? error.message) : String(error);
    defects.push({ rule: 'defect', text: `event "${label}" at ${at.toFixed(1)} threw ${text}` });
  }
  const honestClocks = profile.faults.jumpClock === undefined;
  const { requestTimeoutMs } = cluster.options;
  const wasRestored = cluster.restored !== undefined;
  const audit = {
    callers,
    honestClocks,
    prompt: profile.prompt ?? false,
    still: name === 'calm' && !cluster.has('shardChanges'),
    resumedMs: profile.resumedMs,
    attentive: Object.keys(profile.faults).every((fault) => ATTENTIVE.has(fault)),
    ...times,
  };
  return [
    ...defects,
    ...cluster.violations,
    ...checkHistory(history, { honestClocks, requestTimeoutMs, wasRestored }),
    ...(honestClocks && cluster.hasAllData ? checkSessions(history) : []),
    ...(wasRestored ? checkNumbersRise(stores) : checkStores(stores, history, audit)),
  ];
}

/**
 * Runs the faults, then the recovery, then a period in which everything must work.
 * Returns the start of that period.
 */
async function live(
  cluster: Cluster,
  clients: Client[],
  random: Random,
  profile: Profile,
  history: History,
): Promise<number> {
  const { scheduler } = cluster;
  const faultsUntil = scheduler.now + random.between(8_000, 20_000);
  const nemesis = new Nemesis(cluster, random.fork('nemesis'), profile, faultsUntil);
  disturbGateways(cluster, random.fork('gateways'), profile, faultsUntil);
  for (const client of clients) hangUpNowAndThen(client, faultsUntil);
  const replacedShare = cluster.has('shardChanges') ? REPLACED_SHARE : 0;
  if (profile.changesShards || replacedShare > 0)
    new ShardChanger(cluster, random.fork('operator'), replacedShare).start(faultsUntil);
  cluster.broker?.failUntil(faultsUntil);
  const keyAdmin = cluster.has('storedKeys') ? new KeyAdmin(cluster, random.fork('key admin')) : undefined;
  keyAdmin?.start(faultsUntil);
  await go(cluster, faultsUntil);
  nemesis.over = true;
  if (profile.prompt) await stopped(cluster);
  scheduler.note('ALL HEALED');
  cluster.heal();
  widenLimits();
  for (const [machine, process] of cluster.allMachines.entries()) {
    if (process?.state === 'stopping' || process?.options.allowsRollback) cluster.kill(machine);
    if (cluster.allMachines[machine] === undefined) cluster.start(machine);
  }
  await replaced(cluster);
  await finalized(cluster);
  const wellFrom = scheduler.now + SETTLE_MS;
  await go(cluster, wellFrom + WELL_MS);
  for (const client of clients) client.stoppedAt = scheduler.now;
  // Wait for the end of everything that is still open: waits, timeouts of clients, late copies of requests.
  await go(cluster, scheduler.now + Math.max(cluster.options.requestTimeoutMs, WAIT_MS_MAX) + 2_000);
  const judged = ({ sentAt, patienceMs }: OpRecord) =>
    patienceMs > SERVED_MS && sentAt >= wellFrom && sentAt < wellFrom + WELL_MS;
  for (const op of history.ops.filter(judged))
    if (!isOfLapsed(history, op) && !isOfEndedStub(history, op, wellFrom)) checkServed(cluster, op);
  for (const { client, session, op, sentAt, endedAt, status } of history.sessionOps) {
    const isLate = status === 0 || status >= 500 || endedAt - sentAt > 2 * SERVED_MS;
    if (sentAt < wellFrom || sentAt >= wellFrom + WELL_MS || !isLate) continue;
    cluster.violate('liveness', `${op} of ${session} by ${client} at ${sentAt.toFixed(1)}: ${status}`);
  }
  const run = (ms: number) => go(cluster, scheduler.now + ms);
  if (keyAdmin !== undefined) await keyAdmin.check(run);
  if (cluster.has('diagnosis')) await checkDiagnosis(cluster, run);
  checkAtRest(cluster);
  checkGateways(cluster);
  return wellFrom;
}

/** Waits until every process knows that the upgrade is final. */
async function finalized(cluster: Cluster): Promise<void> {
  const { scheduler } = cluster;
  const latest = scheduler.now + FINALIZED_MS;
  const isFinal = () => cluster.allMachines.every((process) => process?.front.core.upgrade.isFinal ?? true);
  while (!isFinal() && scheduler.now < latest) await go(cluster, scheduler.now + 500);
  if (!isFinal()) cluster.violate('liveness', 'the upgrade is not final');
}

/** Waits until a store that was lost or restored is served again. */
async function replaced(cluster: Cluster): Promise<void> {
  const { scheduler, lost, restored } = cluster;
  const store = lost ?? restored?.store;
  if (store === undefined) return;
  const latest = scheduler.now + REPLACED_MS;
  const isServed = () =>
    (restored?.isAccepted ?? store.log.some(({ by }) => by === LOSS)) &&
    store.get(CLUSTER_KEY) !== undefined &&
    store.get(HALTED_KEY) === undefined;
  while (!isServed() && scheduler.now < latest) await go(cluster, scheduler.now + 1_000);
  if (!isServed()) cluster.violate('liveness', `${store.name} was not replaced`);
}

/**
 * Waits until no process is stopping. If one were killed while stopping, the
 * requests that wait for its slots would be late.
 */
async function stopped(cluster: Cluster): Promise<void> {
  const { scheduler, options } = cluster;
  const latest = scheduler.now + options.requestTimeoutMs;
  const isStopping = () => cluster.processes.some((process) => process.state === 'stopping');
  while (isStopping() && scheduler.now < latest) await go(cluster, scheduler.now + STOP_LOOK_MS);
}

function hangUpNowAndThen(client: Client, until: number): void {
  const next = (): void => {
    if (client.now < until) client.hangUp();
    if (client.now < until) client.after(client.random.delay(HANG_UP_EVERY_MS), next);
  };
  client.after(client.random.delay(HANG_UP_EVERY_MS), next);
}

function checkServed(cluster: Cluster, op: OpRecord): void {
  const servedMs = op.target.waitMs + SERVED_MS;
  const isDecided = op.seen !== undefined && op.seen.status < 500;
  if (isDecided && op.endedAt - op.sentAt <= servedMs) return;
  cluster.violate('liveness', `${SETTLE_MS} ms after the last fault: ${describe(op)}`);
}

/**
 * Whether the op got the documented rejection for a session whose unused stub has expired. Only a session
 * that was open before `wellFrom` may get it, because without faults every stub is renewed.
 */
function isOfEndedStub({ sessionOps }: History, { seen, target }: OpRecord, wellFrom: number): boolean {
  if (seen?.detail !== STUB_ENDED) return false;
  return sessionOps.some(({ session, sentAt }) => session === target.session && sentAt < wellFrom);
}

/**
 * Whether the client let the session expire and promptly got an unknown outcome. A grant in the last moments
 * of a session can no longer be guaranteed.
 */
function isOfLapsed(history: History, { target, unheardAt, sentAt: askedAt }: OpRecord): boolean {
  if (target.session === '' || unheardAt - askedAt > target.waitMs + SERVED_MS) return false;
  const { sessionOps } = history;
  return !sessionOps.some(({ session, sentAt }) => session === target.session && sentAt >= unheardAt);
}

/**
 * Acquires all locks with a long TTL, kills all processes and starts a new one on
 * the same stores. What it reads becomes a part of the history.
 */
async function readAllBack(cluster: Cluster, random: Random, history: History): Promise<Violation[]> {
  const { scheduler } = cluster;
  const client = newClient(cluster, random, history, 'reader');
  const ttlMs = LIMITS.ttlMsMax;
  for (const name of NAMES) {
    client.ask({ op: 'acquire', name, claim: client.newClaim(name), ttlMs }, (reply, { token }) => {
      if (reply?.status === 201) history.claims.get(token)!.ownedUntilAtLeast = Infinity;
    });
  }
  await go(cluster, scheduler.now + SERVED_MS);
  for (let machine = 0; machine < cluster.options.machines; machine++) cluster.kill(machine);
  cluster.start(0);
  await go(cluster, scheduler.now + SETTLE_MS);
  let responded = 0;
  for (const name of NAMES)
    client.ask({ op: 'get', name }, (reply) => void (responded += reply?.status === 200 ? 1 : 0));
  await go(cluster, scheduler.now + SERVED_MS);
  if (responded === NAMES.length) return [];
  return [{ rule: 'liveness', text: `a new process responded for ${responded} of ${NAMES.length} locks` }];
}

/** Waits until the last process has published what the killed ones left, and then checks the broker. */
async function checkPublished(cluster: Cluster, wellFrom: number): Promise<Violation[]> {
  const { broker, scheduler, hasAllData } = cluster;
  if (broker === undefined) return [];
  const audit = new PublishedAudit(broker, cluster.allStores, hasAllData ? 0 : wellFrom);
  const latest = scheduler.now + PUBLISHED_MS;
  while (!audit.catchUp() && scheduler.now < latest) await go(cluster, scheduler.now + LIMITS.trailPollMs);
  return audit.violations(hasAllData);
}

async function go(cluster: Cluster, until: number): Promise<void> {
  if (await cluster.scheduler.run(until, EVENTS_MAX)) return;
  throw new Error(`more than ${EVENTS_MAX} events: the code under test spins`);
}

function report(
  seed: number,
  profile: ProfileName,
  cluster: Cluster,
  history: History,
  violations: Violation[],
): RunResult {
  const puts = cluster.allStores.flatMap(({ log }) =>
    log.flatMap(({ changes }) => changes.filter(({ value }) => value !== undefined)),
  );
  const grants = history.ops.filter(({ op, seen }) => op === 'acquire' && seen?.status === 201);
  return {
    seed,
    profile,
    features: cluster.options.features!,
    violations,
    hash: cluster.scheduler.hash,
    tail: cluster.scheduler.tail(),
    events: cluster.scheduler.count,
    ops: history.ops.length,
    granted: grants.length,
    waited: grants.filter(({ queuedAt }) => queuedAt < Infinity).length,
    inSessions: grants.filter(({ target }) => target.session !== '').length,
    shared: grants.filter(({ target }) => target.mode !== 'exclusive').length,
    weighted: grants.filter(({ target }) => target.permits > 1).length,
    downgraded: history.ops.filter(({ op, seen }) => op === 'downgrade' && seen?.status === 200).length,
    forced: history.ops.reduce((sum, { seen }) => sum + (seen?.released ?? 0), 0),
    unknown: history.ops.filter((op) => op.seen === undefined).length,
    commits: puts.filter(({ key }) => key.startsWith('holdfast/journal/')).length,
    terms: new Set(puts.map(({ key }) => key).filter((key) => key.startsWith('holdfast/term/'))).size,
    evictions: puts.filter(({ key }) => key.startsWith(EVICTED_PREFIX)).length,
    handovers: puts.filter(({ key, value }) => {
      return key.startsWith('holdfast/slot/') && Buffer.from(value!).includes('"owner":null,"next":"');
    }).length,
    moves: puts.filter(({ key, value }) => {
      return key.startsWith('holdfast/slot-moved/') && Buffer.from(value!).includes('"pending":true');
    }).length,
    forwards: cluster.forwards,
    published: cluster.broker?.events.length ?? 0,
    publishers: cluster.broker?.senders.size ?? 0,
    replaced: cluster.allStores.length - cluster.stores.length,
    history,
  };
}
