/**
 * Starts and stops a Holdfast process. Startup:
 *
 *   lock the data folder ─► threads ─► listen ─► open the shards ─► stored API keys ─► front ─► workers
 *
 * The port opens before the shards do, so that health probes can report what startup is waiting for. The
 * front serves requests before the workers start, because the workers publish the address at which other
 * processes reach this one. Shutdown:
 *
 *   tell the peers ─► send clients away ─► hand slots over ─► finish open requests ─► stop workers, links, front
 *
 * The port stays open until the workers have stopped, because a process that starts meanwhile must reach their slots.
 * A gateway takes the same steps, with `Gateway` in place of the workers and the keeper.
 */
import { randomBytes } from 'node:crypto';
import { extname } from 'node:path';
import { MessageChannel } from 'node:worker_threads';
import type { RedisReadCache } from './api/cache/read-cache.ts';
import { WorkerPool } from './worker/channel/pool/pool.ts';
import { AuditThread } from './audit/audit.ts';
import { type AuditTrail, AuditUnavailable } from './audit/query.ts';
import { sleep, systemClock, within } from './platform/clock.ts';
import type { Settings } from './platform/config/settings.ts';
import { CODES } from './platform/errors.ts';
import { checkRegion } from './platform/config/places.ts';
import { ownOrigins } from './platform/config/urls/address.ts';
import type { Callers } from './platform/config/access/keys.ts';
import { digestOf } from './platform/config/access/keys-digest.ts';
import { defaultShards, readShardsFile, type ShardsFile } from './platform/config/shards.ts';
import { Authenticator } from './api/identity/auth.ts';
import type { Identity } from './api/identity/identity.ts';
import { Balancer } from './api/balance/balancer.ts';
import type { RouteLayout } from './api/transports/sockets/routes-event.ts';
import { Front, type FrontSettings } from './api/wiring/front.ts';
import { atEndOfTurn } from './api/transports/listeners/turn.ts';
import { type DiagnosisSources, FrontCore } from './api/wiring/front-core.ts';
import { COUNTED_PROBLEMS } from './api/health/problems.ts';
import { HostCheck } from './api/transports/http/host-check.ts';
import { type ClaimCounts, countClaims, expireClaims } from './api/multi-step/expire.ts';
import { Outages } from './cluster/routing/outages.ts';
import { callOwner } from './api/relay/owner-call.ts';
import { type Owners, RelayedTrail } from './api/relay/relayed-trail.ts';
import { ServerSecrets } from './api/wiring/reload.ts';
import { chooseListener } from './api/transports/listeners/choose-listener.ts';
import type { Listener } from './api/transports/listeners/listener.ts';
import { respondWhileStarting } from './api/transports/http/starting.ts';
import type { ProcessIdentity, WorkerMessage } from './worker/channel/messages.ts';
import { failureTimes } from './platform/failure-times.ts';
import { watchDescriptors } from './platform/resources/descriptors.ts';
import { MemoryLimitWatcher, systemMemoryBytes } from './platform/resources/memory-limit.ts';
import { stopTimes } from './platform/stop-times.ts';
import { sizeHeaps, workerHeap } from './platform/v8/heap-sizes.ts';
import { validateLimits } from './platform/config/limit-relations.ts';
import { LIMITS } from './platform/limits.ts';
import { activityOf } from './platform/metrics/activity.ts';
import { ActivityRecorder } from './platform/metrics/activity-recorder.ts';
import { WorkerCounters } from './platform/metrics/counters.ts';
import { JobMetrics } from './platform/metrics/jobs.ts';
import { TimeoutMetrics } from './platform/metrics/timeouts.ts';
import { Metrics, type MetricsSources } from './platform/metrics/registry.ts';
import { resourceUses } from './platform/metrics/space.ts';
import type { ProcessActivity } from './protocol/responses.ts';
import { listeningUrl, newProcessIdentity } from './cluster/peers/own-identity.ts';
import { derivedKeyOf } from './cluster/peers/handshake.ts';
import { checkAdvertised } from './cluster/peers/probe.ts';
import { webSocketTransport } from './cluster/peers/transport.ts';
import { openReadCache } from './api/cache/open.ts';
import { openShards } from './cluster/admin/open-shards.ts';
import { Finalizer } from './cluster/admin/finalizer.ts';
import { ClusterKeys } from './cluster/admin/keys/cluster-keys.ts';
import { ShardList, type ShardListHost } from './cluster/admin/shard-list.ts';
import { ShardOperator } from './cluster/admin/shard-operator.ts';
import { slotShardsOf, slotsToMoveOf } from './cluster/admin/shards-report.ts';
import { GatewayDirectory } from './cluster/gateway/directory.ts';
import { Gateway } from './cluster/gateway/gateway.ts';
import { checkRole } from './cluster/gateway/joining.ts';
import { KeyedTokens } from './protocol/keyed-token.ts';
import { defaultShardsOfServer } from './storage/default-shards.ts';
import { engineOf, isSharedShard } from './storage/engines.ts';
import { DataFolderLock, sizeThreadPool } from './storage/local-shards.ts';
import type { KeeperThread } from './storage/keeper/keeper.ts';
import { openStore } from './storage/open.ts';
import { checkProcessLimits } from './storage/process-limits.ts';
import { parseHashKey } from './storage/slots/hash.ts';
import { Places, slotsInUse } from './storage/slots/places.ts';
import type { ClusterRecord } from './storage/slots/records.ts';
import { startKeeper } from './storage/keeper/start.ts';
import type { Traces } from './platform/traces/traces.ts';
import { VERSION } from './platform/version.ts';
import type { Log } from './platform/log.ts';
import type { UpgradeGate } from './platform/upgrade-gate.ts';

export interface Server {
  readonly url: string;
  /** Reloads all secrets at once. After a failure, it logs the error and keeps the old ones. */
  reload(): void;
  /**
   * Rejects new requests, hands over the slots, finishes open requests and ends the terms. Locks stay
   * held. It resolves within the stop timeout, and the process must exit then.
   */
  stop(): Promise<void>;
}

/** A server with the controls of `holdfast test-server`. They are calls within the process: no route leads to them. */
export interface TestServer {
  readonly url: string;
  replaceCallers(callers: Callers): void;
  count(namespace: string, name: string): Promise<ClaimCounts>;
  /** See `expireClaims`. */
  expire(namespace: string, name: string): Promise<number>;
}

/** What exists before the port and the shards are open. */
interface Prepared {
  readonly settings: Settings;
  readonly log: Log;
  readonly shardsFile: ShardsFile;
  readonly secrets: ServerSecrets;
  readonly auth: Authenticator;
  readonly outages: Outages;
  readonly hosts: HostCheck;
  readonly listener: Listener;
  /** A message for the log about the choice of the listener. */
  readonly notice: string | undefined;
  readonly lock: DataFolderLock;
  readonly pool: WorkerPool | Gateway;
}

/** Adds what is known once the port and the shards are open. */
interface Context extends Prepared {
  readonly port: number;
  readonly cluster: ClusterRecord;
  readonly list: ShardList;
  readonly upgrade: UpgradeGate;
  readonly identity: ProcessIdentity;
  /** Undefined if the process runs without API keys. */
  readonly keys: ClusterKeys | undefined;
}

/** Adds the parts that the front's requests and reports use. */
interface Services extends Context {
  /** Heartbeats of the workers and the main thread, which the keeper reads. */
  readonly progress: SharedArrayBuffer;
  /** The memory of each worker's counters. A gateway has one set, for the states of its shards. */
  readonly counters: readonly SharedArrayBuffer[];
  readonly memoryLimit: MemoryLimitWatcher;
  /** Undefined if the audit trail is off. */
  readonly audit: AuditThread | undefined;
  /** Undefined in a gateway. */
  readonly keeper: KeeperThread | undefined;
  readonly gateways: GatewayDirectory;
  readonly finalizer: Finalizer;
  readonly jobs: JobMetrics;
  readonly timeouts: TimeoutMetrics;
  /** Undefined if tracing is off. */
  readonly traces: Traces | undefined;
  readonly core: FrontCore;
  /** Undefined without Redis: cached reads are then served as strong reads. */
  readonly cache: RedisReadCache | undefined;
}

type Offers = Pick<FrontSettings, 'offersEarlyReleases'>;

interface Parts extends Services {
  readonly front: Front;
}

const randomHex = (bytes: number): string => randomBytes(bytes).toString('hex');

/**
 * Starts the service; resolves when it is ready.
 *
 * @param failed called when the service can't go on: the process should exit, so that another one takes over
 * @throws ConfigError, FolderLockError, ClusterMismatch, and errors of listening on the port
 */
export async function serve(settings: Settings, log: Log, failed: (error: Error) => void): Promise<Server> {
  const shardsFile =
    settings.shards === undefined
      ? defaultShardsOfServer(settings)
      : readShardsFile(settings.shards, settings.region);
  const parts = await open(settings, shardsFile, log, failed);
  const descriptors = watchDescriptors(systemClock, log);
  let stopped: Promise<void> | undefined;
  return {
    url: listeningUrl(settings, parts.port),
    reload: () => void parts.secrets.watcher.poll(true),
    stop: () => (stopped ??= stopInTime(parts).finally(() => descriptors.cancel())),
  };
}

/**
 * Like `serve`, but with a single slot. Fencing tokens then rise from one test's namespace to the next, and a
 * session has all its locks in one stub, so they expire together. It offers no early releases, or a client that
 * outlives its service would delay its process's exit, to wait for a confirmation.
 */
export async function serveTests(
  settings: Settings,
  log: Log,
  failed: (error: Error) => void,
): Promise<TestServer> {
  const { port, front, core } = await open(settings, { ...defaultShards(), slots: 1 }, log, failed, {
    offersEarlyReleases: false,
  });
  return {
    url: listeningUrl(settings, port),
    replaceCallers: (callers) => void front.replaceCallers(callers),
    count: (namespace, name) => countClaims(core.coordinators.calls, namespace, name),
    expire: (namespace, name) => expireClaims(core.coordinators.calls, namespace, name),
  };
}

async function open(
  settings: Settings,
  shardsFile: ShardsFile,
  log: Log,
  failed: (error: Error) => void,
  offers: Offers = {},
): Promise<Parts> {
  validateLimits(LIMITS);
  const prepared = prepare(settings, shardsFile, log, failed);
  const { outages, listener, notice, lock, pool } = prepared;
  let keys: ClusterKeys | undefined;
  try {
    const port = await listener.listen(settings.host, settings.port);
    const { cluster, plan, upgrade } = await openShards(settings, shardsFile, outages, log, lock);
    if (notice !== undefined) log.info({}, notice);
    const list = new ShardList(plan, settings.region);
    lock.setShards(plan.shards);
    const context = {
      ...prepared,
      port,
      cluster,
      list,
      upgrade,
      identity: newProcessIdentity(settings, port),
    };
    keys = followKeys(context);
    await keys?.follower.start();
    const services = await startServices({ ...context, keys }, failed);
    const parts = { ...services, front: createFront(services, offers) };
    await start(parts);
    return parts;
  } catch (error) {
    await Promise.all([pool.stop(), keys?.follower.stop()]);
    await listener.close();
    await lock.release();
    throw error;
  }
}

/** Reads and checks the configuration, locks the data folder and creates the worker threads. */
function prepare(
  settings: Settings,
  shardsFile: ShardsFile,
  log: Log,
  failed: (error: Error) => void,
): Prepared {
  checkRegion(settings.region, shardsFile.places);
  checkRole(settings.role, shardsFile.shards);
  const secrets = new ServerSecrets(settings, log);
  const auth = new Authenticator(secrets.callers, Date.now, log, settings.rates);
  if (settings.tracesProblem !== undefined) log.warn({}, `no traces are sent: ${settings.tracesProblem}`);
  checkProcessLimits(settings, shardsFile.shards, log);
  sizeThreadPool(settings.workers, shardsFile.shards);
  const outages = new Outages(log, systemClock);
  const names = shardsFile.shards.map(({ name }) => name);
  const hosts = new HostCheck(settings, () => auth.rejections.count('host'));
  const starting = respondWhileStarting(names, outages, hosts);
  const { listener, notice } = chooseListener(settings, starting, secrets.certificate);
  const lock = new DataFolderLock(settings.data, log, failed);
  lock.acquireFor(shardsFile.shards);
  sizeHeaps();
  // The threads load their code while the shards are opened.
  const pool =
    settings.role === 'gateway'
      ? new Gateway()
      : new WorkerPool({
          workers: settings.workers,
          heap: workerHeap(settings.memoryLimitBytes ?? systemMemoryBytes(), settings.workers),
          entry: new URL(`./worker/thread${extname(import.meta.url)}`, import.meta.url).href,
          onFailure: failed,
        });
  return { settings, log, shardsFile, secrets, auth, outages, hosts, listener, notice, lock, pool };
}

function followKeys({
  settings,
  cluster,
  identity,
  list,
  secrets,
  auth,
  log,
}: Omit<Context, 'keys'>): ClusterKeys | undefined {
  if (settings.keys === undefined) return undefined;
  return new ClusterKeys({
    cluster: cluster.id,
    process: identity.id,
    shards: list,
    openStore: (shard) => openStore(shard, settings.data),
    address: identity.address,
    file: auth.sources,
    digest: () => secrets.callers && digestOf(secrets.callers),
    randomHex,
    clock: systemClock,
    log,
  });
}

async function startServices(context: Context, failed: (error: Error) => void): Promise<Services> {
  const { settings, list, cluster, log } = context;
  const { workers } = settings;
  const progress = new SharedArrayBuffer((workers + 1) * Int32Array.BYTES_PER_ELEMENT);
  const counters = Array.from(
    { length: Math.max(1, workers) },
    () => new SharedArrayBuffer(WorkerCounters.bytes(LIMITS.shardsMax)),
  );
  const audit = await startAudit(context);
  const keeper =
    settings.role === 'gateway'
      ? undefined
      : startKeeper({
          shards: list.settings,
          progress,
          leaseMs: failureTimes(settings.failureTimeoutMs).leaseMs,
          onLog: (report) => log[report.level](report.fields, report.message),
          onFailure: failed,
        });
  const traces =
    settings.traces &&
    new (await import('./platform/traces/traces.ts')).Traces(settings.traces, VERSION, systemClock, log);
  const core = createCore(context, counters);
  const memoryLimit = new MemoryLimitWatcher(settings.memoryLimitBytes, systemClock, log);
  core.coordinators.waits.watches.memoryLimitBytes = memoryLimit.bytes;
  const { routing, connections } = core;
  const cache = openReadCache(settings, { ...cluster, slots: routing.slots }, routing, connections, log);
  const gateways = new GatewayDirectory(list, (shard) => openStore(shard, settings.data), systemClock);
  const finalizer = new Finalizer({
    gate: context.upgrade,
    process: core.settings.identity,
    shards: () => list.current.filter(isSharedShard),
    openStore: (shard) => openStore(shard, settings.data),
    clock: systemClock,
    log,
  });
  core.cluster.upgradeDetail = () => finalizer.detail;
  return {
    ...context,
    progress,
    counters,
    memoryLimit,
    audit,
    keeper,
    gateways,
    finalizer,
    jobs: new JobMetrics(),
    timeouts: new TimeoutMetrics(systemClock, log),
    traces,
    core,
    cache,
  };
}

async function startAudit({ settings, list, cluster, log }: Context): Promise<AuditThread | undefined> {
  const { audit: folder, auditDays: days, auditMib, data: dataFolder, requestTimeoutMs } = settings;
  const kafka = settings.role === 'owner' ? settings.kafka : undefined;
  if (kafka !== settings.kafka) log.info({}, 'a gateway ignores --kafka: the owners publish the audit trail');
  if (folder === undefined && kafka === undefined) return undefined;
  const retention = { days, bytesMax: auditMib * 1024 * 1024 };
  const own = folder === undefined ? undefined : { folder, retention };
  return AuditThread.start(
    {
      shards: list.settings,
      dataFolder,
      identity: { cluster: cluster.id, secret: cluster.secret },
      isGateway: settings.role === 'gateway',
      log: own,
      kafka,
    },
    (level, message, fields) => log[level](fields, message),
    requestTimeoutMs,
  );
}

function trailOf({ settings, core, audit, log }: Services): AuditTrail | undefined {
  if (settings.role === 'owner') return audit;
  const unavailable = (cause: string | undefined): Error =>
    new AuditUnavailable(`this gateway could not query the audit log of an owner (${cause})`);
  const owners: Owners = {
    living: () => core.routing.map.living(),
    call: (owner, call) => callOwner(core, owner, call, unavailable),
  };
  const own = audit?.responses && { address: core.settings.identity.address, queries: audit.responses };
  return new RelayedTrail(owners, own, log);
}

function diagnosisSources(
  { settings, list, secrets }: Context,
  counters: Services['counters'],
): DiagnosisSources {
  const workers = counters.map((buffer) => new WorkerCounters(buffer, list.names));
  return {
    expectOwners: settings.expectOwners,
    expiries: () => secrets.watcher.report().flatMap(({ expiries }) => Object.entries(expiries)),
    pausedMoves: (routing) =>
      list.plan.paused ? slotsToMoveOf(list, routing, slotShardsOf(list, routing)) : 0,
    openSurvey: (shard) => engineOf(shard).openMemberSurvey?.(shard),
    fullShards: () =>
      list.names.filter((name, i) => name !== '' && workers.some((one) => one.size(i)?.noSpace)),
  };
}

function createCore(context: Context, counters: Services['counters']): FrontCore {
  const { settings, identity, cluster, list, upgrade, secrets, keys, pool, outages, log } = context;
  const places = cluster.places && new Places(cluster.places);
  return new FrontCore({
    identity,
    layout: { slots: places?.slots ?? cluster.slots, places, hashKey: parseHashKey(cluster.hashKey) },
    shards: list,
    upgrade,
    requestTimeoutMs: settings.requestTimeoutMs,
    clock: systemClock,
    defer: atEndOfTurn,
    transport: webSocketTransport({
      cluster: cluster.id,
      process: identity.id,
      get key() {
        return secrets.clusterKey;
      },
      derivedKey: derivedKeyOf(cluster.secret),
    }),
    follower: pool,
    workers: pool instanceof WorkerPool ? pool : undefined,
    outages,
    keys,
    diagnosis: diagnosisSources(context, counters),
    log,
  });
}

function routeLayoutOf({ settings, cluster, core }: Services): RouteLayout | undefined {
  if (!settings.directRouting || settings.role === 'gateway') return undefined;
  const places = cluster.places ?? [{ name: '', slots: cluster.slots }];
  return { process: core.settings.identity.id, hashKey: core.settings.layout.hashKey, places };
}

/** The last two parts have only the series that the caller may see. */
async function metricsPage(
  metrics: Metrics,
  { jobs, timeouts, auth }: Services,
  identity: Identity,
): Promise<string> {
  const parts = await Promise.all([
    metrics.metricsText(),
    jobs.metricsText((namespace, name) => identity.monitorsJob(namespace, name)),
    timeouts.metricsText((counts) => identity.monitorsPrincipal(counts), auth.lockingPrincipals()),
  ]);
  return parts.join('\n');
}

function createFront(services: Services, offers: Offers): Front {
  const { settings, port, cluster, list, core, counters, listener, hosts, auth, traces } = services;
  const audit = trailOf(services);
  if (audit !== undefined) auth.rejections.reportTo(audit);
  const own = new WorkerCounters(new SharedArrayBuffer(WorkerCounters.bytes(0)), []);
  core.stalls.onDelay = (ms) => own.recordLoopDelay(ms);
  const writers = [own, ...counters.map((buffer) => new WorkerCounters(buffer, list.names))];
  services.audit?.followSlots((shard) => slotsOwnedIn(shard, writers));
  core.routing.countError = (kind, code) => own.countOp(kind, CODES[code].wire);
  core.cluster.space = () => resourceUses(writers.slice(1), list.names);
  services.audit?.followSpace(core.cluster.space);
  const sources = metricsSources(services, writers);
  const balancer = new Balancer(core, settings.balanceConnections === 'on');
  const metrics = new Metrics({ ...sources, balancing: balancer.counts });
  const recorder = new ActivityRecorder(systemClock, () => activityOf(sources));
  recorder.start();
  const allowOrigins = [...settings.allowOrigin, ...ownOrigins(port, settings.tls !== undefined)];
  let { restore = 0 } = cluster;
  return new Front({
    core,
    clusterId: cluster.id,
    restore: () => restore,
    settings: { allowOrigins, hosts, routes: routeLayoutOf(services), ...offers },
    listener,
    auth,
    keyedTokens: new KeyedTokens(Buffer.from(cluster.secret, 'hex')),
    metrics: (identity) => metricsPage(metrics, services, identity),
    activity: (historyMs) =>
      JSON.stringify({
        process: core.settings.identity.id,
        slots: core.routing.ownedCount,
        standby: settings.standby,
        shed: core.overload.state.shedCallers,
        ...recorder.report(historyMs),
      } satisfies ProcessActivity),
    shardOperations: new ShardOperator({
      cluster: cluster.id,
      list,
      routing: core.routing,
      gateways: services.gateways,
      dataFolder: settings.data,
      clock: systemClock,
      randomHex,
      onRestored: (count) => (restore = count),
      keys: services.keys?.operations,
    }),
    gateways: () => services.gateways.list(),
    balancer,
    acceptsPeers: () => list.isShared,
    audit,
    traces,
  });
}

function slotsOwnedIn(shard: string, [, ...workers]: readonly WorkerCounters[]): number {
  return workers.reduce((sum, worker) => sum + worker.slotsOwned(worker.shardNames.indexOf(shard)), 0);
}

function metricsSources(services: Services, writers: readonly WorkerCounters[]): MetricsSources {
  const { cluster, list, core, auth, keeper, lock, secrets, cache, audit, traces } = services;
  return {
    writers,
    shardNames: list.names,
    slots: slotsInUse(cluster),
    memoryLimitBytes: () => services.memoryLimit.bytes,
    regionsOf: (shard) => list.settings.find(({ name }) => name === shard)?.place?.regions ?? [],
    sockets: () => core.socketQuotas.total,
    unownedSlots: () => core.routing.unowned.count,
    overload: () => core.overload.state,
    health: () => core.health.decision,
    upgrade: () => ({ isFinal: services.upgrade.isFinal, outdated: services.finalizer.outdated }),
    rejections: () => auth.rejections.entries(),
    leaseRenewalErrors: (shard) => keeper?.renewalErrors(shard) ?? 0,
    backupPollErrors: () => lock.failedBackupPolls,
    keySyncErrors: () => services.keys?.follower.errors ?? 0,
    secrets: secrets.watcher,
    problems: {
      kinds: COUNTED_PROBLEMS,
      current: () => core.cluster.problems(),
      errors: () => core.diagnosis?.errors ?? 0,
    },
    cache: cache && (() => cache),
    audit: audit && (() => audit.stages()),
    spansDropped: traces && (() => traces.dropped),
  };
}

/** Resolves when the process is ready. After a failure, everything is stopped again. */
async function start(parts: Parts): Promise<void> {
  const { settings, front, core, pool, auth, list, secrets, listener, log } = parts;
  try {
    front.serve();
    if (pool instanceof Gateway) startGateway(pool, parts);
    else await startWorkers(pool, parts);
    core.setQuotas(auth.quotas);
    parts.memoryLimit.start((bytes) => {
      core.coordinators.waits.watches.memoryLimitBytes = bytes;
      if (pool instanceof WorkerPool) pool.setMemoryLimit(bytes);
    });
    list.start(shardListHost(parts));
    parts.finalizer.start();
    await secrets.watch({ front, listener, shards: () => list.current });
    await core.ready();
    if (settings.role === 'owner' && settings.advertise !== undefined && list.isShared)
      void checkAdvertised(core.settings.transport.identity, core.settings.identity, log);
  } catch (error) {
    await stopParts(parts);
    throw error;
  }
}

async function startWorkers(pool: WorkerPool, parts: Parts): Promise<void> {
  const { settings, keeper, core, list, audit, cache, progress, counters } = parts;
  const setup = {
    process: core.settings.identity,
    shards: list.settings,
    slots: core.routing.slots,
    dataFolder: settings.data,
    progress,
    upgrade: parts.upgrade.memory,
    requestTimeoutMs: settings.requestTimeoutMs,
    cacheConnection: cache?.connection ?? 0,
    hasTrail: audit !== undefined,
    trailsRenewals: settings.auditRenewals,
    hasStandby: settings.standby === 'on',
    memoryLimitBytes: parts.memoryLimit.bytes,
  };
  const onMessage = (worker: number, message: WorkerMessage): void => dispatch(parts, worker, message);
  const starts = counters.map((buffer, worker) => {
    const { port1, port2 } = new MessageChannel();
    keeper?.addWorker(worker, port1);
    return pool.start(worker, { ...setup, keeperPort: port2, counters: buffer }, onMessage);
  });
  await Promise.all(starts);
}

function startGateway(gateway: Gateway, parts: Parts): void {
  const { settings, core, list, counters } = parts;
  gateway.start(list.settings, {
    process: core.settings.identity,
    clock: systemClock,
    counters: new WorkerCounters(counters[0], list.names),
    emit: (message) => dispatch(parts, 0, message),
    layout: parts.cluster,
    planVersion: () => list.plan.version,
    onRestored: () => core.routing.shardRestored(),
    shardOf: (slot) => core.routing.shardOf(slot),
    openStore: (shard) => openStore(shard, settings.data),
    openRenewer: (shard) => engineOf(shard).openLeaseRenewer!(shard, LIMITS.gatewayLeaseMs / 3),
  });
}

function dispatch(
  { core, list, audit, jobs, timeouts, log }: Parts,
  worker: number,
  message: WorkerMessage,
): void {
  if (message.kind === 'log') log[message.level](message.fields, message.message);
  else if (message.kind === 'plan') list.follow(message.plan);
  else if (message.kind === 'rejected') audit?.rejected('lock_held', message.rejected);
  else if (message.kind === 'jobs') jobs.receive(message.source, message.report);
  else if (message.kind === 'timeouts') timeouts.receive(message.report);
  else core.workerMessage(worker, message);
}

/** Connects the shard list to the parts that must react when an operator changes the shards. */
function shardListHost({
  settings,
  core,
  pool,
  keeper,
  gateways,
  audit,
  list,
  lock,
  log,
}: Parts): ShardListHost {
  return {
    prepare: (shard) => {
      checkRole(settings.role, [shard]);
      engineOf(shard).checkSettings?.(shard);
      lock.acquireFor([shard]);
    },
    publish: (change) => {
      const kept = list.current.filter(({ name }) => !change.removed.includes(name));
      lock.setShards(kept);
      keeper?.setShards(kept);
      pool.setShards(change);
      for (const name of change.removed) core.shardRemoved(name);
      audit?.setShards(kept);
      if (change.removed.length > 0) void gateways.close();
    },
    log,
  };
}

function stopInTime(parts: Parts): Promise<void> {
  const { stopTimeoutMs } = parts.settings;
  return within(stopTimeoutMs, stop(parts), () =>
    parts.log.warn({ stopTimeoutMs }, 'the stop timeout has passed, so the process exits now'),
  );
}

async function stop(parts: Parts): Promise<void> {
  const { settings, front, core, list, listener, lock } = parts;
  const { dismissalMs, handoverMs } = stopTimes(settings.stopTimeoutMs);
  const deadline = systemClock.now() + handoverMs;
  const acceptsPeers = settings.role === 'owner' && list.isShared;
  if (!acceptsPeers) listener.rejectConnections();
  core.announceStop();
  // Load balancers keep sending requests until their next check.
  const balancersUpdated = list.isShared ? sleep(systemClock, LIMITS.balancerCheckMs) : undefined;
  await within(dismissalMs, Promise.all([front.dismissClients(), balancersUpdated]));
  await core.leave(deadline);
  await stopParts(parts);
  await lock.release();
}

async function stopParts(parts: Parts): Promise<void> {
  const { core, front, listener, keeper, audit, traces } = parts;
  parts.secrets.watcher.stop();
  parts.memoryLimit.stop();
  await Promise.all([parts.finalizer.stop(), core.stopWorkers()]);
  listener.rejectConnections();
  await Promise.all([audit?.stop(), core.peersLeft(LIMITS.peersLeaveMs)]);
  await Promise.all([
    front.close(),
    keeper?.stop(),
    parts.gateways.close(),
    parts.keys?.follower.stop(),
    traces?.close(),
  ]);
}
