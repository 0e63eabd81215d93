package holdfast

import (
	"cmp"
	"context"
	"crypto/tls"
	"encoding/json"
	"log/slog"
	"net"
	"net/http"
	"net/url"
	"regexp"
	"strconv"
	"strings"
	"sync/atomic"
	"time"
	"unicode/utf8"
)

// Forever makes [Wait] or [MaxHold] unlimited.
const Forever = 100 * 365 * 24 * time.Hour

// An AcquireOption sets a parameter of a lock.
type AcquireOption func(*params) error

// params are the options of an acquire.
type params struct {
	request
	wait    time.Duration
	maxHold *time.Duration // nil: no limit
	session *Lock
}

// TTL sets how long the service keeps the lock after the last renewal: 1 s to 24 h. The default is 30 s.
func TTL(ttl time.Duration) AcquireOption {
	return func(p *params) error {
		p.TTLMs = ttl.Milliseconds()
		return checkRange("TTL", ttl, ttlMin, ttlMax)
	}
}

// Wait sets how long to wait for a lock that is held. The default is 0.
func Wait(wait time.Duration) AcquireOption {
	return func(p *params) error {
		p.wait = min(wait, Forever)
		return checkRange("Wait", p.wait, 0, Forever)
	}
}

// MaxHold sets for how long after its grant the lock renews itself. It is lost at most one TTL later, so
// work that hangs can't keep it. With 0 it lasts for one TTL. The default is [Forever].
func MaxHold(hold time.Duration) AcquireOption {
	return func(p *params) error {
		if p.maxHold = nil; hold < Forever {
			p.maxHold = &hold
		}
		return checkRange("MaxHold", min(hold, Forever), 0, Forever)
	}
}

// Shared holds the lock together with other shared holders.
func Shared() AcquireOption {
	return func(p *params) error {
		p.Mode = "shared"
		return nil
	}
}

// Semaphore makes the lock a semaphore with 1 to 10,000 permits. All clients must use the same limit.
func Semaphore(limit int) AcquireOption {
	return func(p *params) error {
		p.Limit = limit
		return checkRange("the limit of Semaphore", limit, 1, semaphoreLimitMax)
	}
}

// Permits sets how many permits of a [Semaphore] to acquire. The default is 1.
func Permits(permits int) AcquireOption {
	return func(p *params) error {
		p.Permits = permits
		return checkRange("Permits", permits, 1, semaphoreLimitMax)
	}
}

// Owner sets a label for people who look at the lock, of at most 256 bytes. The default is
// HOLDFAST_OWNER, or names this process, as in "orders@web-2:4711", and "" turns it off.
func Owner(owner string) AcquireOption {
	return func(p *params) error {
		p.Owner, p.hasOwner = owner, true
		return checkString("Owner", owner, ownerBytesMax)
	}
}

// Metadata attaches a value for everybody who reads the lock: a JSON object of at most 1,024 bytes.
func Metadata(value any) AcquireOption {
	var text strings.Builder
	encoder := json.NewEncoder(&text)
	encoder.SetEscapeHTML(false)
	err := encoder.Encode(value)
	encoded := strings.TrimSpace(text.String())
	return func(p *params) error {
		if err != nil {
			return badRequest("Metadata can't be written as JSON: %v", err)
		}
		p.Metadata = json.RawMessage(encoded)
		return checkString("Metadata as JSON", encoded, metadataBytesMax)
	}
}

// LockDelay sets how long nobody gets the lock after it was lost: at most 5 minutes.
func LockDelay(delay time.Duration) AcquireOption {
	return func(p *params) error {
		p.LockDelayMs = delay.Milliseconds()
		return checkRange("LockDelay", delay, 0, lockDelayMax)
	}
}

func (p params) with(options []AcquireOption) (params, error) {
	for _, option := range options {
		if err := option(&p); err != nil {
			return p, err
		}
	}
	return p, nil
}

// resolve applies the options of one call, and checks how they combine.
func (p params) resolve(options []AcquireOption) (params, error) {
	p, err := p.with(options)
	switch {
	case err != nil:
		return p, err
	case p.KeepMs > 0:
		return p, badRequest("the option Keep is only for Once: call Keep on the lock instead")
	case p.session != nil && p.TTLMs > 0:
		return p, badRequest("a lock in a session has the session's TTL")
	case p.session != nil && p.maxHold != nil:
		return p, badRequest("a lock in a session can't have a MaxHold")
	case p.Limit == 0 && p.Permits > 0:
		return p, badRequest("Permits needs Semaphore")
	case p.Limit == 0:
		return p, nil
	case p.Mode == "shared":
		return p, badRequest("a lock is either Shared or a Semaphore")
	case p.Permits > p.Limit:
		return p, badRequest("Permits must be at most the limit %d, not %d", p.Limit, p.Permits)
	}
	p.Mode = "semaphore"
	return p, nil
}

// An Option configures a [Client].
type Option func(*settings) error

type settings struct {
	urls          []string // of the WebSockets
	clusterID     string   // empty unless it is pinned
	key           func(context.Context) (string, error)
	keyCanChange  bool
	keyHint       string // is added to a 401 if the key is the environment's
	tls           *tls.Config
	timeout       time.Duration
	log           logQueue
	defaults      params
	observer      Observer // may be nil
	continueAfter time.Duration
	lookUp        func(context.Context, string) ([]net.IPAddr, error)

	waitsForCommits bool // no release is early

	hasObserverPanicked atomic.Bool

	// Of the last successful handshake. The header is dropped when a server rejects a token.
	lastHeader  atomic.Pointer[http.Header]
	lastAddress atomic.Value
	// By URL: how many addresses of its host name an attempt passes over at first.
	turns map[string]*atomic.Uint32
}

func (s *settings) patience() time.Duration {
	return max(s.timeout, patienceMin)
}

// WithURLs adds servers of the same service. The client uses one of the nearest, and fails over to
// another. Each string may list several URLs, separated by commas.
func WithURLs(urls ...string) Option {
	return func(s *settings) error {
		for _, given := range splitLists(urls) {
			socketURL, err := socketURLOf(given)
			if err != nil {
				return err
			}
			s.urls = append(s.urls, socketURL)
			s.turns[socketURL] = &atomic.Uint32{}
		}
		return nil
	}
}

var urlSeparator = regexp.MustCompile(`(?i)\s*,\s*((?:http|ws)s?://)`)

// splitLists splits only at a comma before a scheme, and never beside a query or fragment, because a URL
// may contain commas.
func splitLists(lists []string) (urls []string) {
	for _, list := range lists {
		start := 0
		if !strings.ContainsAny(list, "?#") {
			for _, match := range urlSeparator.FindAllStringSubmatchIndex(list, -1) {
				urls, start = append(urls, list[start:match[0]]), match[2]
			}
		}
		urls = append(urls, list[start:])
	}
	return urls
}

var clusterIDPattern = regexp.MustCompile(`^[0-9a-f]{16}$`)

// WithClusterID sets the only cluster that the client may use. By default it keeps to the first one that
// it finds, and starts over if its URLs lead only to another for 30 s.
func WithClusterID(id string) Option {
	return func(s *settings) error {
		// The value may be a misplaced API key, so the message does not show it.
		if s.clusterID = id; !clusterIDPattern.MatchString(id) {
			return badRequest("the cluster id must be 16 lower-case hex digits")
		}
		return nil
	}
}

// WithAPIKey sets the API key.
func WithAPIKey(key string) Option {
	return func(s *settings) error {
		s.key, s.keyCanChange = func(context.Context) (string, error) { return key, nil }, false
		if _, err := headerValueOf("the API key", key); err != nil {
			return err
		}
		return nil
	}
}

// WithTokenFunc sets a function that returns the current access token. The client calls it for each
// attempt to connect, also concurrently, so it should cache its token. It must
// return when its context ends.
func WithTokenFunc(token func(context.Context) (string, error)) Option {
	return func(s *settings) error {
		if token == nil {
			return badRequest("the token function is nil")
		}
		s.key, s.keyCanChange = token, true
		return nil
	}
}

// WithTLSConfig configures TLS, for example with the RootCAs of a private authority.
func WithTLSConfig(config *tls.Config) Option {
	return func(s *settings) error {
		if s.tls = config.Clone(); s.tls != nil {
			// A WebSocket needs HTTP/1.1.
			s.tls.NextProtos = nil
		}
		return nil
	}
}

// WithoutEarlyRelease makes [Lock.Release] return only once the release is on disk. By default it returns
// when the service has decided it, and [Client.Close] waits for the rest.
func WithoutEarlyRelease() Option {
	return func(s *settings) error {
		s.waitsForCommits = true
		return nil
	}
}

// WithTimeout sets how long a call may take beyond its [Wait]. The default is 10 s.
func WithTimeout(timeout time.Duration) Option {
	return func(s *settings) error {
		s.timeout = timeout
		return checkRange("the timeout", timeout, timeoutMin, timeoutMax)
	}
}

// WithLogger sets where reconnects and failed background releases are logged. The default is [slog.Default].
// The handler runs on a goroutine of its own, and records are dropped if it stays blocked.
func WithLogger(logger *slog.Logger) Option {
	return func(s *settings) error {
		if logger == nil {
			return badRequest("the logger is nil")
		}
		s.log.logger = logger
		return nil
	}
}

// WithDefaults sets options for all locks of the client, such as [TTL] and [Owner].
func WithDefaults(options ...AcquireOption) Option {
	return func(s *settings) (err error) {
		s.defaults, err = s.defaults.with(options)
		return err
	}
}

// secretsOfURL matches what no message may show.
var secretsOfURL = regexp.MustCompile(`(?s)^.*@|\?.*`)

func socketURLOf(given string) (string, error) {
	parsed, err := url.Parse(given)
	if err == nil && parsed.User != nil {
		return "", badRequest("the URL must not have credentials (user name, password): use WithAPIKey")
	}
	if err == nil && hasAddress(parsed) && !strings.ContainsAny(given, " ?") {
		schemes := map[string]string{"http": "ws", "https": "wss", "ws": "ws", "wss": "wss"}
		if scheme := schemes[parsed.Scheme]; scheme != "" {
			prefix := strings.TrimSuffix(strings.TrimRight(parsed.EscapedPath(), "/"), "/v1/ws")
			return scheme + "://" + parsed.Host + prefix + "/v1/ws", nil
		}
	}
	shown := secretsOfURL.ReplaceAllString(given, "...")
	return "", badRequest("the URL must be like http://127.0.0.1:7420, not %q", shown)
}

func hasAddress(u *url.URL) bool {
	port, err := strconv.ParseUint(cmp.Or(u.Port(), "80"), 10, 16)
	return err == nil && port > 0 && u.Hostname() != "" && !strings.Contains(u.Host, ",")
}

func headerValueOf(what, key string) (string, *Error) {
	// A key that was read from a file ends with a line break.
	key = strings.TrimSpace(key)
	if strings.ContainsFunc(key, func(r rune) bool { return r < ' ' || r > '~' }) {
		return "", badRequest("%s can't be sent in a header: it must be printable ASCII", what)
	}
	return key, nil
}

func checkRange[T int | int64 | time.Duration](what string, value, least, most T) error {
	if value < least || value > most {
		return badRequest("%s must be from %v to %v, not %v", what, least, most, value)
	}
	return nil
}

// checkString does not show the value, which may be a secret.
func checkString(what, value string, bytesMax int) error {
	if len(value) > bytesMax {
		return badRequest("%s must have at most %d bytes, but has %d", what, bytesMax, len(value))
	}
	// JSON would replace the invalid bytes, and two different names would become one.
	if !utf8.ValidString(value) {
		return badRequest("%s is not valid UTF-8", what)
	}
	return nil
}

func checkName(name string) error {
	if name == "" {
		return badRequest("the name of a lock is empty")
	}
	return checkString("the name of a lock", name, nameBytesMax)
}
