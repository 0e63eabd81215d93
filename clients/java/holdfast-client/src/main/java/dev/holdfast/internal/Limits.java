package dev.holdfast.internal;

/** Every bound of the client. */
public final class Limits {
  // Limits that the service enforces.
  public static final long TTL_MIN_MS = 1_000;
  public static final long TTL_MAX_MS = 86_400_000;
  public static final long LOCK_DELAY_MAX_MS = 300_000;
  public static final int SEMAPHORE_LIMIT_MAX = 10_000;
  public static final int NAME_BYTES_MAX = 512;
  public static final int TOKEN_BYTES_MAX = 64;
  public static final int LABEL_BYTES_MAX = 256;
  public static final int METADATA_BYTES_MAX = 1_024;
  public static final int JSON_DEPTH_MAX = 520;
  public static final int PAGE_LOCKS_MAX = 1_000;
  public static final int QUEUE_LENGTH_MAX = 1_000;

  /** The longest wait of one request. The client continues a longer wait. */
  public static final long WAIT_MAX_MS = 300_000;

  /** When a long wait is sent again, well before the service would end it. */
  public static final long CONTINUE_AFTER_MS = 240_000;

  // Defaults, and what callers may set.
  public static final long TTL_DEFAULT_MS = 30_000;
  public static final long TIMEOUT_DEFAULT_MS = 10_000;
  public static final long TIMEOUT_MIN_MS = 100;
  public static final long TIMEOUT_MAX_MS = 86_400_000;

  /** A century: unlimited in practice, and sums of it do not overflow. */
  public static final long FOREVER_MS = 100 * 365 * 86_400_000L;

  /** A deadline is this much earlier than the service's, because a timer may fire late. */
  public static final long MARGIN_MS = 40;

  /** Allows for two clocks that are each off by 500 ppm. */
  public static final long MARGIN_DIVISOR = 1_000;

  /** How often timeouts, retries and renewals are checked. */
  public static final long TICK_MS = 100;

  /** A grant with less time left is not used: it could end before the next tick sees it. */
  public static final long USABLE_MIN_MS = 2 * TICK_MS;

  /** A share of the renewal interval, which spreads the renewals of locks acquired together. */
  public static final double RENEWAL_JITTER = 0.1;

  /** How long connecting goes on after the last call, so that a caller's retry can use it. */
  public static final long LINGER_MS = 1_000;

  /** When a client without locks and calls closes its socket. */
  public static final long HANG_UP_AFTER_MS = 30_000;

  /** A link that is silent for this long gets a ping. */
  public static final long PING_AFTER_MS = 1_000;

  /** After this much silence, of a link or an attempt, the client also tries a new link. */
  public static final long SILENCE_MS = 2_000;

  /** A silent link or attempt is closed after this time, or after the timeout if that is longer. */
  public static final long PATIENCE_MIN_MS = 10_000;

  /** Open attempts to connect to one URL. */
  public static final int ATTEMPTS_MAX = 4;

  /** The head start of one address of a host over the next. */
  public static final long NEXT_ADDRESS_MS = 250;

  // The pause between retries doubles within this range.
  public static final long BACKOFF_MIN_MS = 100;
  public static final long BACKOFF_MAX_MS = 5_000;

  /** The service keeps a wait's position for 5 s, so a client with waits retries sooner. */
  public static final long BACKOFF_WAITING_MAX_MS = 1_000;

  /** Pauses shrink as a lock nears its deadline, but not below this. */
  public static final long RETRY_MIN_MS = 250;

  /** Servers that respond within this time of the first are equally near, as zones of a region. */
  public static final long NEARNESS_MS = 15;

  /** How long a new client waits for most of its URLs to report the same cluster. */
  public static final long VOTE_MS = 100;

  /** A client gives up its cluster after finding only others for this long. A restart is faster. */
  public static final long START_OVER_MS = 30_000;

  // A renewal is overdue after this share of the time that its lock had left, and this minimum.
  public static final long OVERDUE_DIVISOR = 5;
  public static final long OVERDUE_MIN_MS = 500;

  /** Any other call is delayed after this time without a response, or sooner if it is overdue. */
  public static final long DELAY_MS = 1_500;

  /** That time doubles with each server that is left for a delay, until none was for this long. */
  public static final long DELAY_MEMORY_MS = 30_000;

  /** The head start of other servers over one that could not serve. */
  public static final long HEAD_START_MS = 1_000;

  /** For how long the other servers have that head start. */
  public static final long AVOID_MS = 60_000;

  /** How long the client looks for a replacement of a server that still responds. */
  public static final long SEARCH_MS = SILENCE_MS + HEAD_START_MS;

  /**
   * If no server can reach the locks, the client changes servers only twice in this time. Once is
   * not enough: the next server may be the other end of a broken link.
   */
  public static final long AVOID_INTERVAL_MS = 10_000;

  /** For this long after the response "overloaded", late calls are no reason to change servers. */
  public static final long OVERLOAD_MEMORY_MS = 5_000;

  /** The most acquires and reads that are ahead of a renewal on the socket. */
  public static final int UNREAD_CALLS_MAX = 4_096;

  /** A ping follows this many acquires and reads, and its response makes room for as many more. */
  public static final int PING_EVERY_CALLS = 1_024;

  /** Closing a socket withdraws its waits, so a replaced link stays open until they have moved. */
  public static final long OVERLAP_MS = 2_000;

  /** How long a replaced link waits for its renewals. Servers respond within 8 s by default. */
  public static final long LATE_RENEWAL_MS = 10_000;

  /** How long a release is retried. The TTL is no bound, because a failover restarts it. */
  public static final long RELEASE_RETRY_MS = 86_400_000;

  /** How long holders have by default to release their locks when the client closes. */
  public static final long GRACE_DEFAULT_MS = 2_000;

  /** The most locks that the warning of a close names. */
  public static final int LOGGED_NAMES_MAX = 20;

  /** How long a closing client waits by default for the holders of leases, such as jobs. */
  public static final long LEASE_GRACE_DEFAULT_MS = 5_000;

  /** How long open leases delay the JVM's exit. A job's interrupt may come after the close. */
  public static final long EXIT_DELAY_MS = 2 * LEASE_GRACE_DEFAULT_MS;

  /** The open early releases of a client. Further releases wait for their commit. */
  public static final int EARLY_RELEASES_MAX = 1_024;

  /** How long a closing client waits for the responses to releases. */
  public static final long FINISH_MS = 500;

  /** How long a token function has to replace a token that is no longer accepted. */
  public static final long NEW_TOKEN_MS = 5_000;

  /** Concurrent calls of a token function, each of which keeps a thread if it hangs. */
  public static final int TOKEN_CALLS_MAX = 16;

  /** How long a reconnect waits for the token function before it tries the previous token. */
  public static final long TOKEN_WAIT_MS = 100;

  /** So many requests of the greatest length fit into the service's frame of 1 MiB. */
  public static final int FRAME_REQUESTS_MAX = 64;

  /** The service never sends a longer message or body. */
  public static final int RECEIVED_BYTES_MAX = 32 << 20;

  // Far more than the service or a proxy sends before an HTTP body.
  public static final int HEADER_BYTES_MAX = 16_384;
  public static final int HEADERS_MAX = 256;

  /** Messages that wait for a slow log handler. Further messages are counted and dropped. */
  public static final int LOG_QUEUE_MAX = 1_000;

  /** An idle thread ends after this time, so a closed client leaves none behind. */
  public static final long THREAD_IDLE_MS = 200;

  /** How long a closing client waits for its last log messages, since the JVM may exit next. */
  public static final long LOG_FLUSH_MS = 1_000;

  /** How often a closing client checks whether it can go on. */
  public static final long CLOSE_POLL_MS = 2;

  /** After a renewal has succeeded slowly, no call is overdue before this multiple of its time. */
  public static final long SLOW_FACTOR = 2;

  /** A watch with a timeout reads its lock after a third of the timeout without a state. */
  public static final long WATCH_CHECK_DIVISOR = 3;

  /** An outage is logged after this time, or after the timeout if that is shorter. */
  public static final long OUTAGE_WARNING_MS = 10_000;

  /** For how many reasons of one outage the client remembers that it has warned. */
  public static final int OUTAGE_REASONS_MAX = 64;

  public static final int DEFAULT_OWNER_BYTES_MAX = 64;

  /** Of the program's name in the default owner, however long the host name is. */
  public static final int PROGRAM_BYTES_KEPT = 12;

  /** How many locks of a session are being verified at a time. */
  public static final int VERIFYING_LOCKS_MAX = 100;

  /** How long a caller waits for the event loop after its timeout. */
  public static final long STALL_MS = 500;

  /** The pause after an error in one of the client's threads. It is shorter than the margin. */
  public static final long RECOVERY_PAUSE_MS = 20;

  /** Errors in the client's threads are logged at most once in this time. */
  public static final long FAILURE_LOG_MS = 1_000;

  /** So many of a lock's newest loss futures are kept even without dependents. */
  public static final int RECENT_OBSERVERS = 1_024;

  // The pause before a full queue is tried again doubles within this range.
  public static final long QUEUE_PAUSE_MIN_MS = 10;
  public static final long QUEUE_PAUSE_MAX_MS = 250;

  /** A waiting group requests only so many locks after a conflict, which keeps its work linear. */
  public static final int GROUP_BATCH_AFTER_CONFLICT = 16;

  /** A group without a wait gives up after so many conflicts. */
  public static final int GROUP_CONFLICTS_MAX = 16;

  // From its second conflict on, its longest pause doubles within this range.
  public static final long GROUP_PAUSE_MIN_MS = 10;
  public static final long GROUP_PAUSE_MAX_MS = 500;

  private Limits() {}
}
