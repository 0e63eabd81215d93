"""Every bound and duration of the client. Durations are seconds."""

from typing import Final

# ---- what the service accepts

TTL_MIN: Final = 1
TTL_MAX: Final = 86_400
LOCK_DELAY_MAX: Final = 300
# Of one request. The client continues a longer wait.
WAIT_MAX: Final = 300
SEMAPHORE_LIMIT_MAX: Final = 10_000
WAITERS_MAX: Final = 1_000
FENCING_TOKEN_MAX: Final = 2**53 - 1
NAME_BYTES_MAX: Final = 512
TOKEN_BYTES_MAX: Final = 64
OWNER_BYTES_MAX: Final = 256
METADATA_BYTES_MAX: Final = 1_024
REASON_BYTES_MAX: Final = 256
PAGE_SIZE_MAX: Final = 1_000

# ---- defaults, and what callers may set

TTL: Final = 30
TIMEOUT: Final = 10
TIMEOUT_MIN: Final = 0.1
TIMEOUT_MAX: Final = 86_400
PAGE_SIZE: Final = 100
DEFAULT_OWNER_BYTES_MAX: Final = 64
# Of the program's name in the default owner, however long the host name is.
PROGRAM_BYTES_KEPT: Final = 12
# How long a closing client waits for the holders of its locks.
GRACE: Final = 2.0
GRACE_MAX: Final = 86_400
# The most locks that the warning of a close names.
LOGGED_NAMES_MAX: Final = 20
# Levels of tuples, lists and dataclasses in a value that becomes part of a lock's name.
NAME_DEPTH_MAX: Final = 32
# The objects in such a value that are searched for a set.
NAME_PARTS_MAX: Final = 10_000
# The types and formats in names for which the process remembers that it has warned.
NAME_WARNINGS_MAX: Final = 1_000

# ---- competing callers

# The open requests of one group. Starting more at once would hold up renewals.
GROUP_OPEN_MAX: Final = 4_096
# A waiting group requests so many locks after a conflict, which keeps its total work linear.
GROUP_WIDTH_AFTER_CONFLICT: Final = 16
# A group without a wait: its attempts, and the range of the limit of its random pauses.
GROUP_CONFLICTS_MAX: Final = 16
GROUP_PAUSE: Final = 0.01
GROUP_PAUSE_MAX: Final = 0.5
# The range of the pause after `queue_full`.
QUEUE_PAUSE_MIN: Final = 0.01
QUEUE_PAUSE_MAX: Final = 0.25

# ---- how long a lock is trusted

# Allows for a timer that fires late.
MARGIN: Final = 0.04
# Allows for two clocks that are each off by 500 ppm.
MARGIN_RATE: Final = 0.001
# A grant with less time left is not used: it could end before the next tick sees it.
USABLE_MIN: Final = 0.2
# Share of the renewal interval. Locks that were acquired together don't always renew together.
RENEWAL_JITTER: Final = 0.1
# The open requests with which a session checks whether its locks were forced out.
VERIFIES_OPEN_MAX: Final = 100
# Deadlines are computed again when the wall clock has gained this much. It is well within MARGIN.
CLOCK_JUMP: Final = 0.01
# A tick checks so many locks in blocks for an interrupted exit, which takes about a millisecond.
POLLS_PER_TICK: Final = 500
# A schedule is rebuilt when its obsolete items outnumber the others by this many.
OBSOLETE_TIMES: Final = 100

# ---- the connection

# How often timeouts, retries and renewals are checked.
TICK: Final = 0.1
# The runtime's thread does a bounded amount of each kind of work at a time, so that a burst of calls
# can't hold up a renewal: the renewals that a tick sends, the calls that it ends, resends or checks for
# a delay, and the callers' functions that one turn of the loop runs.
RENEWALS_PER_TICK: Final = 500
CALLS_PER_TICK: Final = 1_000
POSTS_PER_TURN: Final = 256
# The ticks go on for this long after the last call, so a caller's retry can use a slow connect.
LINGER: Final = 1.0
PING_AFTER: Final = 1.0
# After this much silence, of a link or of an attempt to open one, the client tries another link too.
SILENCE: Final = 2.0
# A silent link or attempt is closed after this time, or after `timeout` if that is longer.
PATIENCE: Final = 10.0
# The head start of each address of a host name over the next, as in RFC 8305.
NEXT_ADDRESS: Final = 0.25
# An outage is reported after this time, or after `timeout` if that is shorter.
OUTAGE_WARNING: Final = 10.0
# The reasons of one outage for which the client remembers that it has warned.
OUTAGE_REASONS_MAX: Final = 64
# A watch with a timeout reads its lock after this share of the timeout without a state.
WATCH_CHECK: Final = 1 / 3
# Open attempts to connect to one URL.
ATTEMPTS_MAX: Final = 4
BACKOFF: Final = 0.1
BACKOFF_MAX: Final = 5.0
# The service keeps a wait's position for 5 s, so a client with waits reconnects sooner.
BACKOFF_WAITING_MAX: Final = 1.0
# Even for a lock that is about to expire, attempts are at least this far apart.
RETRY_MIN: Final = 0.25
# Servers that respond within this time of the first are equally near. Connecting takes several round
# trips, so this covers the zones of a region, but no other region.
NEAR: Final = 0.015
# How long a new client waits for most of its URLs to name the same cluster.
VOTE: Final = 0.1
# How long a client looks for its cluster while it finds only others. It outlasts a restart.
START_OVER: Final = 30.0
# A renewal is overdue after this share of the time that its lock had left, and OVERDUE_MIN.
OVERDUE: Final = 0.2
OVERDUE_MIN: Final = 0.5
# After a renewal has succeeded slowly, no call is overdue or delayed before this multiple of its time.
SLOW_FACTOR: Final = 2
# Any other call is delayed after this time without a response, or after OVERDUE of a short timeout.
DELAY: Final = 1.5
# That time doubles with each server that is left for a delay, until none was left for this long.
DELAY_MEMORY: Final = 30.0
# For this long after an `overloaded` response, delays are no reason to take the load to another server.
OVERLOAD_MEMORY: Final = 5.0
# Acquires and reads that the server may not have read yet, and after how many of them a ping asks.
UNREAD_MAX: Final = 4_096
REQUESTS_PER_PING: Final = 1_024
# The head start of the other servers over one that could not serve, and for how long they have it.
AVOID: Final = 1.0
AVOID_FOR: Final = 60.0
# How long the client looks for a replacement of a server that still responds.
SEARCH: Final = SILENCE + AVOID
# Errors make the client leave its server at most twice in this time, because all servers may have the same.
# Once is not enough: the next server may be the other end of a broken link.
AVOID_INTERVAL: Final = 10.0
# Closing a socket withdraws its waits. So a replaced link stays open until the next one has them.
OVERLAP: Final = 2.0
# How long a replaced link waits for its renewals. Servers respond within 8 s by default.
LATE_RENEWAL: Final = 10.0
# When a long wait is sent again, well before the service would end it.
CONTINUE_AFTER: Final = 240.0
# How long the release of a granted claim is retried. Its TTL is no bound, because a failover restarts it.
RELEASE_RETRY: Final = 86_400.0
# The open early releases of a client. Further releases wait for their commit.
EARLY_RELEASES_MAX: Final = 1_024
# How long a closing client, or an exiting interpreter, tries to send its last releases.
FINISH: Final = 0.5
# How long an `api_key` function has to replace a token that the service no longer accepts.
NEW_KEY: Final = 5.0
# How long a reconnect waits for the `api_key` function before it tries the previous token.
KEY_WAIT: Final = 0.1
# An async `api_key` function is cancelled after this time.
KEY_FUNCTION_MAX: Final = 60.0
# So many requests of the greatest length fit into the service's frame of 1 MiB.
FRAME_REQUESTS: Final = 64
# New work in one write to a socket. The rest stays where renewals can pass it, if the socket is full.
WRITE_REQUESTS: Final = 256
# One read from a socket. It holds a few thousand responses, which is more than a turn of the loop
# sends requests, so that no backlog of responses grows ahead of a renewal's.
READ_BYTES: Final = 512 * 1024
# The service disconnects a client before it has sent that much at once.
RECEIVED_BYTES_MAX: Final = 32 * 1024 * 1024

# ---- the process

# Messages that wait for a slow log handler. Further ones are dropped and counted.
LOG_QUEUE_MAX: Final = 1_000
# The longest single wait of a caller. gevent takes a wait without any timer for a deadlock.
BLOCK_MAX: Final = 3_600.0
# The pause of the event loop after an unexpected exception, which may happen again at once.
RESTART_PAUSE: Final = 0.02
# How often a close, an exit or a coming fork checks whether it can go on.
POLL: Final = 0.002
# No other thread can wake a greenlet of eventlet, so it polls, with pauses that grow between these two.
EVENTLET_POLL_MIN: Final = 0.0005
EVENTLET_POLL_MAX: Final = 0.02
# The longest that uWSGI's fork and the runtime's thread wait for each other.
FORK_PAUSE_MAX: Final = 2.0
