package holdfast

import "time"

// Limits that the service enforces.
const (
	ttlMin            = time.Second
	ttlMax            = 24 * time.Hour
	lockDelayMax      = 5 * time.Minute
	waitMax           = 5 * time.Minute // of one request; the client continues a longer wait
	semaphoreLimitMax = 10_000
	waitersMax        = 1_000
	nameBytesMax      = 512
	tokenBytesMax     = 64
	ownerBytesMax     = 256
	reasonBytesMax    = 256
	metadataBytesMax  = 1_024
)

// Defaults, and what callers may set.
const (
	defaultTTL     = 30 * time.Second
	defaultTimeout = 10 * time.Second
	timeoutMin     = 100 * time.Millisecond
	timeoutMax     = 24 * time.Hour
	// defaultGrace is well within the time that supervisors give a process to stop.
	defaultGrace = 2 * time.Second
	graceMax     = 24 * time.Hour

	defaultOwnerBytesMax = 64
	programBytesKept     = 12 // in the default owner, however long the host name is
	outageReasonsMax     = 64 // that the client remembers having logged
)

// How long a lock is trusted.
const (
	// margin allows for a timer that fires late.
	margin = 40 * time.Millisecond
	// marginDivisor allows for two clocks that are each off by 500 ppm.
	marginDivisor = 1_000
	// A grant with less than usableMin left is not used: it could end before the next tick sees it.
	usableMin = 2 * tick
	// renewalJitter is a share of the renewal interval. Locks that were acquired together don't
	// always renew together.
	renewalJitter = 0.1
	// verifiesMax limits the open requests with which a session checks whether its locks were forced out.
	verifiesMax = 100
)

// Groups, long queues and new sessions. All clients have the same numbers.
const (
	// After a conflict, the batches of a group start again at groupBatchMin names, so its work stays linear.
	groupBatchMin = 16
	// A group without a wait gives up after groupConflictsMax, and its pauses double between these bounds.
	groupConflictsMax = 16
	groupPauseMin     = 10 * time.Millisecond
	groupPauseMax     = 500 * time.Millisecond
	// The pauses of a local queue double between these bounds while the service accepts none of its waits.
	queuePauseMin = 10 * time.Millisecond
	queuePauseMax = 250 * time.Millisecond
)

// The connection.
const (
	// tick is how often timeouts, retries and renewals are checked.
	tick = 100 * time.Millisecond
	// The ticks go on for linger after the last call, so a caller's retry can use a slow connect.
	linger    = time.Second
	pingAfter = time.Second
	// A client without locks and calls closes its socket after hangUpAfter.
	hangUpAfter = 30 * time.Second
	// After this much silence, of a link or of an attempt to open one, the client tries another link too.
	silence = 2 * time.Second
	// A silent link or attempt is closed after patienceMin, or after the timeout if that is longer.
	patienceMin = 10 * time.Second
	// tokenWait is how long a reconnect waits for the token function before it tries the previous token.
	tokenWait = 100 * time.Millisecond
	// nextAddressAfter is how long an address of a host name may be silent before the next is tried too.
	nextAddressAfter = 250 * time.Millisecond
	// A wait or watch that is not accepted is logged after stallWarning, or after a shorter timeout.
	stallWarning = 10 * time.Second
	// A watch with a timeout reads its lock after a third of the timeout without a state.
	watchCheckDivisor = 3
	// attemptsMax limits the open attempts to connect to one URL.
	attemptsMax = 4
	backoffMin  = 100 * time.Millisecond
	backoffMax  = 5 * time.Second
	// The service keeps a wait's position for 5 s, so a client with waits reconnects sooner.
	backoffWaitingMax = time.Second
	// Even for a lock that is about to expire, attempts are at least retryMin apart.
	retryMin = 250 * time.Millisecond
	// Servers that respond within nearness of the first are equally near. Connecting takes several round
	// trips, so this covers the zones of a region, but no other region.
	nearness = 15 * time.Millisecond
	// voteTime is how long a new client waits for most of its URLs to name the same cluster.
	voteTime = 100 * time.Millisecond
	// A client gives up its cluster if its searches find only others for startOverAfter, which
	// outlasts a restart.
	startOverAfter = 30 * time.Second
	// A renewal is overdue after a fifth of the time that its lock had left, and overdueMin.
	overdueDivisor = 5
	overdueMin     = 500 * time.Millisecond
	// After a renewal has succeeded slowly, no call is overdue or delayed before slowFactor times as long.
	slowFactor = 2
	// Any other call is delayed after delayMax without a response, or after a fifth of a short timeout.
	delayMax = 1500 * time.Millisecond
	// That time doubles with each server that is left for a delay, until none was left for delayMemory.
	delayMemory = 30 * time.Second
	// For overloadMemory after the response "overloaded", late calls are no reason to change servers.
	overloadMemory = 5 * time.Second
	// At most unreadMax acquires and reads are ahead of a renewal on the socket. A ping follows each
	// pingEvery of them, and its response makes room for as many more.
	unreadMax = 4_096
	pingEvery = 1_024
	// headStart is that of the other servers over one that could not serve. They have it for avoidFor.
	headStart = time.Second
	avoidFor  = time.Minute
	// searchTime is how long the client looks for a replacement of a server that still responds.
	searchTime = silence + headStart
	// Errors make the client leave its server only twice per avoidInterval, because all may have the same.
	// Once is not enough: the next server may be the other end of a broken link.
	avoidInterval = 10 * time.Second
	// Closing a socket withdraws its waits. So a replaced link stays open until the next one has them.
	overlap = 2 * time.Second
	// lateRenewalMax is how long a replaced link waits for its renewals. Servers respond within 8 s by default.
	lateRenewalMax = 10 * time.Second
	// continueAfter is when a long wait is sent again, well before the service would end it.
	continueAfter = 4 * time.Minute
	// releaseRetry is how long the release of a granted claim is retried. Its TTL is no bound, because a
	// failover restarts it.
	releaseRetry = 24 * time.Hour
	// earlyReleasesMax bounds the open early releases of a client. Further ones wait for their commit.
	earlyReleasesMax = 1024
	// finishTime is how long Close, or a Release whose context has ended, waits for releases.
	finishTime = 500 * time.Millisecond
	// gracePoll is how often Close checks whether the holders have released.
	gracePoll = 5 * time.Millisecond
	// loggedNamesMax is the most locks that the warning of Close names.
	loggedNamesMax = 20
	// flushTime is how long Close waits for the log handler.
	flushTime = 100 * time.Millisecond
	// logRecordsMax limits the records that wait for a slow log handler.
	logRecordsMax = 1_000
	// newTokenTime is how long a token function has to replace a token that is no longer accepted.
	newTokenTime = 5 * time.Second
	// So many requests of the greatest length fit into the service's frame of 1 MiB.
	frameRequests = 64
	// The service disconnects a client before it has sent receivedBytesMax at once.
	receivedBytesMax = 32 << 20
)
