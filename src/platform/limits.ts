/**
 * All limits of the service, each with its unit (at the end of the name) and its
 * reason. A request over a limit is refused before any work is done for it.
 */

const KiB = 1024;
const MiB = 1024 * KiB;

export const LIMITS = {
  // ---- locks and sessions, as clients see them
  nameBytesMax: 512,
  ownerBytesMax: 256,
  metadataBytesMax: 1 * KiB,
  /** A lock token is 16 bytes when it is a UUID, else 22–64 characters. */
  tokenBytesMax: 64,
  tokenBytesMin: 22,
  ttlMsMin: 1_000,
  ttlMsMax: 86_400_000,
  ttlMsDefault: 30_000,
  /** TTLs up to this need no note in the shards, so a lost shard is served again after this time at the earliest. Most TTLs are 10–60 s. */
  ttlUnnotedMs: 60_000,
  waitMsMax: 300_000,
  /** Places of a semaphore, and holders of a shared lock: the answer to a get lists all of them. */
  holdersMax: 10_000,
  /** Bytes of the holders in the answer to a get. Holders beyond this are listed without metadata. */
  stateEntriesBytesMax: 1 * MiB,
  /** Waiters for one lock. The whole queue may be searched when the lock becomes free. */
  waitersMax: 1_000,
  /** Waiters that a get lists: the first ones, about 10 KiB. */
  waitersShownMax: 100,
  lockDelayMsMax: 300_000,
  /** Namespace and principal are stored with every claim. */
  namespaceBytesMax: 64,
  principalBytesMax: 64,
  /** The reason for a forced release, which is kept in the journal. */
  reasonBytesMax: 256,
  /** API keys of a process. The main thread reads their file, also at a reload, which takes 0.2–0.5 s for this many. */
  keysMax: 1_000,
  /** Name prefixes of one API key. Each name is compared with all of them. */
  keyPrefixesMax: 64,
  /** Identity providers in the keys file, rules for each, and claims of a rule: people write them by hand. */
  issuersMax: 16,
  issuerRulesMax: 256,
  ruleClaimsMax: 8,
  leewayMsMax: 300_000,
  /** An access token (JWT). With 40 groups of a user in it, it has about 3 KiB. */
  accessTokenBytesMax: 8 * KiB,
  requestsPerSecondMax: 10_000_000,
  quotaMax: 100_000_000,
  /** Principals, and addresses without a valid key, whose requests are counted: about 100 B each. */
  bucketsMax: 65_536,
  /** Access tokens that are remembered as valid, about 1 KiB each, and that are being checked. */
  accessTokensMax: 16_384,
  accessTokenChecksMax: 1_024,
  /** Bodies that wait while the token of their request is checked, all together. */
  earlyBodiesBytesMax: 32 * MiB,
  /** How often the public keys of an issuer are read again, and how long that may take. */
  issuerKeysEveryMs: 600_000,
  issuerKeysTimeoutMs: 5_000,
  issuerKeysBytesMax: 1 * MiB,
  idempotencyKeyBytesMax: 255,
  /** How long an ended claim with an Idempotency-Key is remembered. */
  idempotencyWindowMs: 300_000,
  sessionLocksMax: 100_000,
  listLimitMax: 1_000,
  listLimitDefault: 100,

  // ---- requests
  /** Headers that arrive in more than one piece. They must have room for an access token. */
  headerBytesMax: 16 * KiB,
  bodyBytesMax: 64 * KiB,
  batchBytesMax: 1 * MiB,
  batchOpsMax: 1_000,
  /** Arrays and objects inside each other in a body. Metadata of 1 KiB in a batch can reach 513 levels. */
  bodyDepthMax: 520,
  /** Wrong fields that one error lists. */
  problemsMax: 32,
  /** Requests in one JSON frame. At most 50,000 valid ones fit, but ten times as many invalid ones. */
  frameRequestsMax: 65_536,
  /** The packed state of a lock with one holder is smaller than this. Larger states count toward the next two limits. */
  smallStateBytesMax: 2 * KiB,
  /** Large states in the response to one batch, frame or listing. The largest possible state has 7 MB as JSON. */
  requestLargeStatesBytesMax: 8 * MiB,
  /** Large states that all open batches of a process hold together. */
  processLargeStatesBytesMax: 64 * MiB,
  /** How much of a too large body is read and dropped before the connection is closed. */
  bodyBytesSkippedMax: 8 * MiB,
  /** A WebSocket frame, of the JSON and the binary protocol. */
  frameBytesMax: 1 * MiB,
  requestTimeoutMsDefault: 8_000,
  requestTimeoutMsMin: 100,
  requestTimeoutMsMax: 60_000,

  // ---- front
  socketsMax: 20_000,
  /** Open requests of one socket: one second of requests at 131,072 ops/s. */
  socketRequestsMax: 131_072,
  /** Open requests of the process; more are refused with `overloaded`. 512 Ki × ~300 B is 150 MB. */
  processRequestsMax: 524_288,
  /** Bytes that may wait to be sent to a slow client before its socket is closed. */
  socketBackpressureBytesMax: 16 * MiB,
  socketIdleSecondsMax: 120,
  /** How long `node:http` waits for the next request, or for its headers. uWebSockets.js has the same limit built in. */
  httpIdleMsMax: 10_000,
  /** How long `node:http` waits for a whole request, so that a trickling body can't hold a connection. */
  httpRequestReadMsMax: 60_000,
  /** Open waits and watches of the process, and of one socket. Each keeps its request, ~500 B. */
  standingMax: 131_072,
  socketStandingMax: 16_384,
  /**
   * New acquires are refused while ops are expected to wait for longer than this before their worker
   * decides them; then reads and others, then renewals. The answer then takes up to two
   * commits, which are long in a busy worker.
   */
  overloadAcquiresMs: 20,
  overloadReadsMs: 40,
  overloadRenewalsMs: 80,
  /** A queue is a standing one if it is still long after acquires were refused for this time. */
  overloadStandingMs: 200,
  /** The bounds for reads and renewals in a standing queue, so that answers come within 100 ms. */
  overloadStandingReadsMs: 30,
  overloadStandingRenewalsMs: 35,
  /** A worker with fewer waiting ops is not full: it decides them in some 10 ms. */
  overloadOpsMin: 2_048,
  /** For how long ops must wait without a break until their worker counts as full. Bursts end sooner. */
  overloadPatienceMs: 1_000,
  /** Until a worker has decided this many ops, its rate says little about its capacity. */
  overloadWarmOps: 131_072,
  /** A worker is full sooner if it was sent more than this burst meanwhile: what one socket may have open. */
  overloadBurstOps: 131_072,
  /** Then its queue must also have grown by the work of so long a time. A smaller lag may be the machine's. */
  overloadGrowthMs: 100,
  /** How often the rate of a full worker is measured. */
  overloadMeasureMs: 200,
  /** A worker that decides nothing for this long waits for its shard. */
  overloadStuckMs: 100,
  /** A worker with few waiting ops for this long is not full any more. */
  overloadCalmMs: 1_000,
  /** Delay before a wait or watch is sent again whose owner was lost. It doubles with each failure, up to `resumeMsMax`. */
  resumeMs: 20,
  resumeMsMax: 500,
  /** Longest delay between two attempts to release a claim that no client knows of. After that the claim ends by its TTL. */
  orphanRetryMsMax: 16_000,
  /** Calls in flight at once for one request to many slots. A keep-alive of a large session has thousands of calls. */
  fanOutMax: 512,
  /** Pairs of session and slot that the front remembers: about 10 MiB. */
  knownSessionSlotsMax: 131_072,
  /** Size at which a batch is sealed before the event-loop turn ends. */
  batchSealBytes: 128 * KiB,
  /** The same for a worker that has no batch: some 100 ops, which take it longer than the front a further batch. */
  batchIdleWorkerBytes: 8 * KiB,
  /** Batches under way to a worker. The next one leaves when one is taken, or when it is full: so a busy worker gets few large ones. */
  batchesInFlightMax: 2,
  /**
   * How long a worker works on batches before it looks for its shards' replies. An op of a full worker
   * waits for two or three such turns; shorter ones make smaller rounds, and lower its rate.
   */
  workerTurnMs: 10,
  /** Boxes of `batchSealBytes` in shared memory, for each worker and direction. What finds none free is cloned, which is slower. */
  mailboxes: 16,
  /** Buffers of `batchSealBytes` that a thread keeps for reuse: 4 MiB. */
  spareBuffersMax: 32,

  /**
   * How long a stopping process keeps a WebSocket open for the answers to open
   * requests. Not longer, because the client can't renew its other locks meanwhile.
   */
  closeGraceMs: 1_000,

  // ---- worker
  /** Ops that wait: in a worker for one shard that doesn't answer or for room in the journal entry, and in routing for an owner. */
  waitingOpsMax: 262_144,
  /** The rest of a batch waits in its own buffer if it has at least this size, else it is copied. This is at most a quarter of a buffer. */
  waitingBatchBytesMin: 16 * KiB,
  /** Journal entry and checkpoint chunks of one commit: etcd refuses requests over 1.5 MiB. */
  commitBytesMax: 1_228_800,
  /**
   * Effects in one journal entry. Larger entries would fit, but their rounds don't
   * fit the processor's caches and so slow down the worker (docs/internals/decisions.md).
   */
  entryBytesMax: 256 * KiB,
  /** Answers of one round, and their bytes. */
  roundResponsesMax: 65_536,
  roundResponseBytesMax: 8 * MiB,
  /** Bytes of lock states for watchers in one round. Watchers beyond this get a later state. */
  roundWatchBytesMax: 4 * MiB,
  /** How often a worker looks for expired claims and requests: a claim is freed at most this late. */
  workerTickMs: 20,
  /** The same for an idle worker with no claim that expires earlier. Far shorter than the worker's lease. */
  workerIdleTickMs: 200,
  /** Rows read for one page of a listing. Beyond this the page ends early, with a cursor. */
  listRowsMax: 50_000,
  /** Bytes of one page of a listing. Beyond this the page ends early, with a cursor. */
  listPageBytesMax: 1 * MiB,
  /** When a commit takes longer than this, the worker decides no more ops: those can then be refused without any effect. */
  stallMs: 250,
  /** Checkpoints and effects that a worker loads at once when it takes slots over: some 50 ms, in which it answers nothing. */
  takeOverStepBytes: 2 * MiB,
  /** Waiters whose client has not come back this long after a takeover lose their place. */
  reattachMs: 5_000,
  /** Claims of an atomic batch end after this time if the batch is not confirmed. */
  unconfirmedMs: 10_000,
  /** `Retry-After` for a client that was refused because a shard can't be used. */
  retryAfterMs: 250,
  checkpointChunkBytes: 256 * KiB,
  /** Slots are checkpointed when the journal is larger than this and than the state. */
  journalBytesMax: 64 * MiB,
  /** Smallest share of a worker in the space of a shard. With less, the worker would trim its journal all the time. */
  workerSpaceBytesMin: 16 * MiB,
  /** Each time the journal has grown by so much, a worker looks for entries that no slot needs. */
  journalTrimBytes: 2 * MiB,
  /** Entries that one commit deletes: etcd takes some 12 µs for each, and thousands become unneeded at once. */
  journalTrimEntries: 32,
  /** Checkpoint bytes that a commit may carry, or as many as its journal entry has if that is more. */
  checkpointShareBytes: 64 * KiB,
  /** Records of the audit trail that one commit carries, beside the journal entry. */
  trailEntryBytesMax: 512 * KiB,
  /** Entries that may wait for their commits before ops have to wait: 8 MiB. Only the end of a huge session or batch makes so many. */
  trailEntriesMax: 16,
  slotBytesMax: 64 * MiB,
  /** Ended tokens that each slot remembers; the oldest are forgotten first. */
  endedTokensMax: 65_536,

  // ---- shard
  leaseTtlMs: 4_000,
  /** How often a worker reads which terms live and which slot records name it. */
  termPollMs: 200,
  /** The same while there is no other process to take slots from or hand slots to. */
  termPollAloneMs: 1_000,
  recordPollMs: 10_000,
  /** How often a process reads the living terms of a shard that only other regions serve. */
  followMs: 2_000,
  /**
   * How long a starting process waits for what a shard says about the cluster. It is longer than
   * `callTimeoutMs`, whose errors say more, except over regions: there the process can begin without that shard.
   */
  openingReadMs: 3_200,
  /** How often a process that uses an etcd member in another region tries those in its own again. */
  nearCheckMs: 5_000,
  /** How often one worker looks in which region the leader of a shard is: a call to each member. */
  leaderCheckMs: 5_000,
  /** How often it is remembered elsewhere how far a shard is: a small write to each other shard. */
  positionEveryMs: 1_000,
  /** How often a worker reads what a shard knows of the longest TTLs, and one notes for how long that has been complete. */
  ttlRecordsEveryMs: 60_000,
  /** How long a worker waits for those who remember it, before it serves a shard for the first time. */
  positionReadMs: 1_000,
  commitTimeoutMs: 1_500,
  callTimeoutMs: 3_000,
  /** A write without an answer for this long counts as lost if etcd has another leader now: one round trip between far regions. */
  lostWriteMs: 150,
  /** For how long a process that stops waits for a shard that does not answer. An election of etcd takes up to 2 s. */
  stopSilenceMs: 3_000,
  /** etcd takes 0.1 s to check a password, or seconds with a high --bcrypt-cost, and does so for every thread that starts. */
  loginTimeoutMs: 20_000,
  /** Compares, and operations, of one transaction: etcd's default limit. */
  txnOpsMax: 128,
  /** One page of a range read: replies over 4 MiB fail. */
  pageBytesMax: 1 * MiB,
  /** How often Holdfast looks whether to compact the history in etcd. So much of it is always kept. */
  compactEveryMs: 1_500,
  /** It compacts when the database has grown by this factor: then etcd reads three bytes for each that was written. */
  compactAtGrowth: 1.5,
  /** And after this time in any case: deletions make history, but no growth. */
  compactAfterMsMax: 30_000,
  /** How long the end of a compaction is waited for: enough for a million keys. */
  compactionMsMax: 60_000,
  /** Where Holdfast may not compact: it warns when the history is older than this. etcd's own compaction may run every five minutes. */
  historyMsMax: 15 * 60_000,
  /** How often a worker asks how full the store is. */
  statusEveryMs: 5_000,
  /** How often a worker deletes what ended terms left in the store. */
  sweepEveryMs: 30_000,
  /** A background task is reported after this many failures in a row, over this time. An election of etcd is shorter. */
  taskFailuresMin: 3,
  taskFailingMs: 5_000,
  /** Addresses of one host name of etcd that are used: seven members, each with IPv4 and IPv6, fit. */
  addressesPerNameMax: 16,
  /** The embedded store stops writing when its disk has less free space: room for a few of the largest commits. */
  diskReserveBytes: 4 * MiB,
  /** After a failed write, how often the embedded store tests whether its disk accepts writes again. */
  diskProbeMs: 1_000,

  // ---- audit trail
  /** How often a reader looks for new entries. */
  trailPollMs: 1_000,
  /** Entries of one page. The store ends a page earlier when it has about 1 MB. */
  trailPageEntries: 100,
  /** Entries that a reader delivers at once: some 6,000 events. As objects they should end before the garbage collector has to move them. */
  trailGroupBytes: 256 * KiB,
  /** The audit log writes what it has taken when that is so old, or so much. A question doesn't wait for it. */
  auditGroupMs: 4_000,
  auditGroupBytes: 32 * MiB,
  /** Positions that a reader remembers, so that it can delete what all readers have passed: one a second for a quarter of an hour, then fewer. */
  trailMarksMax: 1_024,
  /** Nothing is kept for a reader that has not been heard of for this long. */
  trailReaderMs: 24 * 3_600_000,
  /** Up to this, a shard keeps entries without asking how full it is. */
  trailBytesMin: 8 * MiB,
  /** Entries that an embedded shard keeps for readers that don't follow. etcd: a quarter of its quota. */
  trailBytesMax: 256 * MiB,

  /** How often rejections are published, and how many of each worker are told one by one. */
  rejectedEveryMs: 1_000,
  rejectedSamplesMax: 10,
  /** The process that publishes to Kafka says three times in this time that it is there; after it another one takes over. */
  publisherMs: 6_000,
  /** How often the heads of all chains are signed, and how long a sink has to bring the events before them. */
  headsSignMs: 60_000,
  headsSettleMs: 60_000,
  /** Texts of events in one request to Kafka, whose brokers take 1 MB by default. */
  kafkaBatchBytes: 700_000,
  /** Time limit of a request to Kafka, and of sending events with its retries. */
  kafkaTimeoutMs: 5_000,
  kafkaSendMs: 15_000,
  /** A consumer that has neither joined its group nor fetched for this long is replaced. Empty fetches take 5 s. */
  kafkaStallMs: 30_000,
  /** How often a sink checks its topics for added partitions. */
  kafkaTopicCheckMs: 3_000,
  /** `holdfast audit sink`: events of one insert, about 4 MB, and as many that may wait for the next one. */
  sinkEventsMax: 10_000,
  /** A sink that has not been heard of for this long has died, and others read its partitions. Brokers allow no less. */
  sinkSessionMs: 6_000,
  /** Delay before a sink tries again what PostgreSQL, Kafka or S3 refused: at first, and at most. */
  sinkRetryMsMin: 200,
  sinkRetryMsMax: 2_000,
  /** How often a sink records how far it has got, and how far that may trail a query's time before `--at` cannot tell. */
  sinkProgressMs: 2_000,
  sinkProgressSlackMs: 10_000,
  /** How long a stopping sink waits for work in progress. */
  sinkStopMs: 8_000,
  postgresConnectMs: 10_000,
  /** Time limit of a sink's transaction, and of one that counts the events of a whole day. */
  postgresTransactionMs: 30_000,
  postgresWholeDayMs: 3_600_000,
  /** How often a sink makes the tables of coming days, and archives old ones. */
  archiveEveryMs: 60_000,
  /** How long PostgreSQL keeps events, and those that were brought back. */
  archiveDays: 7,
  /** How long dropping a day waits for readers. Inserts and queries wait behind it. */
  dropDayLockMs: 500,
  /** Delay before the next attempt to archive a day that a reader or another sink is busy with. */
  archiveRetryMs: 5_000,
  /** One sink archives at a time; another takes over when it has not renewed its lease for this long. */
  archiveLeaseMs: 15_000,
  /** Text of a part of an archived day, before it is compressed: a part is built in memory. */
  archivePartCharacters: 64 * MiB,
  s3ConnectMs: 5_000,
  s3RequestMs: 60_000,
  /** Days whose tables exist before their first event. */
  daysAhead: 2,
  /** The audit log is not written while its disk has less free space than this. */
  auditFreeBytesMin: 256 * KiB,
  /** History requests that may wait for the audit thread. */
  auditQueriesMax: 1_000,
  /** How long a stopping process waits for its audit thread. */
  auditStopMs: 4_000,
  /** Delay before an audit thread that has died is started again. */
  auditRestartMs: 5_000,

  // ---- several processes
  /** How long a process that stops answers `draining` at least: twice the interval of the checks in deploy/haproxy. */
  balancerCheckMs: 1_000,
  /** How long it waits for the others to see that its terms are over: one that was alone looks only once a second. */
  peersLeaveMs: 1_500,
  /** Claims of up to 63 slots that are under way at once over several regions. With all of them, some time out. */
  farClaimsAtOnce: 3,
  /** Slots are rebalanced only after the living terms have stayed the same for this long. */
  rebalanceDelayMs: 3_000,
  /** Slots go back to their home region after the terms there have stayed the same for this long. */
  homecomingMs: 60_000,
  /** Slots that are being handed over at once. More would only wait in the new owner's queue. */
  handoversOpenMax: 32,
  /** The same for a process that is stopping. Twice as many would make each slot pause twice as long, and save little time. */
  handoversStoppingMax: 128,
  /** Slots that a worker freezes at once to move them to another shard. Each stands still for one commit. */
  movesAtOnceMax: 8,
  /** Slots from other shards that are served before they have records. Their checkpoints have to fit into the next commit, whatever else it carries. */
  arrivedBytesMax: 320 * KiB,
  /** How often a worker looks for slots to move to other shards after it found none. */
  homesCheckMs: 200,
  /** Slots that all processes together move in a second, if the operator says nothing else, and at most. */
  movesPerSecondDefault: 200,
  movesPerSecondMax: 10_000,
  /** For how long the load of slots is measured before weights are proposed. */
  loadMeasuredMs: 5_000,
  /** How long an operator's command waits for workers that are to say what their slots hold. */
  surveyMs: 2_000,
  /** How long it waits for workers that are to give up a lost shard. A call to that shard may have to time out first. */
  givenUpMs: 10_000,
  /** How long it waits until it is known where all slots are: after a start they get their owners within 6 s. */
  homesKnownMs: 8_000,
  /** Forwarded requests in flight to one peer. */
  peerRequestsMax: 131_072,
  /** Bytes that may wait to be sent to a slow peer before requests for it are refused. */
  peerBacklogBytesMax: 16 * MiB,
  /** How often a link to a peer is pinged, and after how long without any message it is closed. */
  peerPingMs: 500,
  peerSilenceMs: 2_000,
  peerConnectMs: 250,
  /** A process without a link in either direction for so long seems to have died. A broken link is tried again sooner. */
  silentAfterMs: 300,
  /** For how long the checkpoints of such a process stay in memory while its terms live: two leases and some. */
  readAheadKeepMs: 10_000,
  /** The pause after checkpoints were read ahead in vain, so that a link that often breaks costs little. */
  readAheadRestMs: 30_000,
  /** Delay before a retry after `not_owner` from the owner that the map names. The map or the owner is out of date by about this much. */
  notOwnerRetryMs: 20,
  /** The delay doubles up to this while the map stays the same. */
  notOwnerRetryMsMax: 500,
  /** An owner hands its slots over when fewer than half of the other processes have reached it for this long. Longer than a lease: otherwise it could give slots to a process that has just died. */
  isolatedAfterMs: 6_000,
  /** How long a starting process waits for other processes to claim their slots: a lease, and a little more. */
  awaitOwnersMs: 6_000,
  /** A slot that has had no owner for this long is reported: a failover takes about a second once the lease has ended. */
  unownedAfterMs: 10_000,
  /** How often a process looks for such slots. */
  unownedCheckMs: 500,
  /** How long `holdfast shards apply` compares the cluster with what `holdfast shards plan` saw. */
  planKeptMs: 30 * 86_400_000,
  /** While a shard can't be used, the log repeats the same message at most this often. */
  outageLogIntervalMs: 60_000,

  // ---- cached reads
  /** How long ago the state in the answer to a cached read was true, at most. The rest of the second that is promised is for the way to the client. */
  cachedAgeMsMax: 900,
  /** An owner tells the caches of other processes what it remembers, if that was the true state this long ago. A tenth of the time that they keep it. */
  cacheFillAgeMsMax: 90,
  /** A state this old is asked for again when it is read. Half of its time is enough to get it, also from a slow owner. */
  cacheRenewMs: 450,
  /** For how long a process answers with what it was told of another process's lock. Short beside `cachedAgeMsMax`, and long enough for many reads of a busy lock. */
  cacheRecentMs: 200,
  /** How many states it remembers for that: some MB, and 64 MiB at most. */
  cacheRecentNamesMax: 4_096,
  /** A call to Redis that takes longer counts as failed. Pauses of a busy machine are shorter. */
  cacheCallMsMax: 100,
  /** Time between two calls that write: a call costs far more than a name in it, and wakes two processes. */
  cacheWriteMs: 20,
  /** For how long the time that Redis told is counted on here. It costs as much as an entry, and clocks drift apart by less than 1 ms meanwhile. */
  cacheClockMs: 200,
  /** How often a Redis that failed is tried again. */
  cacheProbeMs: 250,
  /** Calls in flight to one Redis. Beyond this, cached reads are answered by the owners. */
  cacheCallsMax: 64,
  /** Names in one call. Redis serves nobody else meanwhile: about 0.2 ms. */
  cacheCallNamesMax: 256,
  /** Larger states are not kept. */
  cacheStateBytesMax: 16 * KiB,
  /** Names of which a worker reports each change to the cache. The entries of further ones are only replaced when they are too old. */
  cachedNamesMax: 65_536,

  /** How often workers tell each other what principals have, for quotas; and how many of them, at most: 100 KiB. */
  usageEveryMs: 500,
  usageEntriesMax: 2_000,

  // ---- the log
  /** Parts of a line in the Elastic Common Schema. Together they stay below 256 KiB, where the shipper of deploy/elk cuts. */
  logFieldsMax: 16,
  logTextCharactersMax: 512,
  logMessageCharactersMax: 4_096,
  logStackCharactersMax: 8_192,
  /** Failed requests that are logged one by one in this time. Of further ones the log has the number. */
  failuresLoggedMax: 10,
  failuresLoggedMs: 10_000,

  // ---- the busiest locks
  /** Entries of an answer. */
  topLimitMax: 100,
  topLimitDefault: 20,
  topHistoryLimitDefault: 50,
  /** For how long events count. */
  topWindowMs: 300_000,
  topHistoryMinutes: 60,
  /** Locks whose events a worker counts, by contention and by rate: 0.5 MiB each. */
  topNamesMax: 1_024,
  /** Events that a worker counts in a tick before it counts only a sample: each takes about 0.1 µs. */
  topCountedATick: 256,
  /** Claims that a worker looks at for one question for the longest held locks. */
  topClaimsMax: 50_000,
  /** Prefixes for which a worker remembers the longest held locks: about 100 KiB each. */
  topPrefixesMax: 16,
  /** Holders of a lock in an answer, the oldest. */
  topHoldersMax: 10,
  /** How long to wait for the answers of all workers and processes. */
  topWaitMs: 1_000,
  /** Answers that several viewers of the console may get: how old, how many, and how long, so at most 32 MiB. */
  sharedResponseMs: 30_000,
  sharedResponsesMax: 64,
  sharedResponseCharactersMax: 256 * KiB,

  // ---- traces
  /** Spans of requests without an answer, such as long waits: about 5 MiB. Further requests have none. */
  spansOpenMax: 16_384,
  /** Spans that wait for the collector: about 2 MiB. Further requests have none. */
  spansQueuedMax: 2_048,
  /** Spans of one message to the collector, which takes a millisecond to write, and the time between two. */
  spansBatchMax: 512,
  spansEveryMs: 250,
  /** How long a stopping process waits for the collector. */
  spansCloseMs: 1_000,

  // ---- settings files
  /** People write these files by hand, so a larger one is a mistake. */
  settingsFileBytesMax: 1 * MiB,

  // ---- slots and shards
  /** Each worker has a term and counters for every shard. */
  shardsMax: 64,
  slots: 4_096,
  /** Places, each with numbers for 4,096 slots: journals have room for 65,536. */
  placesMax: 16,
  /** Slots of a new place over several regions. The time of a takeover grows with them, and each claim crosses regions. */
  slotsOverRegions: 512,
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
