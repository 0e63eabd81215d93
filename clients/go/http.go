package holdfast

// The calls that the JSON protocol lacks, over HTTP.

import (
	"context"
	"encoding/json"
	"io"
	"iter"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"
	"unicode"
)

const (
	clusterHeader = "Holdfast-Cluster"
	storageHeader = "Holdfast-Storage"
	restoreHeader = "Holdfast-Restore"
)

// Filter selects the locks of [Client.List]. The zero value selects all.
type Filter struct {
	Prefix   string
	Owner    string
	PageSize int // how many locks one request reads: at most 1,000. The default is 100
}

// List yields the held locks, in no order and not as a snapshot. It ends after it has yielded an error.
func (c *Client) List(ctx context.Context, filter Filter) iter.Seq2[State, error] {
	return func(yield func(State, error) bool) {
		query := url.Values{"prefix": {filter.Prefix}, "owner": {filter.Owner}}
		if filter.PageSize != 0 {
			query.Set("limit", strconv.Itoa(filter.PageSize))
		}
		for {
			page, err := c.callHTTP(ctx, &httpCall{query: query})
			if err != nil {
				yield(State{}, err)
				return
			}
			for _, lock := range page.Locks {
				if !yield(lock.state(), nil) {
					return
				}
			}
			if page.NextCursor == "" {
				return
			}
			query.Set("cursor", page.NextCursor)
		}
	}
}

// ForceRelease ends all claims on a lock, and returns their number. It needs the admin right. If the
// response is lost, the error has the code "outcome_unknown": a retry could evict the next holder.
func (c *Client) ForceRelease(ctx context.Context, name, reason string) (int, error) {
	return c.force(ctx, name, url.Values{"reason": {reason}})
}

// ForceReleaseClaim is like [Client.ForceRelease], but ends only the claim with this fencing token. If
// there is none, the error has the code "not_held".
func (c *Client) ForceReleaseClaim(ctx context.Context, name, reason string, fencingToken uint64) error {
	_, err := c.force(ctx, name, url.Values{"reason": {reason}, "fencingToken": {strconv.FormatUint(fencingToken, 10)}})
	return err
}

func (c *Client) force(ctx context.Context, name string, query url.Values) (int, error) {
	if err := checkName(name); err != nil {
		return 0, err
	}
	// In a path these would name another resource.
	if name == "." || name == ".." {
		return 0, badRequest("the name of a lock must not be %q", name)
	}
	query.Set("force", "true")
	result, err := c.callHTTP(ctx, &httpCall{forced: name, query: query})
	if err != nil {
		return 0, err
	}
	return *result.Released, nil
}

// httpCall is a listing or a forced release, with its retries.
type httpCall struct {
	forced       string // the name of the lock; empty for a listing
	query        url.Values
	probed       string // the URL and address at which the path is known to arrive unchanged
	giveUpAt     time.Time
	readPatience time.Duration
}

type httpResult struct {
	Name       string    `json:"name"`
	Locks      []message `json:"locks"`
	NextCursor string    `json:"nextCursor"`
	Ready      *bool     `json:"ready"`
	Released   *int      `json:"released"`
}

// callHTTP tries the servers in turn until the timeout, beginning with the one that has the WebSocket.
func (c *Client) callHTTP(ctx context.Context, k *httpCall) (*httpResult, error) {
	if c.closing.Err() != nil {
		return nil, closedError()
	}
	limited, cancel := context.WithTimeout(ctx, c.conn.timeout)
	defer cancel()
	defer context.AfterFunc(c.closing, cancel)()
	k.giveUpAt, k.readPatience = time.Now().Add(c.conn.timeout), silence
	urls, first := c.conn.urls, 0
	if id, _ := c.conn.knownCluster(); id == "" && len(urls) > 1 {
		c.connect(limited, min(c.conn.timeout, silence)/2)
	}
	c.conn.mu.Lock()
	if c.conn.link != nil {
		first = slices.Index(urls, c.conn.link.url)
	}
	c.conn.mu.Unlock()
	failure := unavailable("no response came in time")
	for tries := 0; limited.Err() == nil; tries++ {
		var result *httpResult
		if result, failure = c.conn.sendHTTP(limited, k, urls[(first+tries)%len(urls)]); failure == nil {
			return result, nil
		}
		if failure.Code == "wrong_cluster" {
			failure.Code = "unavailable"
			c.connect(limited, c.conn.timeout)
		}
		if !failure.Retryable || failure.Code == "outcome_unknown" {
			break
		}
		sleep(limited, failure.RetryAfter+backoff(tries/len(urls)))
	}
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	if c.closing.Err() != nil {
		return nil, closedError()
	}
	return nil, failure
}

// connect waits for a link, because the connection decides which cluster is the client's, and when to
// give it up. Its failure does not matter: HTTP also works where WebSockets don't.
func (c *Client) connect(ctx context.Context, limit time.Duration) {
	k := &call{Op: "ping", giveUpAt: time.Now().Add(limit)}
	_ = c.await(ctx, func(finish func(*Error)) {
		k.done = func(*message, *Error) { finish(nil) }
		c.conn.submit(k, 0)
	}, func() { c.conn.forget(k) })
}

func (c *connection) knownCluster() (id string, restore uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.cluster.id, c.cluster.restore
}

// checkCluster returns an error with the code "wrong_cluster" if a response names another cluster, or an
// older copy.
func (c *connection) checkCluster(socketURL string, response *http.Response) *Error {
	named := response.Header.Get(clusterHeader)
	if named == "" {
		return nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	report := clusterReport{cluster: named, isEmbedded: response.Header.Get(storageHeader) == embedded}
	if restore, err := strconv.ParseUint(response.Header.Get(restoreHeader), 10, 64); err == nil {
		report.restore = &restore
	}
	if byURL := (map[string]clusterReport{socketURL: report}); !c.cluster.acceptsAny(byURL) {
		return &Error{Code: "wrong_cluster", Message: c.cluster.doubt.Message, Retryable: true}
	} else if response.StatusCode == http.StatusOK {
		c.cluster.decide(byURL)
	}
	err := c.cluster.mismatch(socketURL, report)
	if err != nil {
		err.Code = "wrong_cluster"
		c.turn(socketURL)
	}
	return err
}

func (c *connection) sendHTTP(ctx context.Context, k *httpCall, socketURL string) (*httpResult, *Error) {
	server := httpURLOf(socketURL)
	// A silent server must leave time for the others.
	ctx, cancel := context.WithTimeout(ctx, c.timeout/time.Duration(len(c.urls)))
	defer cancel()
	header, failure := c.header(ctx)
	if failure != nil {
		return nil, failure
	}
	ip, err := c.chooseAddress(ctx, socketURL)
	if err != nil {
		return nil, brokenError(server, err)
	}
	id, restore := c.knownCluster()
	if id != "" {
		header.Set(clusterHeader, id)
	}
	if restore > 0 {
		header.Set(restoreHeader, strconv.FormatUint(restore, 10))
	}
	a := &httpAttempt{httpCall: k, conn: c, client: c.httpClient(dialerOf(ip)), socketURL: socketURL, header: header}
	if k.forced == "" {
		return a.read(ctx, "/v1/locks?"+k.query.Encode(), func(r *httpResult) bool { return r.Locks != nil })
	}
	// PathEscape leaves a + bare, which the server rejects.
	path := "/v1/locks/" + strings.ReplaceAll(url.PathEscape(k.forced), "+", "%2B")
	if route := socketURL + " " + ip.String(); k.probed != route {
		if failure := a.probe(ctx, path); failure != nil {
			return nil, failure
		}
		k.probed = route
	}
	return a.force(ctx, path)
}

// httpAttempt is one try of a call, at one address.
type httpAttempt struct {
	*httpCall
	conn          *connection
	client        *http.Client
	socketURL     string
	header        http.Header
	status        int  // of the last exchange; 0 without a complete response
	isFromService bool // that response was a lock's state or a problem document
}

// probe finds out whether a proxy changes the lock's path. A GET has no effect, and its response names the
// lock that the server has understood.
func (a *httpAttempt) probe(ctx context.Context, path string) *Error {
	isNamed := func(r *httpResult) bool { return r.Name == a.forced }
	isAboutPath := func(failure *Error) bool {
		return failure != nil && ((a.status > 0 && a.status <= 400) || a.status == 404 || a.status == 405)
	}
	_, failure := a.read(ctx, path, isNamed)
	// A proxy also responds by itself while the service restarts. So that counts only if it happens both
	// before and after a request that gets through.
	if isAboutPath(failure) && !a.isFromService {
		if _, failure = a.read(ctx, "/readyz", func(r *httpResult) bool { return r.Ready != nil }); failure != nil {
			return failure
		}
		_, failure = a.read(ctx, path, isNamed)
	}
	if !isAboutPath(failure) || (failure.Code == "bad_request" && strings.ContainsFunc(a.forced, unicode.IsControl)) {
		return failure
	}
	return badRequest("a proxy at %s changes the path of the lock %q (status %d). Nothing was done. "+
		"Make it pass paths on unchanged, as deploy/nginx/nginx.conf does", httpURLOf(a.socketURL), a.forced, a.status)
}

// read gives up a silent request early, but leaves the second half of the call's time to one attempt.
func (a *httpAttempt) read(ctx context.Context, path string, isExpected func(*httpResult) bool) (*httpResult, *Error) {
	if time.Until(a.giveUpAt)-a.readPatience >= a.conn.timeout/2 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, a.readPatience)
		defer cancel()
	}
	result, failure := a.exchange(ctx, http.MethodGet, path, isExpected)
	if ctx.Err() != nil {
		a.readPatience *= 2
	}
	return result, failure
}

func (a *httpAttempt) force(ctx context.Context, path string) (*httpResult, *Error) {
	var mayBeSent atomic.Bool
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) { mayBeSent.Store(true) }})
	result, failure := a.exchange(ctx, http.MethodDelete, path+"?"+a.query.Encode(), func(r *httpResult) bool { return r.Released != nil })
	if failure != nil && failure.Code == "unavailable" && mayBeSent.Load() {
		failure = &Error{Code: "outcome_unknown", Message: failure.Message + "; it may have taken effect", cause: failure}
	}
	return result, failure
}

func (a *httpAttempt) exchange(ctx context.Context, method, path string, isExpected func(*httpResult) bool) (*httpResult, *Error) {
	server := httpURLOf(a.socketURL)
	a.status = 0
	request, err := http.NewRequestWithContext(ctx, method, server+path, nil)
	if err != nil {
		return nil, badRequest("%v", err)
	}
	request.Header = a.header
	defer a.client.CloseIdleConnections()
	response, err := a.client.Do(request)
	if err != nil {
		return nil, brokenError(server, err)
	}
	defer response.Body.Close()
	if err := a.conn.checkCluster(a.socketURL, response); err != nil {
		return nil, err
	}
	var body []byte
	if response.StatusCode == http.StatusOK {
		if body, err = io.ReadAll(io.LimitReader(response.Body, receivedBytesMax)); err != nil {
			return nil, brokenError(server, err)
		}
	}
	a.status = response.StatusCode
	var result httpResult
	if json.Unmarshal(body, &result) != nil || !isExpected(&result) {
		failure := rejectionOf(server, response)
		a.isFromService = result.Name != "" || failure.Code != "unavailable"
		return nil, failure
	}
	return &result, nil
}
