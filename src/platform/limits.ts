/**
 * The limits that users, several files or the tests depend on. Each has its unit at the end of its name and its reason in the comment. A
 * request that exceeds a limit is rejected before any work is done for it. config/limit-relations.ts checks what
 * they assume about each other.
 */

const KiB = 1024;
const MiB = 1024 * KiB;

export const LIMITS = {
  // ---- locks and sessions, as clients see them
  /** Name, owner and metadata are kept in memory and in the journal, so they are small. */
  nameBytesMax: 512,
  ownerBytesMax: 256,
  metadataBytesMax: 1 * KiB,
  /** A lock token is 16 bytes when it is a UUID, else 22–64 characters. */
  tokenBytesMax: 64,
  tokenBytesMin: 22,
  /** A shorter TTL leaves too little time to renew. */
  ttlMsMin: 1_000,
  /** One day. The longest TTL in use is also how long a lost shard's locks stay blocked. */
  ttlMsMax: 86_400_000,
  ttlMsDefault: 30_000,
  /**
   * TTLs up to this length are not recorded in the shards, so the slots of a lost shard stay blocked for at
   * least this long. Most TTLs are 10–60 s.
   */
  ttlUnrecordedMs: 60_000,
  /** The longest TTL of a claim that is released early, which is how late a crash can then free it. */
  earlyTtlMsMax: 60_000,
  /** A waiting acquire keeps its request open, so the wait is bounded. */
  waitMsMax: 300_000,
  /** Permits of a semaphore, and holders of a shared lock. The response to a get lists them all. */
  holdersMax: 10_000,
  /** Size of the holder list in the response to a get. Further holders are listed without metadata. */
  stateEntriesBytesMax: 1 * MiB,
  /** Waiters for one lock. The whole queue may be searched when the lock becomes free. */
  waitersMax: 1_000,
  /** A get lists only the front of the queue: about 10 KiB. */
  waitersShownMax: 100,
  /** Shorter waits count in no cycle: the unrelated calls of two processes often cross for a moment. */
  cycleWaitMsMin: 5_000,
  /** Nobody can acquire a lock during its lock delay, so the delay is bounded. */
  lockDelayMsMax: 300_000,
  /** Namespace and principal are stored with every claim. */
  namespaceBytesMax: 64,
  principalBytesMax: 64,
  /** The reason for a forced release, which is kept in the journal. */
  reasonBytesMax: 256,
  /** The key of a firing. */
  firingKeyBytesMax: 512,
  /**
   * API keys per process. The main thread parses the keys file, also on reload, which takes 0.2–0.5 s at this
   * size.
   */
  keysMax: 1_000,
  /** Name prefixes per API key. Every lock name is compared with all of them. */
  keyPrefixesMax: 64,
  /**
   * Identity providers in the keys file, rules per provider, and claims per rule. All are written by hand.
   */
  issuersMax: 16,
  issuerRulesMax: 256,
  ruleClaimsMax: 8,
  /** Tolerated clock skew of an identity provider. An expired access token is accepted for this long. */
  leewayMsMax: 300_000,
  /** An access token (JWT) that lists 40 groups is about 3 KiB. */
  accessTokenBytesMax: 8 * KiB,
  /** Largest configurable rate limit and quota, far above what a process can serve. */
  requestsPerSecondMax: 10_000_000,
  quotaMax: 100_000_000,
  /** How often the public keys of an issuer are read again, and how long that may take. */
  issuerKeysEveryMs: 600_000,
  issuerKeysTimeoutMs: 5_000,
  issuerKeysBytesMax: 1 * MiB,
  /** Length of the Idempotency-Key header. A UUID with a long prefix fits. */
  idempotencyKeyBytesMax: 255,
  /** How long an ended claim with an Idempotency-Key is remembered. */
  idempotencyWindowMs: 300_000,
  /** Claims per session, all of which are released when the session ends. */
  sessionLocksMax: 100_000,
  /**
   * A session that uses more slots becomes wide (docs/internals/sessions.md). That takes about as long as
   * joining this many slots one by one.
   */
  narrowSessionSlotsMax: 16,
  /** Locks per page of a listing, to keep a response small. */
  listLimitMax: 1_000,
  listLimitDefault: 100,

  // ---- requests
  /** Size of request headers that arrive in several packets. An access token must fit. */
  headerBytesMax: 16 * KiB,
  /** A body is buffered and parsed in one piece on the main thread. Batches have a larger limit. */
  bodyBytesMax: 64 * KiB,
  batchBytesMax: 1 * MiB,
  batchOpsMax: 1_000,
  /** Nesting depth of a JSON body. 1 KiB of metadata inside a batch can reach 513 levels. */
  bodyDepthMax: 520,
  /** Invalid fields that one error response lists. */
  problemsMax: 32,
  /**
   * Requests per JSON frame. At most 50,000 valid requests fit in a frame, but ten times as many invalid
   * ones.
   */
  frameRequestsMax: 65_536,
  /** The packed state of a lock with one holder is smaller than this. Larger states count toward the next two limits. */
  smallStateBytesMax: 2 * KiB,
  /**
   * Total size of the large states in the response to one batch, frame or listing. The largest possible state
   * is 7 MB as JSON.
   */
  requestLargeStatesBytesMax: 8 * MiB,
  /** Total size of the large states held by all open batches of a process. */
  processLargeStatesBytesMax: 64 * MiB,
  /** How much of an oversized body is read and discarded before the connection is closed. */
  bodyBytesSkippedMax: 8 * MiB,
  /** Buffers of all bodies that a process is still reading: 64 of the largest batches, or 3 KiB for each socket. */
  unfinishedBodiesBytesMax: 64 * MiB,
  /** Size of a WebSocket frame, in both the JSON and the binary protocol. */
  frameBytesMax: 1 * MiB,
  /** Default and range of the `request-timeout-ms` setting. The default outlasts a failover. */
  requestTimeoutMsDefault: 8_000,
  requestTimeoutMsMin: 100,
  requestTimeoutMsMax: 60_000,
  /** Default and range of the `stop-timeout` setting. The default carries overlapping stops with ten million locks. */
  stopTimeoutMsDefault: 300_000,
  stopTimeoutMsMin: 1_000,
  stopTimeoutMsMax: 3_600_000,
  /** How much longer than the stop timeout our supervisors wait, so that a stalled process can still exit. */
  supervisorMarginMs: 10_000,

  // ---- overload (api/admission/overload/)
  /** Undecided ops of one worker, from which on frames wait. About 10 ms of its work. */
  backlogOpsMax: 8_192,
  /** And their size: about one commit. Ops with much metadata would otherwise take dozens of commits to pass. */
  backlogBytesMax: 1 * MiB,
  /** Ops that the main thread admits in one event-loop turn: about 3 ms. */
  turnOpsMax: 4_096,
  /** A shard or link that has not responded for this long is down, and its ops no longer count as a backlog. */
  outageAfterMs: 1_000,
  /** Open ops of a process, from which on frames wait while no destination works. */
  stalledOpsMax: 2_048,
  /** Forwards that may be on their way to a nearby owner: from all senders together, and at least from each. */
  unreadForwardsMax: 2_048,
  unreadForwardsMin: 32,
  /** More may be on their way for each further millisecond of a link's round trip. */
  forwardsPerMs: 256,
  /** The requests that may wait in a process: as many as in a worker, which is 4 s at 66,667 ops/s. */
  queuedOpsMax: 262_144,
  queuedBytesMax: 64 * MiB,
  /** While shedding, this many requests may wait, for this long. It ends when nothing was shed for `shedCalmMs`. */
  shedQueuedOpsMax: 16_384,
  shedAgeMs: 100,
  shedCalmMs: 300,
  /** A queue that returns soon afterwards may stand for this long. That of a pause of the machine is gone sooner. */
  shedAgainMs: 500,
  /** Upkeep may fill each of these bounds this many times, or once less beyond its share. New work once or twice. */
  upkeepHeadroom: 3,
  /** That share: the upkeep of one principal or address between two sweeps. */
  upkeepShareOps: 512,
  /** How long a renewal may wait for its connection's earlier new work. */
  renewalWaitMs: 250,
  /** Ops of light callers that are admitted without room, between two sweeps. Twice as many at their usual rate. */
  lightOpsMax: 512,
  /** Callers with fewer requests per second are light. As much of any caller's usual rate is never held against it. */
  lightCallerRate: 256,
  /** Principals, addresses and HTTP connections whose demand is remembered. */
  flowsMax: 20_000,
  /** Principals with their own series of `holdfast_shed_total`. */
  shedPrincipalsMax: 100,

  // ---- front
  /** WebSockets per process. Each costs a file descriptor and buffers. */
  socketsMax: 20_000,
  /** Open requests per socket: one second's worth at 131,072 ops/s. */
  socketRequestsMax: 131_072,
  /** Open requests per process, about 300 B each or 150 MB in all. More are rejected with `overloaded`. */
  processRequestsMax: 524_288,
  /** Unsent bytes that a slow client may accumulate before its socket is closed. */
  socketBackpressureBytesMax: 16 * MiB,
  /** A silent WebSocket is closed after this time, so that dead clients don't hold sockets. */
  socketIdleSecondsMax: 120,
  /** A socket with queued waits is pinged after this much silence. The official clients ping sooner. */
  waiterPingMs: 1_500,
  /** Its waits are passed over after this much silence, until the client responds. */
  waiterSilenceMs: 5_000,
  /** How long `node:http` waits for the next request, its headers, or a stalled client. uWebSockets.js has the same limit built in. */
  httpIdleMsMax: 10_000,
  /** How long `node:http` waits for a whole request, so that a trickling body can't hold a connection. */
  httpRequestReadMsMax: 60_000,
  /** Open waits per process and per socket, and as many watches. Each keeps its request, about 500 B. */
  standingMax: 131_072,
  socketStandingMax: 16_384,
  /** A log of waits without a first response holds about 16,000. */
  firstAttemptsBytes: 2 * MiB,
  firstAttemptLogsMax: 16,
  /**
   * Delay before a wait or watch is resent after its owner was lost. It doubles with each failure, up to
   * `resumeMsMax`.
   */
  resumeMs: 20,
  resumeMsMax: 500,
  /**
   * Concurrent calls for one request that spans many slots. The keep-alive of a large session needs thousands
   * of calls.
   */
  fanOutMax: 512,
  /** Pairs of a session and a run of 32 slots that the front caches: about 10 MiB. */
  knownSessionSlotsMax: 131_072,
  /** Size at which a batch is sealed before the event-loop turn ends. */
  batchSealBytes: 128 * KiB,
  /**
   * Batches in flight per worker. The next batch is sent when the worker picks one up or when it is full, so
   * a busy worker receives a few large batches.
   */
  batchesInFlightMax: 2,
  /**
   * How long a worker processes batches before it checks for responses from its shards. On a saturated worker
   * an op waits two or three such turns. Shorter turns make rounds smaller and lower the throughput.
   */
  workerTurnMs: 10,
  /**
   * Shared-memory mailboxes of `batchSealBytes`, per worker and direction. If none is free, the batch is
   * cloned, which is slower.
   */
  mailboxes: 16,
  /** Buffers of `batchSealBytes` that a thread keeps for reuse: 4 MiB. */
  spareBuffersMax: 32,

  /**
   * How long a stopping process keeps a WebSocket open to respond to pending requests. It is short because
   * the client can't renew its other locks meanwhile.
   */
  closeGraceMs: 1_000,

  // ---- worker
  /**
   * Ops that may queue in a worker, per shard, while the shard is unresponsive or the journal entry is full.
   * Also bounds the ops that wait in routing for an owner.
   */
  waitingOpsMax: 262_144,
  /**
   * The unprocessed rest of a batch stays in the batch's buffer if it is at least this large, and is copied
   * otherwise. At most a quarter of a buffer.
   */
  waitingBatchBytesMin: 16 * KiB,
  /** With its keys and framing, this much stays below 1 MiB, nginx's default limit. etcd's is 1.5 MiB. */
  txnPayloadBytesMax: 1_000 * KiB,
  /** A commit is filled with checkpoint chunks up to this size. It may always carry one. */
  commitBytesMax: 1_000 * KiB,
  /** Size of the effects in one journal entry. The rest of a commit is for checkpoints. */
  entryBytesMax: 640 * KiB,
  /** Size of a journal entry whose commit also carries its audit records, which can be twice as large. */
  auditedEntryBytesMax: 256 * KiB,
  /** Expiries and postponed grants fill a share of this much of an entry, because requests wait meanwhile. */
  backgroundEntryBytes: 256 * KiB,
  /** Expiries that found a round full and go first in the next one. Others are retried at each tick. */
  postponedExpiriesMax: 4_096,
  /** After a commit was rejected for its size, entries and checkpoint chunks shrink, but not below this. */
  commitPartBytesMin: 16 * KiB,
  /** A term ends after this many failures, spanning this time, that no outage of the store explains. */
  commitFailuresMin: 5,
  commitFailingMs: 10_000,
  /** Number and total size of the responses of one round, which are held in memory until its commit. */
  roundResponsesMax: 65_536,
  roundResponseBytesMax: 8 * MiB,
  /** How long a round with only early releases waits for an op whose caller needs a commit. */
  earlyLingerMs: 5,
  /**
   * Above this many responses per round, in all workers of a process together, callers wait for the CPU and not for the
   * store. An interim response would then cost more than it saves.
   */
  earlyRoundResponsesMax: 200,
  /** How long a socket holds the final response to an early release, so that it can share a frame. */
  confirmationHoldMs: 10,
  /** Size of the lock states sent to watchers in one round. The remaining watchers get a later state. */
  roundWatchBytesMax: 4 * MiB,
  /** How often a worker checks for expired claims and requests. A claim is freed at most this late. */
  workerTickMs: 20,
  /** Tick interval of an idle worker, unless a claim expires sooner. Far shorter than the worker's lease. */
  workerIdleTickMs: 200,
  /** How long a worker scans slots for listings and the busiest locks before it lets other ops pass. */
  scanStepMs: 2,
  /** Listings that one process runs at once, and that may wait there. Every other expensive route has as many. */
  expensiveReadsRunningMax: 8,
  expensiveReadsWaitingMax: 1_024,
  /** Rows read for one page of a listing. Beyond this the page ends early, with a cursor. */
  listRowsMax: 50_000,
  /** The first step of a listing queries this many terms. Each step may render about this many pages. */
  listTermsMin: 4,
  /** Bytes of one page of a listing. Beyond this the page ends early, with a cursor. */
  listPageBytesMax: 1 * MiB,
  /**
   * Once a commit has taken this long, the worker stops deciding ops, so that it can reject them without any
   * effect.
   */
  stallMs: 250,
  /** Round trips that a worker may have in flight to one shard. */
  pipelineDepthMax: 4,
  /**
   * A worker may have one round trip in flight for each multiple of this time that the fastest one takes.
   * etcd reorders commits that arrive close together, and each commit costs CPU time.
   */
  pipelineStepMs: 5,
  /** The fastest round trip is remembered for at least this long, so that load is not taken for distance. */
  pipelineWindowMs: 30_000,
  /**
   * Checkpoints and effects that a worker loads per step of a takeover. A step blocks the worker for about 50
   * ms.
   */
  takeoverStepBytes: 2 * MiB,
  /** Time after the last step of a takeover until its slots get new checkpoints. Waiting requests go first. */
  takeoverQuietMs: 1_000,
  /** The pace of those checkpoints. After an outage all workers write them, which must not make etcd slow. */
  inheritedBytesPerMs: 4 * KiB,
  /** Rows whose TTLs a worker restarts at a time after a takeover, which takes about 1 ms. */
  ttlRestartRowsMax: 4_096,
  /** Rows that are counted for the quotas as soon as their slots come or go, which takes up to 10 ms. */
  usageRowsAtOnceMax: 32_768,
  /** Further rows are counted in steps. They match those of the TTLs, which bring the rows into the CPU's cache. */
  usageStepRows: 4_096,
  /** The share of a worker's time for bulk work (worker/shard/background-budget.ts). */
  backgroundShare: 1 / 4,
  /** A step in which the process was paused delays the next one by at most this. */
  backgroundDebtMsMax: 500,
  /** A standby takes a step at least this often, even while other work uses up that share. */
  backgroundRestMsMax: 50,
  /** How often a standby checks its copies against the slot records, and loads the missing ones. */
  standbyCheckMs: 500,
  /** The interval while all copies are current, and no term or slot record seems to have changed. */
  standbySettledCheckMs: 3_000,
  /** Checkpoints and effects that a standby applies before it yields to requests: about 1 ms of work. */
  standbyStepBytes: 64 * KiB,
  /** Entries in a standby's first page of a journal: what a busy owner commits between two reads. */
  standbyPageEntries: 256,
  /** No further copy is loaded once the process uses this part of its memory limit. */
  standbyLoadMemoryShare: 0.6,
  /** At this part all copies are dropped. The rest is for what the process allocates until the next check. */
  standbyDropMemoryShare: 0.75,
  /** Pause in loading after copies were dropped for lack of memory or for damaged data. */
  standbyRestMs: 60_000,
  /** Pause in loading after a term has ended, until its requests have been served. */
  standbyQuietMs: 2_000,
  /** A slot with fewer rows saves nothing for undoing its effects, because loading it again is cheap. */
  undoRowsMin: 16,
  /** Bounds the old rows of a round. A row is about eight times as large as the effect that ends it. */
  undoBytesPerEntryByte: 8,
  /** If a worker could not read a shard for this long, the leases of all workers may have expired. */
  outageMsMin: 2_500,
  /** After such an outage, successors leave the slots of ended terms to their workers for this long. */
  retakeMs: 1_500,
  /** Checkpoints of this size are worth loading in the background, and after a start or outage by all workers. */
  largeLoadBytesMin: 4 * MiB,
  /** A starting worker waits 1 ms for other processes for this many bytes, which is a fraction of their load time. */
  startWaitBytesPerMs: 100 * KiB,
  startWaitMsMax: 2_000,
  /** Slots are loaded in groups with checkpoints of about this size, so a request waits for little besides its own. */
  takeoverGroupBytes: 128 * KiB,
  /** A waiter loses its queue position if its client has not reattached this long after a takeover. */
  reattachMs: 5_000,
  /** Claims of an atomic batch end after this time if the batch is not confirmed. */
  unconfirmedMs: 10_000,
  /** `Retry-After` for a request that was rejected because its shard is unavailable. */
  retryAfterMs: 250,
  /** Checkpoints are split into chunks of this size, so that one fits in any commit. */
  checkpointChunkBytes: 192 * KiB,
  /** Slots are checkpointed once the journal exceeds both this size and the size of the state. */
  journalBytesMax: 64 * MiB,
  /**
   * Journal entries of a shard's living terms together: five per slot. Each is a key that etcd keeps in memory and
   * a successor reads. With fewer, unbatched ops would need more than one checkpoint per five commits.
   */
  journalEntriesMax: 20_480,
  /** A large state gets more entries, so that its checkpoints add at most this much per entry on average. */
  checkpointBytesPerEntry: 4 * KiB,
  /** Entries are counted in steps, so that most small commits carry neither a checkpoint nor a deletion. */
  journalStepEntries: 32,
  /** While group checkpoints spare a successor most of the journal, it may be this many times as long. */
  coveredJournalFactor: 3,
  /** Every group checkpoint is rewritten after this much journal, but at most once in this time. */
  journalReplayBytes: 512 * KiB,
  groupCycleMs: 2_000,
  /** The time in which each slot has one turn: at most 512 checkpoints per second in a whole cluster. */
  checkpointCycleMs: 8_000,
  /** Turns per commit. Each commit with checkpoints wakes every worker, and a commit with many is slow. */
  pacedCheckpointsMin: 4,
  pacedCheckpointsMax: 16,
  /**
   * Smallest share of a shard's space that a worker gets. With less, it would trim its journal constantly.
   */
  workerSpaceBytesMin: 16 * MiB,
  /** A worker looks for obsolete journal entries each time the journal has grown by this much. */
  journalTrimBytes: 2 * MiB,
  /**
   * Journal entries deleted per commit. etcd needs about 12 µs for each, and thousands become obsolete at
   * once.
   */
  journalTrimEntries: 32,
  /** Checkpoint data that a commit may carry, or the size of its journal entry if that is larger. */
  checkpointShareBytes: 64 * KiB,
  /** Size of the audit records that a commit carries in addition to its journal entry. */
  trailEntryBytesMax: 512 * KiB,
  /** Size of one slot's state, which a takeover has to load. */
  slotBytesMax: 64 * MiB,
  /**
   * Memory of the claims in the up to 512 slots that share an arena. An arena can be twice as large, which
   * leaves space for free blocks of the wrong sizes.
   */
  arenaBytesMax: 2_048 * MiB,
  /** An arena of this size gets no more slots, so that a takeover never has to copy one. */
  arenaSharedBytesMax: 128 * MiB,
  /** Ended tokens that each slot remembers; the oldest are forgotten first. */
  endedTokensMax: 65_536,

  // ---- shard
  /**
   * TTL of a term's lease with the default failure timeout. It ends the terms of a dead process that is not
   * evicted sooner.
   */
  leaseTtlMs: 4_000,
  /** How often a process reads which terms are alive, where it must know that soon. */
  termPollMs: 200,
  /** The poll interval while a process is alone on a shard, or has no slots there. */
  termPollAloneMs: 1_000,
  /** If more term keys have changed since the last read, all are read in pages. */
  changedTermsMax: 500,
  /** A worker reads a shard itself if the first worker is silent for this long: well before a lease ends. */
  feedSilenceMs: 2_000,
  /** The interval for slot records while slots lack a living owner and the watch shows no new one. */
  recordPollOrphanedMs: 1_000,
  recordPollMs: 10_000,
  /**
   * The interval for slot records while their watch delivers events. Under load all records have changed, and
   * etcd loads all remaining ones for each page, which delays commits.
   */
  recordPollWatchedMs: 60_000,
  /** How long `shards apply` has to copy a plan to all shards before the workers do it. */
  planRepairAfterMs: 1_000,
  /** How often a process reads the live terms of a shard that only other regions serve. */
  followMs: 2_000,
  /**
   * How long a starting process waits to read the cluster's state from a shard. It exceeds `callTimeoutMs`,
   * whose errors are more specific. A multi-region shard has a longer call timeout, but the process can start
   * without such a shard.
   */
  openingReadMs: 3_200,
  /** How often a process that uses an etcd member in another region retries the members in its own region. */
  nearCheckMs: 5_000,
  /** How often a shard's position is recorded in the other shards. It costs one small write to each. */
  positionEveryMs: 1_000,
  /**
   * How often a worker reads a shard's records of the longest TTLs, and how often one worker records for how
   * long they have been complete.
   */
  ttlRecordsEveryMs: 60_000,
  /**
   * How long a worker waits to read a shard's recorded position from the other shards, before it first serves
   * that shard.
   */
  positionReadMs: 1_000,
  /** Timeouts of a commit and of any other call to a shard. Both are shorter than the lease. */
  commitTimeoutMs: 1_500,
  callTimeoutMs: 3_000,
  /**
   * A write without a response for this long counts as lost if etcd's leader has changed. It is one round
   * trip between distant regions.
   */
  lostWriteMs: 150,
  /** When an etcd member's response to a probe is late. Linux resends a lost packet after 200 ms at the earliest. */
  memberLateMs: 150,
  /** The same for the first response on a new connection, with its TLS handshake. */
  memberConnectLateMs: 450,
  /** Evidence for moving etcd's leader must hold in each of these windows, so that one pause moves nothing. */
  leaderProbeWindows: 3,
  leaderProbeWindowMs: 500,
  /**
   * Interval between pings on a silent connection to etcd, which allows one per 5 s by default. After
   * `too_many_pings` it doubles, until it exceeds the 5 minutes that other gRPC servers demand.
   */
  etcdPingMsMin: 5_500,
  etcdPingMsMax: 600_000,
  /** etcd takes 0.1 s to check a password, or seconds with a high --bcrypt-cost, and does so for every thread that starts. */
  loginTimeoutMs: 20_000,
  /** Comparisons, and operations, per transaction: etcd's default limit. */
  txnOpsMax: 128,
  /** Size of one page of a range read. Responses over 4 MiB fail. */
  pageBytesMax: 1 * MiB,
  /** Entries in a takeover's first page of a journal or of group checkpoints, before their size is known. */
  takeoverFirstPageEntries: 8,
  /** Keys per request when looking for the terms that have a journal or a trail. An idle term has one key. */
  termSearchKeys: 16,
  /**
   * How often Holdfast checks whether to compact etcd's history. At least this much history is always kept.
   */
  compactEveryMs: 1_500,
  /**
   * Compact after this time even without growth, because deletions add history but don't grow the database.
   */
  compactAfterMsMax: 30_000,
  /**
   * Compact after this many commits even without growth. A compaction's time depends on the number of keys, and what is
   * written meanwhile raises the size from which growth counts. Each one would otherwise take longer than the last.
   */
  compactAfterRevisionsMax: 50_000,
  /** A compaction that takes longer is slow: so much is written meanwhile that history may fill much of the store. */
  slowCompactionMs: 5_000,
  /** How long a compaction waits for an etcd member that may be hung. */
  compactionMemberMs: 5_000,
  /** The task of compaction fails each time that it has waited this long for etcd, which goes on regardless. */
  compactionMsMax: 60_000,
  /**
   * If Holdfast is not allowed to compact, it warns once the history is older than this. etcd's own
   * compaction may run only every five minutes.
   */
  historyMsMax: 15 * 60_000,
  /** How often a worker checks how full the store is. */
  statusEveryMs: 5_000,
  /** How often a worker deletes what ended terms left in the store. */
  sweepEveryMs: 30_000,
  /** A dead term's journal is deleted in steps with pauses, because etcd commits nothing during a deletion. */
  sweepStepEntries: 256,
  sweepPauseMs: 20,
  /**
   * A background task is reported after this many consecutive failures spanning this time. An etcd election
   * is over sooner.
   */
  taskFailuresMin: 3,
  taskFailingMs: 5_000,
  /** A worker's counters have a fixed size, with space for this many background tasks and their names. */
  tasksMax: 32,
  taskNamesBytesMax: 1_024,
  /** Free disk space that embedded shards keep for ending locks. It fits a few of the largest commits. */
  diskReserveBytes: 4 * MiB,
  /** After a failed write, how often the embedded store tests whether its disk accepts writes again. */
  diskProbeMs: 1_000,

  // ---- audit trail
  /** How often a reader polls for new entries. */
  trailPollMs: 1_000,
  /** Entries per page. The store ends a page early at about 1 MB. */
  trailPageEntries: 100,
  /**
   * Size of the entries that a reader delivers at once: about 6,000 events. Their objects should die before
   * the garbage collector has to move them.
   */
  trailGroupBytes: 256 * KiB,
  /** The audit log flushes its buffered events at this age or size. A query flushes them immediately. */
  auditGroupMs: 4_000,
  auditGroupBytes: 32 * MiB,
  /** Size of an event's JSON. A record has at most about 2 KiB of strings, and escaping makes a byte six. */
  auditEventBytesMax: 16 * KiB,
  /** Keys per page when looking for a position in a term's entries. One transaction deletes at most a page. */
  trailPageKeys: 500,
  /** How often a process trims a shard's trail while its own readers make no progress. */
  trailTrimMs: 2_000,
  /** Readers that keep up pass an entry within this time. Only an older backlog is read to measure its size. */
  trailMeasureAfterMs: 15_000,
  /** Entries are no longer kept for a reader that has not recorded its position for this long. */
  trailReaderMs: 24 * 3_600_000,
  /**
   * What an entry of the backlog counts for besides its records. A key takes about this much of etcd's memory,
   * which is ten times the records of one op.
   */
  keyOverheadBytes: 512,
  /** Up to this size, entries are kept without checking how full the shard is. */
  trailBytesMin: 8 * MiB,
  /**
   * Size of the entries that an embedded shard keeps for lagging readers. An etcd shard keeps a quarter of
   * its quota.
   */
  trailBytesMax: 256 * MiB,

  /** How often a worker reports its rejections and timeouts, and how many rejections it includes as samples. */
  rejectedEveryMs: 1_000,
  rejectedSamplesMax: 10,
  /**
   * Another process takes over publishing to Kafka after this long without a heartbeat. The publisher sends
   * about five heartbeats in this time.
   */
  publisherMs: 6_000,
  /** How often a publisher reads its share and reports its progress. A change of shares takes two or three polls. */
  publisherPollMs: 500,
  /**
   * Slots per stored key of chain heads: few keys when all slots change, and small values when few do. A share
   * consists of whole keys. It is part of the stored format, so only the simulation may use another value.
   */
  publisherSlotsPerKey: 64,
  /** Keys of chain heads per transaction. A key has at most 8 KiB. */
  publisherHeadsPerTxn: 64,
  /** Processes that share the publishing of one shard. Each of them reads all of its entries. */
  publishersMax: 4,
  /**
   * A publisher loses its work after it has failed for this long while another process could deliver. After an
   * outage of Kafka, every process retries sooner than that.
   */
  publisherFailingMs: 10_000,
  /** Pause between collections of all shards' published heads, about 200 KB per place. Trimming waits for them. */
  summaryMs: 3_000,
  /** Published entries are deleted anyway once they have waited this long for the summary. */
  summaryStallMs: 30_000,
  /** How often a process that sends no events checks that it can reach Kafka. */
  kafkaProbeMs: 2_000,
  /** Interval between signatures of the heads of all audit chains. */
  headsSignMs: 60_000,
  /** Time that a sink has to store the events before a signed head. */
  headsSettleMs: 60_000,
  /** Uncompressed size of the events in one request to Kafka. Brokers accept 1 MB by default. */
  kafkaBatchBytes: 700_000,
  /** Timeout of one request to Kafka, and of a whole send including its retries. */
  kafkaTimeoutMs: 5_000,
  kafkaSendMs: 15_000,
  /**
   * Events per insert of `holdfast audit sink`, about 4 MB. As many again may be buffered for the next
   * insert.
   */
  sinkEventsMax: 10_000,
  /** First and longest delay before a sink retries a failed call to PostgreSQL, Kafka or S3. */
  sinkRetryMsMin: 200,
  sinkRetryMsMax: 2_000,
  /**
   * How often a sink records its progress, and how far that may lag behind a query's time before `--at`
   * reports that it cannot tell.
   */
  sinkProgressMs: 2_000,
  sinkProgressSlackMs: 10_000,
  /** Timeout of a sink's transactions, and of a transaction that counts a whole day's events. */
  postgresTransactionMs: 30_000,
  postgresWholeDayMs: 3_600_000,
  /** How long PostgreSQL keeps events, including restored ones. */
  archiveDays: 7,
  /** How long a stopping process waits for its audit thread. */
  auditStopMs: 4_000,
  /** Delay before a crashed audit thread is restarted. */
  auditRestartMs: 5_000,

  // ---- balancing the clients' connections
  /** How often a process compares its load with the others'. A client keeps its old socket for 2 s after a move. */
  balanceIntervalMs: 3_000,
  /** How long a process's report of its load counts. One report may be missed. */
  loadReportMs: 7_500,
  /** A stopping process sends this many WebSocket clients away in each step, or more if time would run out. */
  dismissedPerStep: 25,
  dismissStepMs: 200,
  /** The handover begins only afterwards, and some supervisors allow just 30 s for the whole stop. */
  dismissMsMax: 5_000,
  /** Then it closes the sockets of clients that can't move. This adds to the outage of those with no other server. */
  dismissClosingMsMax: 2_000,

  // ---- several processes
  /**
   * Minimum time for which a stopping process keeps serving although it is no longer ready: twice the health check
   * interval in deploy/haproxy.
   */
  balancerCheckMs: 1_000,
  /**
   * How long a stopping process waits for its peers to see that its terms have ended. A process that was
   * alone polls only once per second.
   */
  peersLeaveMs: 1_500,
  /** Slots are rebalanced only after the set of live terms has been stable for this long. */
  rebalanceDelayMs: 3_000,
  /** Slots return to their home region after the terms there have been stable for this long. */
  returnHomeMs: 60_000,
  /** Concurrent slot handovers. More would only wait in the new owner's queue. */
  handoversOpenMax: 32,
  /**
   * Concurrent handovers of a stopping process. Twice as many would double each slot's pause and save little
   * time.
   */
  handoversStoppingMax: 128,
  /** Size of the slots that wait for their new owner, which loads this much in about 25 ms. */
  handoverBytesMax: 1 * MiB,
  /** How long a stopping process waits for open requests if its handover has timed out: a few commits. */
  lateDrainMs: 100,
  /** A worker that decides this many ops/s paces its handovers, in steps of this many slots. */
  pacedHandoverOpsMin: 2_000,
  pacedHandoverSlots: 16,
  /** The duration of a paced rebalance. With its delay, it fits into `minReadySeconds` of the manifests. */
  pacedRebalanceMs: 6_000,
  /** Slots that a worker freezes at once to move them to another shard. Each pauses for one commit. */
  movesAtOnceMax: 8,
  /** Their total size, unless one slot is larger: what the new shard takes in one commit. */
  movesAtOnceBytesMax: 192 * KiB,
  /**
   * Total size of the slots that arrived from other shards and are served before they have records. Their
   * checkpoints must fit in the next commit, whatever else it carries.
   */
  arrivedBytesMax: 192 * KiB,
  /** How often a worker looks for slots to move to other shards after it found none. */
  targetsCheckMs: 200,
  /** Default and maximum rate at which the whole cluster moves slots between shards. */
  movesPerSecondDefault: 200,
  movesPerSecondMax: 10_000,
  /**
   * How long an admin command waits for the workers to give up a lost shard. A call to that shard may have to
   * time out first.
   */
  givenUpMs: 10_000,
  /** The largest cluster that `holdfast capacity` plans. Nothing enforces these: each process has a link to every owner. */
  ownersMax: 128,
  gatewaysMax: 512,
  /** How long a dead gateway stays listed, and its sockets count towards quotas. It renews three times as often. */
  gatewayLeaseMs: 6_000,
  /** How long `/v1/cluster` waits for the records of gateways, and a stopping gateway for the removal of its own. */
  gatewayListMs: 500,
  /** How long a gateway may know less about the slots than the owners do. After an outage, it needs up to two polls. */
  staleViewMs: 5_000,
  /** A page of audit events that an owner returns to a gateway. Responses to ops wait behind it on the link. */
  relayedPageBytesMax: 2 * MiB,
  /** Forwarded requests in flight to one peer. */
  peerRequestsMax: 131_072,
  /** Unsent bytes that a slow peer may accumulate before requests for it are rejected. */
  peerBacklogBytesMax: 16 * MiB,
  /** How often a peer link is pinged, and how long it may be silent before it is closed. */
  peerPingMs: 200,
  peerSilenceMs: 2_000,
  peerConnectMs: 250,
  /** Delay before the first reconnect of a broken link. A killed process has closed its port by then. */
  peerProbeMs: 10,
  /**
   * Default and range of the `failure-timeout` setting, which scales the silence and the grace below
   * (platform/failure-times.ts). The shortest leaves time for one late ping.
   */
  failureTimeoutMsDefault: 1_400,
  failureTimeoutMsMin: 500,
  failureTimeoutMsMax: 60_000,
  /** A process is suspected to be frozen after this long without a message: five pings. */
  suspectSilenceMs: 1_000,
  /** Suspects without terms that are remembered, in case they begin new ones while still unreachable. */
  absentSuspectsMax: 64,
  /** How long a suspect has to rebut a vote with a commit: if it has left its address, and if it is silent. */
  goneGraceMs: 50,
  silentGraceMs: 400,
  /** How long an attempt at eviction may take. A lease ends sooner, even across an election of etcd. */
  evictionMsMax: 8_000,
  /** A process that is evicted again within this time gets no slots during a probation. */
  evictionMemoryMs: 120_000,
  /** The first probation, which doubles with each further eviction, and the longest. */
  probationMsMin: 5_000,
  probationMsMax: 20_000,
  /** Delay before a retry after `not_owner` from the owner that the map names. The map or the owner is out of date by about this much. */
  notOwnerRetryMs: 20,
  /** The `not_owner` retry delay doubles up to this value while the map is unchanged. */
  notOwnerRetryMsMax: 500,
  /** A silent peer that still has terms after this long is running, because a lease would have ended. */
  isolatedAfterMs: 6_000,
  /** How often health is sampled (cluster/membership/). */
  healthSampleMs: 100,
  /** How often a gateway pings an owner to which it forwards nothing. Well below `peerSilenceMs`. */
  gatewayPingMs: 1_000,
  /** How many processes probe a shard with which another one has trouble, and how often. */
  shardProbers: 3,
  shardProbeMs: 150,
  /** How long a starting process waits for other processes to take their slots: a lease, and a little more. */
  awaitOwnersMs: 6_000,
  /** A slot that has had no owner for this long is reported: a failover takes about a second once the lease has ended. */
  unownedAfterMs: 10_000,
  /** How often a process checks for slots without an owner. */
  unownedCheckMs: 500,
  /**
   * How long the state that `holdfast shards plan` saw is kept for `holdfast shards apply` to compare with.
   */
  planKeptMs: 30 * 86_400_000,
  /** While a shard can't be used, the log repeats the same message at most this often. */
  outageLogIntervalMs: 60_000,

  // ---- cached reads
  /**
   * Maximum age of the state in the response to a cached read. The rest of the promised second is left for
   * delivery to the client.
   */
  cachedAgeMsMax: 900,
  /**
   * An owner fills the caches of other processes from memory if the state was confirmed at most this long
   * ago. This is a tenth of the time that they keep it.
   */
  cacheFillAgeMsMax: 90,
  /**
   * A read refreshes a cached state of this age. The remaining half of its lifetime is enough even for a slow
   * owner.
   */
  cacheRenewMs: 450,
  /**
   * How long a process serves another process's lock state from its own memory. Short compared with
   * `cachedAgeMsMax`, yet long enough for many reads of a busy lock.
   */
  cacheRecentMs: 200,
  /** Lock states kept in that in-memory cache: typically a few MB, at most 64 MiB. */
  cacheRecentNamesMax: 4_096,
  /** A call to Redis that takes longer counts as failed. Pauses of a busy machine are shorter. */
  cacheCallMsMax: 100,
  /**
   * How long a reading of Redis's clock is extrapolated locally. A reading costs as much as an entry, and the
   * clocks drift by less than 1 ms in this time.
   */
  cacheClockMs: 200,
  /** How often a failed Redis is probed. */
  cacheProbeMs: 250,
  /** Larger lock states are not cached. */
  cacheStateBytesMax: 16 * KiB,

  /** How often processes exchange quota usage, and the maximum number of entries in one exchange (100 KiB). */
  usageEveryMs: 500,
  usageEntriesMax: 2_000,
  /** The shards of each place that carry the exchange, so that one may fail. */
  usageShards: 2,
  /** With more usage records, processes read their sum instead, which is up to one interval older. */
  usageRecordsMax: 8,
  /** A sum that has not been rewritten for three intervals is outdated. */
  usageSumAgeMsMax: 1_500,

  // ---- the log
  /**
   * Parts of a log line in the Elastic Common Schema. Together they stay below 256 KiB, at which the shipper
   * in deploy/elk truncates.
   */
  logFieldsMax: 16,
  logTextCharactersMax: 512,
  logMessageCharactersMax: 4_096,
  logStackCharactersMax: 8_192,
  /** Failed requests that are logged individually per interval. Further failures are only counted. */
  failuresLoggedMax: 10,
  failuresLoggedMs: 10_000,
  /** Failed requests per interval that are examined for causes other than overload. */
  failuresExaminedMax: 1_000,

  // ---- the busiest locks
  /** Entries per response. */
  topLimitMax: 100,
  topLimitDefault: 20,
  topHistoryLimitDefault: 50,
  /** Length of the window in which events are counted. */
  topWindowMs: 300_000,
  topHistoryMinutes: 60,
  /** Locks that a worker tracks in each ranking, contention and rate: 0.5 MiB per ranking. */
  topNamesMax: 1_024,
  /** Events that a worker counts per tick before it switches to sampling. Each takes about 0.1 µs. */
  topCountedPerTick: 256,
  /** Holders listed per lock, oldest first. */
  topHoldersMax: 10,
  /** How long to wait for the responses of all workers and processes. */
  topWaitMs: 1_000,

  // ---- activity history
  /** Interval between samples of the activity counters, and how long all samples are kept. */
  activityStepMs: 10_000,
  activityFineMs: 3_600_000,
  /** Interval between older samples, and how long they are kept. In all about 300 KiB per process. */
  activityCoarseStepMs: 300_000,
  activityHistoryMs: 86_400_000,
  /** Processes whose samples are kept after they have left the cluster. */
  activityDepartedMax: 32,

  // ---- traces
  /** Ended spans that wait for export, a few MiB. Further requests are not traced. */
  spansQueuedMax: 2_048,
  /**
   * Spans per export, which blocks the main thread briefly, and the delay between exports.
   */
  spansBatchMax: 512,
  spansEveryMs: 250,
  /** Log lines wait in memory for a slow reader up to this size. Further lines are dropped. */
  logBacklogBytesMax: 1 * MiB,
  logRetryMs: 50,

  // ---- secrets

  // ---- holdfast doctor, backups and defragmentation
  /** Time limit of one check. Longer than a login to etcd may take. */
  doctorCheckMs: 30_000,
  /** Time limit of one request of a check, and of a quick call to etcd's administrative API. */
  adminCallMs: 10_000,
  /** How long a defragmented member may take to catch up with its cluster. */
  memberCatchUpMs: 60_000,
  /** How often a process with embedded shards looks for backup requests. */
  backupPollMs: 250,
  /** How long a backup and the serving process wait for a sign of life from each other. */
  backupSilenceMs: 15_000,
  /** How long a restore waits for the leases in a snapshot to expire. An election extends them. */
  restoredLeasesMs: 15_000,
  /** The highest floor of fencing tokens after a restore: the year 2223 in µs, which leaves 10^15 below 2^53. */
  tokenFloorMax: 8e15,

  // ---- settings files
  /** People write these files by hand, so a larger one is a mistake. */
  settingsFileBytesMax: 1 * MiB,

  // ---- slots and shards
  /** Each worker has a term and counters for every shard. This many still have about 32 slots each. */
  shardsMax: 128,
  /** The body of a request that changes the shards: 2 KiB for the endpoints and paths of each. */
  shardsBodyBytesMax: 256 * KiB,
  /** Fixed for the life of a cluster, because a lock's slot is a hash of its name. */
  slots: 4_096,
  /** Each place reserves 4,096 slot numbers, and the journal format allows 65,536. */
  placesMax: 16,
  /**
   * Slots of a new multi-region place. Takeover time grows with the number of slots, because each transaction
   * crosses regions.
   */
  slotsOverRegions: 512,
  /** Each worker is a thread with its own heap and its own term on every shard. */
  workersMax: 64,
} as const;

/** How long to wait for a shard. */
export type TimeLimits = { readonly [K in 'stallMs' | 'commitTimeoutMs' | 'callTimeoutMs']: number };

/**
 * Over several regions a commit takes a round trip of up to 0.15 s, and the election of a new
 * leader some seconds.
 */
const OVER_REGIONS: TimeLimits = { stallMs: 1_000, commitTimeoutMs: 3_000, callTimeoutMs: 12_000 };

/** @param regions in how many regions the shard has members */
export function timeLimits(regions: number): TimeLimits {
  return regions > 1 ? OVER_REGIONS : LIMITS;
}

/**
 * How many milliseconds longer than promised the owner keeps a claim. Two clocks
 * may each be off by 250 ppm, and timers are exact to about 10 ms.
 */
export function ttlPadMs(ttlMs: number): number {
  return 10 + ttlMs * 0.0005;
}
