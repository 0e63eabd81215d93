/**
 * Starts and stops a Holdfast process. This is the only file that connects its parts. Startup:
 *
 *   lock the data folder ─► threads ─► listen ─► open the shards ─► front ─► workers
 *
 * The port opens before the shards do, so that health probes can report what startup is waiting for. The
 * front serves requests before the workers start, because the workers publish the address at which other
 * processes reach this one. Shutdown:
 *
 *   reject clients ─► hand slots over ─► finish open requests ─► stop workers, links, front
 */
import { randomBytes, randomFillSync } from 'node:crypto';
import { extname } from 'node:path';
import { MessageChannel } from 'node:worker_threads';
import type { RedisReadCache } from './api/cache/read-cache.ts';
import { Collector } from './worker/pool/collector.ts';
import { WorkerPool, type WorkerSetup } from './worker/pool/pool.ts';
import { Routing } from './cluster/routing/routing.ts';
import { AuditThread } from './audit/audit.ts';
import { sleep, systemClock } from './platform/clock.ts';
import type { Settings } from './platform/config/settings.ts';
import { CODES } from './platform/errors.ts';
import { checkRegion } from './platform/config/places.ts';
import { ownOrigins } from './platform/config/access/own-origins.ts';
import { defaultShards, readShardsFile, type ShardSettings } from './platform/config/shards.ts';
import { Authenticator } from './api/auth/auth.ts';
import { SlotDemand } from './api/slot-demand.ts';
import { Front, type FrontDependencies, type FrontNetwork } from './api/front.ts';
import { HostCheck } from './api/auth/host-check.ts';
import { Outages } from './cluster/routing/outages.ts';
import { Overload } from './api/admission/overload.ts';
import { ServerSecrets } from './api/reload.ts';
import { chooseListener } from './api/server/choose-listener.ts';
import type { Listener } from './api/server/listener.ts';
import { respondWhileStarting } from './api/health/starting.ts';
import type { WorkerMessage, ProcessIdentity } from './worker/channel/messages.ts';
import { LIMITS } from './platform/limits.ts';
import { activityOf } from './platform/metrics/activity.ts';
import { ActivityRecorder } from './platform/metrics/activity-recorder.ts';
import { WorkerCounters } from './platform/metrics/counters.ts';
import { measureEventLoop } from './platform/metrics/event-loop.ts';
import { Metrics, type MetricsSources } from './platform/metrics/registry.ts';
import type { PeerIdentity } from './cluster/peers/handshake.ts';
import { listeningUrl, newProcessIdentity, openPeersWarning } from './cluster/peers/own-identity.ts';
import { Peers } from './cluster/peers/peers.ts';
import { openReadCache } from './api/cache/open.ts';
import { openShards } from './cluster/admin/open-shards.ts';
import { ShardList, type ShardListHost } from './cluster/admin/shard-list.ts';
import { ShardOperator } from './cluster/admin/shard-operator.ts';
import type { Deliver } from './cluster/peers/response-groups.ts';
import { openWebSocket } from './cluster/peers/wire.ts';
import { KeyedTokens } from './protocol/keyed-token.ts';
import { engineOf, isSharedShard } from './storage/engines.ts';
import { DataFolderLock, sizeThreadPool } from './storage/local-shards.ts';
import type { KeeperThread } from './storage/keeper/keeper.ts';
import { checkProcessLimits } from './storage/process-limits.ts';
import { parseHashKey } from './storage/slots/hash.ts';
import { Places, slotsInUse } from './storage/slots/places.ts';
import type { ClusterRecord } from './storage/slots/records.ts';
import { startKeeper } from './storage/keeper/start.ts';
import type { Traces } from './platform/traces/traces.ts';
import { VERSION } from './platform/version.ts';
import type { Log } from './platform/log.ts';

export interface Server {
  readonly url: string;
  /** Reloads all secrets at once. After a failure, it logs the error and keeps the old ones. */
  reload(): void;
  /**
   * Rejects new requests, hands over the slots, finishes open requests and ends the terms. Locks stay
   * held.
   */
  stop(): Promise<void>;
}

/**
 * Starts the service; resolves when it is ready.
 *
 * @param failed called when the service can't go on: the process should exit, so that another one takes over
 * @throws ConfigError, FolderLockError, ClusterMismatch, and errors of listening on the port
 */
export async function serve(settings: Settings, log: Log, failed: (error: Error) => void): Promise<Server> {
  const shardsFile =
    settings.shards === undefined ? defaultShards() : readShardsFile(settings.shards, settings.region);
  checkRegion(settings.region, shardsFile.places);
  const secrets = new ServerSecrets(settings, log);
  const auth = new Authenticator(secrets.callers, Date.now, log, settings.rates);
  const peersWarning = openPeersWarning(settings, shardsFile.shards.some(isSharedShard));
  if (peersWarning !== undefined) log.warn({}, peersWarning);
  if (settings.tracesProblem !== undefined) log.warn({}, `no traces are sent: ${settings.tracesProblem}`);
  checkProcessLimits(settings, shardsFile.shards, log);
  sizeThreadPool(settings.workers, shardsFile.shards);
  const outages = new Outages(log, systemClock);
  const names = shardsFile.shards.map(({ name }) => name);
  const hosts = new HostCheck(settings, () => auth.rejections.count('host'));
  const starting = respondWhileStarting(names, outages, hosts);
  const { listener, notice } = chooseListener(settings.front, starting, secrets.certificate);
  const lock = new DataFolderLock(settings.data, log);
  lock.acquireFor(shardsFile.shards);
  // The threads load their code while the shards are opened.
  const pool = new WorkerPool({
    workers: settings.workers,
    entry: new URL(`./worker/thread${extname(import.meta.url)}`, import.meta.url).href,
    onFailure: failed,
  });
  try {
    const port = await listener.listen(settings.host, settings.port);
    const { cluster, plan } = await openShards(settings, shardsFile, outages, log, lock);
    if (notice !== undefined) log.info({}, notice);
    const early = { listener, hosts, port, outages, pool, secrets };
    return await startParts(
      settings,
      new ShardList(plan, settings.region),
      cluster,
      early,
      auth,
      log,
      lock,
      failed,
    );
  } catch (error) {
    await pool.stop();
    await listener.close();
    lock.release();
    throw error;
  }
}

/** The parts that exist before the shards are open. */
interface EarlyParts {
  readonly secrets: ServerSecrets;
  readonly listener: Listener;
  readonly hosts: HostCheck;
  readonly port: number;
  readonly outages: Outages;
  readonly pool: WorkerPool;
}

interface Parts {
  readonly secrets: ServerSecrets;
  readonly identity: ProcessIdentity;
  /** The size of the range of slot numbers. With places, not all numbers are in use. */
  readonly slots: number;
  readonly keeper: KeeperThread;
  readonly pool: WorkerPool;
  readonly front: Front;
  readonly routing: Routing;
  readonly list: ShardList;
  readonly peers: Peers;
  /** Undefined without Redis: cached reads are then served as strong reads. */
  readonly cache: RedisReadCache | undefined;
  /** Undefined if the audit trail is off. */
  readonly audit: AuditThread | undefined;
  /** Undefined if tracing is off. */
  readonly traces: Traces | undefined;
}

async function startParts(
  settings: Settings,
  list: ShardList,
  cluster: ClusterRecord,
  early: EarlyParts,
  auth: Authenticator,
  log: Log,
  lock: DataFolderLock,
  failed: (error: Error) => void,
): Promise<Server> {
  const { settings: shards, names } = list;
  const { secrets, listener } = early;
  const { workers, requestTimeoutMs, data: dataFolder } = settings;
  const progress = new SharedArrayBuffer((workers + 1) * Int32Array.BYTES_PER_ELEMENT);
  const counters = Array.from(
    { length: workers },
    () => new SharedArrayBuffer(WorkerCounters.bytes(LIMITS.shardsMax)),
  );
  const audit = await startAudit(settings, shards, cluster, auth, log);
  const keeper = startKeeper({
    shards,
    progress,
    onLog: (report) => log[report.level](report.fields, report.message),
    onFailure: failed,
  });
  const traces =
    settings.traces &&
    new (await import('./platform/traces/traces.ts')).Traces(settings.traces, VERSION, systemClock, log);
  const writers = [measureEventLoop(), ...counters.map((buffer) => new WorkerCounters(buffer, names))];
  const reports = {
    writers,
    ...createReports(settings, list, cluster, writers, auth, lock, secrets, () => parts),
    traces,
  };
  const parts: Parts = {
    ...createFront(settings, list, cluster, early, auth, reports, audit, log),
    secrets,
    keeper,
    audit,
    traces,
  };
  const { identity, front, cache, slots } = parts;
  try {
    front.serve();
    const setup = {
      process: identity,
      shards,
      slots,
      dataFolder,
      progress,
      requestTimeoutMs,
      cacheConnection: cache?.connection ?? 0,
      hasTrail: audit !== undefined,
      trailsRenewals: settings.auditRenewals,
    };
    await startWorkers(parts, counters, setup, log);
    front.applyQuotas();
    list.start(shardListHost(parts, lock, log));
    await secrets.watch({ front, listener, shards: () => list.current });
    await front.ready();
    return {
      url: listeningUrl(settings, early.port),
      reload: () => void secrets.watcher.poll(true),
      stop: createStop(settings, parts, lock),
    };
  } catch (error) {
    await stopParts(parts);
    throw error;
  }
}

/** The sources of metrics, activity and traces, and the counters of the front and of each worker. */
type Reports = Pick<FrontDependencies, 'metrics' | 'activity' | 'traces'> & {
  readonly writers: readonly WorkerCounters[];
};

/** The parts don't exist yet, so `parts` is called only when a report is requested. */
function createReports(
  settings: Settings,
  { names, settings: shards }: ShardList,
  cluster: ClusterRecord,
  writers: readonly WorkerCounters[],
  auth: Authenticator,
  lock: DataFolderLock,
  secrets: ServerSecrets,
  parts: () => Parts,
): Pick<FrontDependencies, 'metrics' | 'activity'> {
  const sources: MetricsSources = {
    writers,
    shardNames: names,
    slots: slotsInUse(cluster),
    regionsOf: (shard) => shards.find(({ name }) => name === shard)?.place?.regions ?? [],
    sockets: () => parts().front.sockets,
    unownedSlots: () => parts().routing.unowned.count,
    rejections: () => auth.rejections.entries(),
    leaseRenewalErrors: (shard) => parts().keeper.renewalErrors(shard),
    backupPollErrors: () => lock.failedBackupPolls,
    secrets: secrets.watcher,
    cache: settings.redis && (() => parts().cache!),
    audit: (settings.audit ?? settings.kafka) === undefined ? undefined : () => parts().audit!.stages(),
    spansDropped: settings.traces && (() => parts().traces!.dropped),
  };
  const metrics = new Metrics(sources);
  const recorder = new ActivityRecorder(systemClock, () => activityOf(sources));
  recorder.start();
  return {
    metrics: () => metrics.metricsText(),
    activity: (historyMs) => JSON.stringify({ process: parts().identity.id, ...recorder.report(historyMs) }),
  };
}

async function startAudit(
  { audit: folder, auditDays: days, auditMib, kafka, data: dataFolder, requestTimeoutMs }: Settings,
  shards: readonly ShardSettings[],
  { id, secret }: ClusterRecord,
  { rejections }: Authenticator,
  log: Log,
): Promise<AuditThread | undefined> {
  if (folder === undefined && kafka === undefined) return undefined;
  const retention = { days, bytesMax: auditMib * 1024 * 1024 };
  const own = folder === undefined ? undefined : { folder, retention };
  const thread = await AuditThread.start(
    { shards, dataFolder, identity: { cluster: id, secret }, log: own, kafka },
    (level, message, fields) => log[level](fields, message),
    requestTimeoutMs,
  );
  thread.collectRejected(rejections);
  return thread;
}

/** Creates the front, and the parts that it uses: routing, workers and links. */
function createFront(
  settings: Settings,
  list: ShardList,
  cluster: ClusterRecord,
  { listener, hosts, port, outages, pool, secrets }: EarlyParts,
  auth: Authenticator,
  { writers, ...reports }: Reports,
  audit: AuditThread | undefined,
  log: Log,
): Pick<Parts, 'identity' | 'slots' | 'pool' | 'front' | 'routing' | 'list' | 'peers' | 'cache'> {
  const { requestTimeoutMs, workers } = settings;
  const identity = newProcessIdentity(settings, port);
  const { buffers } = pool;
  const collector = new Collector(workers, pool, buffers);
  const routing = newRouting(collector, cluster, list, requestTimeoutMs, identity.id);
  const { slots } = routing;
  routing.unowned.log = log;
  const demand = new SlotDemand(slots, (wanted) => pool.setWantedSlots(wanted));
  routing.onWantedSlots((slots) => {
    demand.update(identity.id, slots);
    network.links.setWantedSlots(slots);
  });
  routing.recordTtlsWith((ttlMs) => pool.recordTtl(ttlMs));
  const network = createNetwork(
    settings,
    {
      cluster: cluster.id,
      process: identity.id,
      get key() {
        return secrets.clusterKey;
      },
    },
    routing,
    networkHandlers(list, pool, demand),
    log,
    (...responses) => front.connections.deliver(...responses),
  );
  const front = new Front({
    settings: { requestTimeoutMs, allowOrigins: allowedOrigins(settings, port), hosts },
    listener,
    outages,
    auth,
    keyedTokens: new KeyedTokens(Buffer.from(cluster.secret, 'hex')),
    routing,
    workers,
    clock: systemClock,
    buffers,
    identity,
    shards: list.settings,
    shardOperations: createOperator(settings, cluster, list, routing),
    ...reports,
    overload: createOverload(collector, writers),
    log,
    quotaWorkers: pool,
    network,
    audit,
  });
  const cache = openReadCache(settings, { ...cluster, slots }, routing, front.connections, log);
  return { identity, slots, pool, front, routing, list, peers: network.links, cache };
}

function newRouting(
  collector: Collector,
  cluster: ClusterRecord,
  { names: shards }: ShardList,
  requestTimeoutMs: number,
  process: string,
): Routing {
  const places = cluster.places && new Places(cluster.places);
  const slots = places?.slots ?? cluster.slots;
  const hashKey = parseHashKey(cluster.hashKey);
  return new Routing(collector, {
    slots,
    places,
    hashKey,
    shards,
    requestTimeoutMs,
    process,
    clock: systemClock,
  });
}

/** @param writers the counters of the front, followed by those of the workers */
function createOverload({ sent }: Collector, [front, ...workers]: readonly WorkerCounters[]): Overload {
  const loads = workers.map((counters, worker) => ({
    sent: () => sent[worker],
    decided: () => counters.decided,
  }));
  return new Overload(loads, systemClock, (kind) => front.countOp(kind, CODES.overloaded.wire));
}

function allowedOrigins({ allowOrigin, tls }: Settings, port: number): string[] {
  return [...allowOrigin, ...ownOrigins(port, tls !== undefined)];
}

function networkHandlers(
  list: ShardList,
  pool: WorkerPool,
  demand: SlotDemand,
): Pick<FrontNetwork, 'isOpen' | 'setReachable' | 'setSilent' | 'setSuspects' | 'peerWants'> {
  return {
    isOpen: () => list.isShared,
    setReachable: (reachable, place) => pool.setReachable(reachable, place),
    setSilent: (processes) => pool.setSilent(processes),
    setSuspects: (suspects) => pool.setSuspects(suspects),
    peerWants: (process, slots) => demand.update(process, slots),
  };
}

function createOperator(
  { data: dataFolder }: Settings,
  { id: cluster }: ClusterRecord,
  list: ShardList,
  routing: Routing,
): ShardOperator {
  const randomHex = (bytes: number): string => randomBytes(bytes).toString('hex');
  return new ShardOperator({ cluster, list, routing, dataFolder, clock: systemClock, randomHex });
}

/** Creates the links to the other processes of the cluster. */
function createNetwork(
  settings: Settings,
  identity: PeerIdentity,
  routing: Routing,
  handlers: Pick<FrontNetwork, 'isOpen' | 'setReachable' | 'setSilent' | 'setSuspects' | 'peerWants'>,
  log: Log,
  deliver: Deliver,
): FrontNetwork & { readonly links: Peers } {
  const randomBytesInto = (bytes: Uint8Array): void => void randomFillSync(bytes);
  const links = new Peers({
    identity,
    requestTimeoutMs: settings.requestTimeoutMs,
    clock: systemClock,
    open: openWebSocket,
    routing,
    deliver,
    defer: (run) => void setImmediate(run),
    random: Math.random,
    randomBytes: randomBytesInto,
    log,
  });
  routing.forwardTo(links);
  return { links, identity, randomBytes: randomBytesInto, ...handlers };
}

async function startWorkers(
  { pool, keeper, front, list, audit }: Parts,
  counters: readonly SharedArrayBuffer[],
  setup: Omit<WorkerSetup, 'keeperPort' | 'counters'>,
  log: Log,
): Promise<void> {
  const onMessage = (worker: number, message: WorkerMessage): void => {
    if (message.kind === 'log') log[message.level](message.fields, message.message);
    else if (message.kind === 'plan') list.follow(message.plan);
    else if (message.kind === 'rejected') audit?.rejected('lock_held', message.rejected);
    else if (message.kind === 'socketsElsewhere') front.socketQuotas.setElsewhere(message);
    else front.workerMessage(worker, message);
  };
  const starts = counters.map((buffer, worker) => {
    const { port1, port2 } = new MessageChannel();
    keeper.addWorker(worker, port1);
    return pool.start(worker, { ...setup, keeperPort: port2, counters: buffer }, onMessage);
  });
  await Promise.all(starts);
}

/** Connects the shard list to the parts that must react when an operator changes the shards. */
function shardListHost({ pool, keeper, audit, list }: Parts, lock: DataFolderLock, log: Log): ShardListHost {
  return {
    prepare: (shard) => {
      engineOf(shard).checkSettings?.(shard);
      lock.acquireFor([shard]);
    },
    publish: (change) => {
      keeper.setShards(change.shards);
      pool.setShards(change);
      audit?.setShards(list.current.filter(({ name }) => !change.removed.includes(name)));
    },
    log,
  };
}

/** Returns the function that stops the process. Further calls return the same promise. */
function createStop(settings: Settings, parts: Parts, lock: DataFolderLock): () => Promise<void> {
  const { front, pool, list } = parts;
  let stopped: Promise<void> | undefined;
  const stop = async (): Promise<void> => {
    // Load balancers keep idle connections, and send requests over them until their next check.
    const balancersUpdated = list.isShared ? sleep(systemClock, LIMITS.balancerCheckMs) : undefined;
    front.rejectClients();
    await pool.handOverSlots();
    await front.drain(settings.requestTimeoutMs + LIMITS.stallMs);
    await stopParts(parts, balancersUpdated);
    lock.release();
  };
  return () => (stopped ??= stop());
}

/**
 * @param balancersUpdated resolves once load balancers have noticed the shutdown; the front stays open until
 * then
 */
async function stopParts(parts: Parts, balancersUpdated?: Promise<void>): Promise<void> {
  const { pool, peers, front, keeper, audit, traces } = parts;
  parts.secrets.watcher.stop();
  await pool.stop();
  peers.close();
  await Promise.all([audit?.stop(), front.peersLeft(LIMITS.peersLeaveMs), balancersUpdated]);
  await Promise.all([front.close(), keeper.stop(), traces?.close()]);
}
