/**
 * Every bound and duration of the client, with its reason. This file imports nothing, so that bundlers
 * can inline the numbers.
 */

// ---- what the service accepts

export const TTL_MS_MIN = 1_000;
export const TTL_MS_MAX = 86_400_000;
export const LOCK_DELAY_MS_MAX = 300_000;
/** The client resends a longer wait before this time is over. */
export const WAIT_MS_MAX = 300_000;
export const SEMAPHORE_LIMIT_MAX = 10_000;
export const WAITERS_MAX = 1_000;
export const NAME_CHARACTERS_MAX = 512;
export const TOKEN_CHARACTERS_MIN = 22;
export const TOKEN_CHARACTERS_MAX = 64;
/** Also applies to the reason of a forced release. */
export const OWNER_CHARACTERS_MAX = 256;
export const METADATA_CHARACTERS_MAX = 1_024;

// ---- defaults, and what callers may set

export const TTL_MS = 30_000;
export const TIMEOUT_MS = 10_000;
/** With a shorter timeout, calls would often fail just before a successful response. */
export const TIMEOUT_MS_MIN = 100;
export const TIMEOUT_MS_MAX = 86_400_000;
/** How long `close` waits for the holders of locks: well within the time that supervisors allow. */
export const GRACE_MS = 2_000;
export const GRACE_MS_MAX = 86_400_000;
/** The most locks that the warning of a close names. */
export const LOGGED_NAMES_MAX = 20;

/** The most distinct warnings per process. Unknown option names may come from data, so a bound is needed. */
export const WARNINGS_MAX = 100;

// ---- how long a lock is trusted

/** Allows for a timer that fires late, and for a clock jump that is too small to be detected. */
export const MARGIN_MS = 40;
/** Allows for two clocks that run at different rates: each may be off by 500 ppm. */
export const MARGIN_RATE = 0.001;
/**
 * Smaller differences between the clocks come from rounding, or from a clock that is
 * being corrected slowly.
 */
export const JUMP_MS = 20;
/** A timer may stop while the machine sleeps, so the client checks the clock at least this often. */
export const CLOCK_CHECK_MS = 250;

// ---- renewals

/** A fraction of the TTL. Renewals that are due within this interval are sent together. */
export const GRID = 0.01;
/**
 * A fraction of the TTL. Spreads renewals, so that clients that acquired their locks together don't
 * keep renewing them together.
 */
export const JITTER = 0.1;
/** The pending TTLs of this many recent claims are remembered, besides those of held locks. */
export const PENDING_TOKENS_MAX = 10_000;
/** How many locks of a session are verified at a time, when they may have been forced out. */
export const VERIFIES_MAX = 100;

/** The service remembers this many of a job's last firings, and of its last skips, beyond the default keep. */
export const FIRINGS_RETAINED = 100;
export const SKIPS_RETAINED = 1_000;

// ---- contention

/** Up to this many holders of a lock each hear of every waiter. */
export const FEW_HOLDERS = 8;
/** The most locks that a group requests at once, because they share one timeout. */
export const GROUP_BATCH_LOCKS_MAX = 4_096;
/** After a conflict, a waiting group requests this many locks at once, so that its total work stays linear. */
export const GROUP_BATCH_LOCKS = 16;
/** A group without a wait gives up after this many conflicts. */
export const CONFLICTS_MAX = 16;
/** Its longest pause after the second conflict, which doubles with each further one. */
export const CONFLICT_PAUSE_MS = 10;
export const CONFLICT_PAUSE_MS_MAX = 500;
/** The longest pause after `queue_full`, which doubles while the queue stays full. */
export const QUEUE_PAUSE_MS = 10;
export const QUEUE_PAUSE_MS_MAX = 250;
/** Over HTTP, a wait that has not been rejected for this long is taken to be queued. */
export const PRESUME_QUEUED_MS = 100;

// ---- the connection

/** How much of a rejected handshake is read to find its reason. */
export const REJECTION_CHARACTERS_MAX = 10_000;

/** How often the connection checks for calls that took too long and for a silent server. */
export const TICK_MS = 250;
/** After this many ticks of silence the client sends a ping. */
export const PING_AFTER_TICKS = 4;
/** When a link or a connection attempt has been silent this long, the client also tries another link. */
export const SILENCE_MS = 2_000;
/** How long an address of a host name may be silent before the next one is tried too. */
export const NEXT_ADDRESS_MS = 250;
/** A silent link or attempt is closed after this time, or after `timeoutMs` if that is longer. */
export const PATIENCE_MS = 10_000;
/** A wait or watch that no server accepts warns after this time, or after `timeoutMs` if that is shorter. */
export const WARN_AFTER_MS = 10_000;
/** A watch with a timeout reads its lock when it has had no state for this fraction of that timeout. */
export const WATCH_CHECK = 1 / 3;
/** The most concurrent connection attempts per URL. */
export const ATTEMPTS_MAX = 4;
/** The first delay before a reconnect. It doubles up to BACKOFF_MS_MAX. */
export const BACKOFF_MS = 100;
export const BACKOFF_MS_MAX = 5_000;
/** How often a client with several URLs looks for a nearer server. */
export const MEASURE_MS = 60_000;
/** With direct routing: how often a connection tries to return to its own server after a failover. */
export const RETURN_PROBE_MS = 2_000;
/** It first waits this long if that server could not serve, or MEASURE_MS if that happened twice in a row. */
export const RETURN_DELAY_MS = 5_000;
/**
 * Servers that respond within this time of the first are equally near. Connecting takes several round
 * trips, so this covers the zones of a region, but no other region.
 */
export const NEAR_MS = 15;
/** How long a new client waits for most of its URLs to name the same cluster. */
export const VOTE_MS = 100;
/** How long a client looks for its cluster while it finds only others. It outlasts a restart. */
export const START_OVER_MS = 30_000;
/** The head start that other servers get over a server that could not reach the locks. */
export const AVOID_MS = 1_000;
/**
 * Errors make the client leave its server at most twice in this time, because all servers may have the same. Once
 * is not enough: the next server may be the other end of a broken link.
 */
export const LEAVE_INTERVAL_MS = 10_000;
/** How long the client looks for a replacement of a server that still responds. */
export const LEAVE_MS = SILENCE_MS + AVOID_MS;
/** A renewal is overdue after this fraction of the time that its lock had left, and OVERDUE_MS_MIN. */
export const OVERDUE = 0.2;
export const OVERDUE_MS_MIN = 500;
/** Any other call is delayed after this time without a response, or after OVERDUE of a short timeout. */
export const DELAY_MS = 1_500;
/** That time doubles with each server that is left for a delay, until none was left for this long. */
export const DELAY_MEMORY_MS = 30_000;
/** For this long after the response `overloaded`, late calls are no reason to change servers. */
export const OVERLOAD_MEMORY_MS = 5_000;
/** The most acquires and reads that are ahead of a renewal on the socket. A server reads them in milliseconds. */
export const UNREAD_CALLS_MAX = 4_096;
/** The same bound, including those that leave the backlog early for a later call on their lock. */
export const UNREAD_CALLS_HARD_MAX = 8_192;
/** A ping follows this many of them, and its response makes room for as many more. */
export const PING_EVERY_CALLS = 1_024;
/** Closing a link withdraws its waits. So a replaced link stays open until the next one has them. */
export const OVERLAP_MS = 2_000;
/** How long a replaced link waits for its renewals. Servers respond within 8 s by default. */
export const LATE_RENEWAL_MS = 10_000;
/** When a long wait is resent, well before the service would end it. */
export const CONTINUE_AFTER_MS = 240_000;
/** How long a closing client, or a group that has failed, waits for its last releases. */
export const FINISH_MS = 500;
/** How long the release of a granted claim is retried. Its TTL is no bound, because a failover restarts it. */
export const RELEASE_RETRY_MS = 86_400_000;
/** The most early releases that a connection has open. Further releases wait for their commit. */
export const EARLY_RELEASES_MAX = 1_024;
/** The longest that background releases keep the process alive: at first, and again after each rest. */
export const LINGER_MS = 1_000;
export const LINGER_AGAIN_MS = 3_000;
/** The rest between those periods, during which the process may exit. */
export const REST_MS = 2_000;
/** How long an `apiKey` function has to replace a token that the service no longer accepts. */
export const NEW_KEY_MS = 5_000;
/** How long a client with locks waits for its `apiKey` function before it tries the previous token. */
export const KEY_WAIT_MS = 100;
/** If the key is rejected again after this long, the client assumes that a different token was rejected. */
export const KEY_MEMORY_MS = 60_000;
/** A frame is sent as soon as it has this many calls, so that the server can start before the turn ends. */
export const FRAME_CALLS = 128;
/** A large frame costs less than many small ones, but the server gets its first call later. */
export const FRAME_BYTES = 16_384;
/** A frame is sent when it is longer than FRAME_BYTES, and the longest request has less than 8 KiB. */
export const BUFFER_BYTES = 24_576;
/**
 * A client without locks or calls disconnects after this time, because its program may have dropped it. Garbage
 * collection would not do: a hot reload often keeps the old module reachable.
 */
export const IDLE_MS = 30_000;
/** When an unused socket is closed if it always keeps the process alive, as in Bun. */
export const IDLE_SOCKET_MS = 1_000;

// ---- plain HTTP

/** The service accepts 1,000 ops and 1 MiB per batch. This many ops of maximum size fit. */
export const BATCH_OPS_MAX = 250;
/**
 * If more sessions than this are opened, renewed or ended at once, they share a batch. Separate requests don't
 * wait for each other's shards, but each costs milliseconds of CPU time and may need a new connection.
 */
export const SESSIONS_ALONE_MAX = 4;
/** For how many names a link remembers that their paths reach the service unchanged. */
export const CHECKED_NAMES_MAX = 1_000;
/** How often a watch reads the lock. */
export const WATCH_MS = 1_000;
/**
 * A request without a response is resent after this time plus its `waitMs`, because its connection may
 * be dead while others work. By default the service responds within 8 s. Each retry adds the same time
 * again, up to the service's longest timeout.
 */
export const REQUEST_MS = 10_000;
export const REQUEST_MS_MAX = 70_000;

// ---- the fake service; except for the turns, these are the values of the real one

export const LIST_LIMIT = 100;
export const LIST_LIMIT_MAX = 1_000;
export const RETRY_AFTER_MS = 250;
/** Enough microtask turns for a result to pass through the client's promises and reach the caller. */
export const SETTLE_TURNS = 20;
/** Enough for an attempt of a group: its first lock, the others, and their release. */
export const ATTEMPT_TURNS = 5 * SETTLE_TURNS;
