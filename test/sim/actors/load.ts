/** The clients of a run, and what each of them does. */
import { KindFlag } from '../../../src/platform/op.ts';
import type { History } from '../checks/history.ts';
import type { Cluster } from '../cluster.ts';
import type { Profile } from '../profiles.ts';
import type { Random } from '../../../harness/random.ts';
import { Actor } from './actor.ts';
import { keepLarge } from './ballast.ts';
import { Aborter } from '../features/aborter.ts';
import { ADMIN, NEIGHBOUR, NEIGHBOUR_PREFIX } from '../features/callers.ts';
import { Client } from './client.ts';
import { COOL, CROWDS, FORCED, HOT, NAMES, OF_SESSIONS, targetsFor } from './desired-state.ts';
import { EarlyReleaser } from '../features/early-releaser.ts';
import { force } from './forcer.ts';
import { sendHerd } from './herd.ts';
import { intrude } from '../features/intruder.ts';
import { JobRunner } from '../features/job-runner.ts';
import { list } from './lister.ts';
import { pipe } from './piper.ts';
import { exhaustQuota } from './quota-probe.ts';
import { read } from './reader.ts';
import { SessionActor } from './session-actor.ts';
import { SideLoad } from './side-load.ts';

const CLIENTS = 5;
/** Loads with overlapping rounds, with gaps between rounds, and with nearly only reads. */
const LOADS = [
  { writeEveryMs: 40, hot: 0.4, cool: 0.25, readers: 0, pipers: 2 },
  { writeEveryMs: 100, hot: 0.4, cool: 0.25, readers: 0, pipers: 1 },
  { writeEveryMs: 200, hot: 0.4, cool: 0.25, readers: 1, pipers: 0 },
  { writeEveryMs: 700, hot: 0.4, cool: 0, readers: 4, pipers: 1 },
  { writeEveryMs: 3_000, hot: 0.2, cool: 0, readers: 3, pipers: 3 },
];
/** Share of claims that wait, and share of clients that use a lock with several holders. */
const WAITS = [0, 0.3, 0.8];
const CROWDED = [0, 0.4];
/** Number of clients that use sessions. */
const SESSIONS = [0, 0, 2];
const FORCE_EVERY_MS = 2_500;
const READ_EVERY_MS = 50;
const BURST_EVERY_MS = 250;

export function newClient(cluster: Cluster, random: Random, history: History, name: string): Client {
  const { scheduler, options } = cluster;
  const transport = cluster.transport(name);
  const client = new Client(scheduler, random.fork(name), name, history, transport, options.requestTimeoutMs);
  client.marksEarly = cluster.has('earlyReleases');
  return client;
}

/** Starts the clients, and returns those that must be stopped at the end. */
export function load(cluster: Cluster, random: Random, profile: Profile, history: History): Client[] {
  const join = (name: string): Client => newClient(cluster, random, history, name);
  const kind = random.fork('load').pick(LOADS);
  const waits = profile.waits ?? random.fork('waits').pick(WAITS);
  const crowded = profile.waits === undefined ? random.fork('crowds').pick(CROWDED) : CROWDED[1];
  const clients: Client[] = [];
  for (let i = 0; i < CLIENTS; i++) {
    const client = join(`c${i}`);
    client.paceMs = kind.writeEveryMs;
    const want = (lock: string, share: number) => {
      if (client.random.chance(share)) new Actor(client, lock, targetsFor(lock, waits));
    };
    for (const lock of HOT) want(lock, kind.hot);
    for (const lock of COOL) want(lock, kind.cool);
    for (const lock of CROWDS) want(lock, crowded);
    clients.push(client);
  }
  for (let i = 0; i < kind.readers; i++) {
    const client = join(`r${i}`);
    read(client, kind.cool === 0 ? HOT : NAMES, READ_EVERY_MS);
    clients.push(client);
  }
  const areWide = cluster.has('wideSessions');
  const sessions = profile.sessions ?? (areWide ? 2 : random.fork('sessions').pick(SESSIONS));
  // A home that has lost data can't know what a late keep-alive should renew.
  const pauses = areWide && profile.faults.restore === undefined && profile.faults.lose === undefined;
  for (let i = 0; i < sessions; i++) {
    const client = join(`s${i}`);
    client.paceMs = Math.min(200, kind.writeEveryMs);
    for (let j = 0; j < 2; j++) new SessionActor(client, OF_SESSIONS, waits, pauses);
    clients.push(client);
  }
  if (crowded > 0) {
    const client = join(ADMIN);
    force(client, FORCED, FORCE_EVERY_MS);
    clients.push(client);
  }
  // Pipers test the order of ops, which isn't checked after a restore. Their long TTLs would only prolong its wait.
  const pipers = profile.faults.restore === undefined ? kind.pipers : 0;
  for (let i = 0; i < pipers; i++) {
    const client = join(`q${i}`);
    pipe(client, `pipe/${i}`, BURST_EVERY_MS);
    clients.push(client);
  }
  for (let i = 0; i < (profile.largeSlots ?? 0); i++) keepLarge(clients[i], `large${i}`);
  if (profile.hasHerd) sendHerd(join('herd'));
  if (profile.hasSideLoad) read(clients[1], HOT, 2 * READ_EVERY_MS, KindFlag.cached.bit);
  if (profile.hasSideLoad) list(cluster, clients[2]);
  if (profile.hasSideLoad) new SideLoad(cluster, clients[0]);
  return [...clients, ...loadOfFeatures(cluster, random, profile, history)];
}

/** The clients that give the run's features something to do. */
function loadOfFeatures(cluster: Cluster, random: Random, profile: Profile, history: History): Client[] {
  const clients: Client[] = [];
  const join = (name: string): Client => {
    clients.push(newClient(cluster, random, history, name));
    return clients.at(-1)!;
  };
  if (cluster.has('keys')) intrude(cluster, join('intruder'));
  if (cluster.has('quotas') && !profile.hasSideLoad) exhaustQuota(cluster, join('greedy'));
  if (cluster.has('aborts')) new Aborter(cluster, join('aborter'));
  if (cluster.has('jobs')) new JobRunner(cluster, [join('replica0'), join('replica1')]);
  if (cluster.has('earlyReleases')) {
    // One lock has two rivals, and the other can be held only by its own client.
    const [first, second] = [join('early0'), join('early1')];
    new EarlyReleaser(cluster, first, 'early/own');
    for (const client of [first, second]) new EarlyReleaser(cluster, client, 'early/shared');
  }
  if (cluster.has('namespaces')) {
    const neighbour = join(NEIGHBOUR);
    const names = HOT.map((name) => NEIGHBOUR_PREFIX + name);
    neighbour.paceMs = 400;
    for (const name of names.slice(0, 2)) new Actor(neighbour, name, targetsFor(name, WAITS[1]));
    new SessionActor(neighbour, names, WAITS[1]);
  }
  return clients;
}
