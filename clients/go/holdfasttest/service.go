// Package holdfasttest gives each test an empty lock service on a real Holdfast server.
//
//	service := holdfasttest.New(t)
//	lock, err := service.Client().Acquire(t.Context(), "order/42")
//	service.Expire("order/42")
//	<-lock.Context().Done()
//
// The first call starts "holdfast test-server", which ends with the test binary. The program is the one
// in HOLDFAST_PROGRAM, or else holdfast on the PATH.
package holdfasttest

import (
	"fmt"
	"testing"
	"time"

	"holdfast.example/holdfast"
)

const pollInterval = 10 * time.Millisecond

// Service shares no lock, session or firing with other services, so tests can run in parallel. It is safe
// for concurrent use. A method that fails calls Fatal of the test that the service was made for.
type Service struct {
	// URL and APIKey are for applications that build their own client.
	URL, APIKey string

	t      testing.TB
	number int
}

// New returns an empty service, which is closed at the end of the test.
func New(t testing.TB) *Service {
	t.Helper()
	s := &Service{t: t}
	opened := s.send(command{Command: "open"})
	s.URL, s.APIKey, s.number = opened.URL, opened.APIKey, opened.Service
	t.Cleanup(func() { s.send(command{Command: "close"}) })
	return s
}

// Client returns a new client. It is closed at the end of the test, without waiting for holders.
func (s *Service) Client(options ...holdfast.Option) *holdfast.Client {
	s.t.Helper()
	client, err := holdfast.New(s.URL, append([]holdfast.Option{holdfast.WithAPIKey(s.APIKey)}, options...)...)
	if err != nil {
		s.t.Fatal("holdfasttest:", err)
	}
	s.t.Cleanup(func() { client.Shutdown(holdfast.LeaveLocks()) })
	return client
}

// SetEnv points [holdfast.FromEnv] at this service until the test ends, also in child processes. Like
// [testing.T.Setenv], it can't be used in parallel tests.
func (s *Service) SetEnv() {
	s.t.Setenv("HOLDFAST_URL", s.URL)
	s.t.Setenv("HOLDFAST_API_KEY", s.APIKey)
	// An empty variable counts as unset, but the loader of a .env does not fill it in.
	s.t.Setenv("HOLDFAST_CA", "")
	s.t.Setenv("HOLDFAST_CLUSTER_ID", "")
}

// WaitFor waits until the lock has exactly these numbers of holders and waiters. The test fails at the timeout.
func (s *Service) WaitFor(name string, holders, waiters int, timeout time.Duration) {
	s.t.Helper()
	for giveUpAt := time.Now().Add(timeout); ; time.Sleep(pollInterval) {
		found := s.send(command{Command: "count", Name: &name})
		if found.Holders == holders && found.Waiters == waiters {
			return
		}
		if time.Now().After(giveUpAt) {
			const format = "after %v, %q has %d holders and %d waiters, not %d and %d"
			s.t.Fatal("holdfasttest:", fmt.Sprintf(format, timeout, name, found.Holders, found.Waiters, holders, waiters))
		}
	}
}

// Expire ends all claims on the lock as if their TTLs had passed. Their holders learn of it a moment
// later. The test fails if nobody holds the lock within two seconds.
func (s *Service) Expire(name string) {
	s.t.Helper()
	s.send(command{Command: "expire", Name: &name})
}

// StartOutage cuts all connections to this service, and lets no new one through until [Service.EndOutage].
func (s *Service) StartOutage() {
	s.t.Helper()
	s.send(command{Command: "startOutage"})
}

// EndOutage lets clients connect again.
func (s *Service) EndOutage() {
	s.t.Helper()
	s.send(command{Command: "endOutage"})
}

func (s *Service) send(c command) response {
	s.t.Helper()
	server, err := sharedServer()
	if err != nil {
		s.t.Fatal("holdfasttest:", err)
	}
	c.Service = s.number
	r, err := server.send(c)
	if err != nil {
		s.t.Fatal("holdfasttest:", err)
	}
	return r
}
