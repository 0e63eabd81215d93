package holdfast

// The caller's code and the network may hang or fail. Neither may keep a lock trusted.

import (
	"context"
	"io"
	"log/slog"
	"net"
	"net/url"
	"sync/atomic"
	"testing"
	"time"
)

func TestABlockedLogAndTokenFunctionDelayNeitherTheLossNorClose(t *testing.T) {
	t.Parallel()
	unread, pipe := io.Pipe()
	defer unread.Close()
	var hangs atomic.Bool
	s := newService(t, "renew")
	client := s.client(WithLogger(slog.New(slog.NewTextHandler(pipe, nil))), WithTokenFunc(func(context.Context) (string, error) {
		if hangs.Load() {
			io.WriteString(pipe, "fetching a token")
		}
		return "key", nil
	}))
	lost := mustLock(t, acquireLater(background, client, TTL(3*time.Second))).Context().Done()
	hangs.Store(true)
	s.next("acquire").socket.CloseNow()
	await(t, lost)
	closed := make(chan error)
	go func() { closed <- client.Close() }()
	await(t, closed)
}

// nosyContext calls the client from its Err.
type nosyContext struct {
	context.Context
	lock *Lock
}

func (c nosyContext) Err() error {
	c.lock.Remaining()
	return c.Context.Err()
}

func TestAContextIsNotCalledUnderTheMutex(t *testing.T) {
	t.Parallel()
	s := newService(t, "acquire")
	client := s.client()
	first := acquireLater(background, client)
	s.next("acquire").grant(nil)
	ctx, cancel := context.WithCancel(background)
	second := acquireLater(nosyContext{ctx, mustLock(t, first)}, client)
	s.next("acquire")
	cancel()
	is(t, await(t, second).err, context.Canceled)
}

func TestASilentAddressDoesNotHoldUpTheNext(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(background, patience)
	defer cancel()
	working, _ := net.Pipe()
	conn, _ := dialFirst(ctx, 3, func(ctx context.Context, i int) (net.Conn, error) {
		if i == 0 {
			<-ctx.Done()
		}
		if i < 2 {
			return nil, io.EOF
		}
		return working, nil
	})
	equal(t, conn, working)
	_, err := dialFirst(ctx, 2, func(context.Context, int) (net.Conn, error) { return nil, io.EOF })
	is(t, err, io.EOF)
}

func TestAnAddressThatAcceptsButNeverRespondsIsSkipped(t *testing.T) {
	t.Parallel()
	s := newService(t)
	client := s.client()
	server, _ := url.Parse(client.conn.urls[0])
	frozen, err := net.Listen("tcp", "127.0.0.2:"+server.Port())
	if err != nil {
		t.Skip("only Linux has 127.0.0.2 by default")
	}
	defer frozen.Close()
	client.conn.lookUp = func(context.Context, string) ([]net.IPAddr, error) {
		return []net.IPAddr{{IP: net.IPv4(127, 0, 0, 2)}, {IP: net.IPv4(127, 0, 0, 1)}}, nil
	}
	mustLock(t, acquireLater(background, client))
}

func TestAnAdoptionSendsOneNewTokenInAllItsCopies(t *testing.T) {
	t.Parallel()
	s := newService(t, "adopt")
	client, adopting := s.client(), make(chan outcome, 1)
	go func() {
		lock, err := client.Import(background, ExportedLock{Handle{"a", "t", 7, 3_600_000}, 3_000})
		adopting <- outcome{lock, err}
	}()
	first := s.next("adopt")
	first.socket.CloseNow()
	late := s.next("adopt")
	late.grant(fields{"expiresInMs": 1})
	last := s.next("adopt")
	last.grant(nil)
	exported, _ := mustLock(t, adopting).Export()
	equal(t, exported, ExportedLock{Handle: Handle{"a", first.NewLockToken, 7, 3_600_000}})
	equal(t, [3]string{last.LockToken, late.NewLockToken, last.NewLockToken}, [3]string{"t", first.NewLockToken, first.NewLockToken})
	equal(t, len(s.requests["release"]), 0)
}

func TestACancelledAdoptionReleasesOnlyItsNewToken(t *testing.T) {
	t.Parallel()
	s := newService(t, "adopt")
	client := s.client()
	ctx, cancel := context.WithCancel(background)
	go client.Adopt(ctx, Handle{Name: "a", LockToken: "t"})
	request := s.next("adopt")
	cancel()
	equal(t, s.next("release").LockToken, request.NewLockToken)
}

func TestAForcedReleaseOfTheFencingToken0IsNotSent(t *testing.T) {
	t.Parallel()
	is(t, newService(t).client().ForceReleaseClaim(background, "a", "test", 0), ErrBadRequest)
}
