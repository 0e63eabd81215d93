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
	"sync/atomic"
	"time"
)

const (
	clusterHeader = "Holdfast-Cluster"
	storageHeader = "Holdfast-Storage"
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
			page, err := c.callHTTP(ctx, http.MethodGet, "/v1/locks?"+query.Encode())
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
	result, err := c.callHTTP(ctx, http.MethodDelete, "/v1/locks/"+url.PathEscape(name)+"?"+query.Encode())
	if err != nil {
		return 0, err
	}
	return *result.Released, nil
}

type httpResult struct {
	Locks      []message `json:"locks"`
	NextCursor string    `json:"nextCursor"`
	Released   *int      `json:"released"`
}

// callHTTP tries the servers in turn until the timeout, beginning with the one that has the WebSocket.
func (c *Client) callHTTP(ctx context.Context, method, path string) (*httpResult, error) {
	if c.closing.Err() != nil {
		return nil, closedError()
	}
	limited, cancel := context.WithTimeout(ctx, c.conn.timeout)
	defer cancel()
	defer context.AfterFunc(c.closing, cancel)()
	urls, first := c.conn.urls, 0
	if c.conn.knownCluster() == "" && len(urls) > 1 {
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
		if result, failure = c.conn.sendHTTP(limited, method, urls[(first+tries)%len(urls)], path); failure == nil {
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
	k := &call{request: request{Op: "ping"}, giveUpAt: time.Now().Add(limit)}
	_ = c.await(ctx, func(finish func(*Error)) {
		k.done = func(*message, *Error) { finish(nil) }
		c.conn.submit(k, 0)
	}, func() { c.conn.forget(k) })
}

func (c *connection) knownCluster() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.cluster.id
}

// checkCluster returns an error with the code "wrong_cluster" if a response names another cluster.
func (c *connection) checkCluster(socketURL string, response *http.Response) *Error {
	named := response.Header.Get(clusterHeader)
	if named == "" {
		return nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.cluster.id == "" && response.StatusCode == http.StatusOK {
		c.cluster.id = named
	}
	err := c.cluster.mismatch(socketURL, clusterReport{named, response.Header.Get(storageHeader)})
	if err != nil {
		err.Code = "wrong_cluster"
		c.turn(socketURL)
	}
	return err
}

func (c *connection) sendHTTP(ctx context.Context, method, socketURL, path string) (*httpResult, *Error) {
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
	var mayBeSent atomic.Bool
	trace := &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) { mayBeSent.Store(true) }}
	request, err := http.NewRequestWithContext(httptrace.WithClientTrace(ctx, trace), method, server+path, nil)
	if err != nil {
		return nil, badRequest("%v", err)
	}
	request.Header = header
	if id := c.knownCluster(); id != "" {
		header.Set(clusterHeader, id)
	}
	result, failure := c.exchange(c.httpClient(dialerOf(ip)), socketURL, request)
	if failure != nil && failure.Code == "unavailable" && method != http.MethodGet && mayBeSent.Load() {
		failure = &Error{Code: "outcome_unknown", Message: failure.Message + "; it may have taken effect", cause: failure}
	}
	return result, failure
}

func (c *connection) exchange(client *http.Client, socketURL string, request *http.Request) (*httpResult, *Error) {
	server := httpURLOf(socketURL)
	defer client.CloseIdleConnections()
	response, err := client.Do(request)
	if err != nil {
		return nil, brokenError(server, err)
	}
	defer response.Body.Close()
	if err := c.checkCluster(socketURL, response); err != nil {
		return nil, err
	}
	if response.StatusCode != http.StatusOK {
		return nil, rejectionOf(server, response)
	}
	var result httpResult
	if err := json.NewDecoder(io.LimitReader(response.Body, receivedBytesMax)).Decode(&result); err != nil {
		return nil, brokenError(server, err)
	}
	if isList := request.Method == http.MethodGet; (isList && result.Locks == nil) || (!isList && result.Released == nil) {
		return nil, rejectionOf(server, response)
	}
	return &result, nil
}
