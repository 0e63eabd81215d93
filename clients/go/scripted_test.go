package holdfast

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"log/slog"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/coder/websocket"
)

// patience ends a test that hangs. No test is meant to come near it.
const patience = time.Minute

var background = context.Background()

type fields = map[string]any

// service is a server whose responses a test decides. The suite in test/conformance uses real servers.
type service struct {
	t   *testing.T
	url string
	// What a ping's response names.
	cluster, storage string
	restore          uint64
	hasEarlyRelease  bool

	manual   []string
	requests map[string]chan received
	// handshake may respond instead of the WebSocket, and then returns true.
	handshake atomic.Pointer[func(http.ResponseWriter, *http.Request) bool]
}

type received struct {
	request
	socket *websocket.Conn
}

// newService grants everything, except the manual ops.
func newService(t *testing.T, manual ...string) *service {
	s := &service{t: t, cluster: "cccccccccccccccc", storage: "etcd", manual: manual, requests: map[string]chan received{}}
	for _, op := range []string{"acquire", "adopt", "renew", "release", "watch", "unwatch", "ping", "session.open", "session.keepalive", "session.end", "verify", "get", "force"} {
		s.requests[op] = make(chan received, 10_000)
	}
	server := httptest.NewServer(s)
	t.Cleanup(server.Close)
	s.url = server.URL
	return s
}

func (s *service) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if intercept := s.handshake.Load(); intercept != nil && (*intercept)(w, r) {
		return
	}
	socket, err := websocket.Accept(w, r, nil)
	if err != nil {
		return
	}
	defer socket.CloseNow()
	for {
		var requests []request
		if _, frame, err := socket.Read(background); err != nil || json.Unmarshal(frame, &requests) != nil {
			return
		}
		for _, one := range requests {
			r := received{one, socket}
			s.requests[r.Op] <- r
			if !slices.Contains(s.manual, r.Op) {
				r.grant(fields{"cluster": s.cluster, "storage": s.storage, "restore": s.restore, "earlyRelease": s.hasEarlyRelease})
			}
		}
	}
}

func (s *service) intercept(handshake func(http.ResponseWriter, *http.Request) bool) {
	s.handshake.Store(&handshake)
}

func (s *service) next(op string) received {
	s.t.Helper()
	return await(s.t, s.requests[op])
}

func (s *service) client(options ...Option) *Client {
	quiet := slog.New(slog.NewTextHandler(io.Discard, nil))
	client, err := New(s.url, append([]Option{WithTimeout(patience), WithLogger(quiet)}, options...)...)
	if err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(func() { client.Shutdown(LeaveLocks()) })
	return client
}

func (r received) push(messages ...fields) {
	frame, _ := json.Marshal(messages)
	// The client may have closed the socket.
	_ = r.socket.Write(background, websocket.MessageText, frame)
}

func (r received) granting(changes fields) fields {
	ttl := r.TTLMs
	if ttl == 0 {
		ttl = 30_000
	}
	grant := fields{"id": r.ID, "status": 200, "fencingToken": 7, "ttlMs": ttl, "expiresInMs": ttl}
	maps.Copy(grant, changes)
	return grant
}

func (r received) grant(changes fields) { r.push(r.granting(changes)) }

func (r received) reject(status int, code string) {
	r.push(fields{"id": r.ID, "status": status, "code": code, "retryable": status > 500})
}

func (r received) forcing() fields {
	return fields{"event": "lost", "name": r.Name, "lockToken": r.LockToken, "reason": "forced"}
}

type outcome struct {
	lock *Lock
	err  error
}

func acquireLater(ctx context.Context, client *Client, options ...AcquireOption) <-chan outcome {
	result := make(chan outcome, 1)
	go func() {
		lock, err := client.Acquire(ctx, "a", options...)
		result <- outcome{lock, err}
	}()
	return result
}

func mustLock(t *testing.T, result <-chan outcome) *Lock {
	t.Helper()
	o := await(t, result)
	if o.err != nil {
		t.Fatal(o.err)
	}
	return o.lock
}

func await[T any](t *testing.T, values <-chan T) T {
	t.Helper()
	select {
	case value := <-values:
		return value
	case <-time.After(patience):
		t.Fatal("nothing came")
		panic("unreachable")
	}
}

func equal[T comparable](t *testing.T, got, want T) {
	t.Helper()
	if got != want {
		t.Fatalf("got %v, want %v", got, want)
	}
}

func is(t *testing.T, err, want error) {
	t.Helper()
	if !errors.Is(err, want) {
		t.Fatalf("got %v, want %v", err, want)
	}
}
