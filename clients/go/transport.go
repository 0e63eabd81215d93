package holdfast

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"slices"
	"time"
)

// httpClient returns a client for one handshake. Call CloseIdleConnections after it.
func (s *settings) httpClient(dial func(ctx context.Context, network, address string) (net.Conn, error)) *http.Client {
	return &http.Client{
		Transport: &http.Transport{DialContext: dial, TLSClientConfig: s.tls},
		// A proxy's redirect, such as to a login page, must not get the key.
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
}

// header returns the credentials. It ends with ctx even if the token function does not.
func (s *settings) header(ctx context.Context) (http.Header, *Error) {
	var key string
	failure := make(chan *Error, 1)
	go func() {
		given, err := s.key(ctx)
		if err != nil {
			failure <- unavailable("the token function failed: %w", err)
			return
		}
		var invalid *Error
		key, invalid = headerValueOf("the result of the token function", given)
		failure <- invalid
	}()
	select {
	case <-ctx.Done():
		return nil, unavailable("the token function did not return in time")
	case err := <-failure:
		if key == "" {
			return http.Header{}, err
		}
		return http.Header{"Authorization": {"Bearer " + key}}, nil
	}
}

// handshakeHeader keeps a token function that is slow or fails from delaying renewals while its last
// token is valid.
func (s *settings) handshakeHeader(ctx context.Context) (http.Header, *Error) {
	last := s.lastHeader.Load()
	if last == nil || !s.keyCanChange {
		return s.header(ctx)
	}
	ctx, cancel := context.WithTimeout(ctx, tokenWait)
	defer cancel()
	header, err := s.header(ctx)
	if err != nil && err.Retryable {
		s.log.add(slog.LevelWarn, "trying the previous token", "error", err)
		return *last, nil
	}
	return header, err
}

// dialerOf returns a function that connects to ip instead of the host that it is given.
func dialerOf(ip net.IPAddr) func(context.Context, string, string) (net.Conn, error) {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		_, port, err := net.SplitHostPort(address)
		if err != nil {
			return nil, err
		}
		return (&net.Dialer{}).DialContext(ctx, network, net.JoinHostPort(ip.String(), port))
	}
}

// turn makes the next attempt begin with another address of the URL's host name.
func (s *settings) turn(socketURL string) {
	s.turns[socketURL].Add(1)
	s.lastAddress.Store("")
}

// addressesOf returns the addresses in the order in which to try them.
func (s *settings) addressesOf(ctx context.Context, host, socketURL string) ([]net.IPAddr, error) {
	ips, err := s.lookUp(ctx, host)
	if err != nil {
		return nil, err
	}
	first := int(s.turns[socketURL].Load() % uint32(max(1, len(ips))))
	ips = slices.Concat(ips[first:], ips[:first])
	if i := slices.IndexFunc(ips, func(ip net.IPAddr) bool { return ip.String() == s.lastAddress.Load() }); i > 0 {
		ips[0], ips[i] = ips[i], ips[0]
	}
	// A whole family may be unreachable, so the other one comes second.
	isOtherFamily := func(ip net.IPAddr) bool { return (ip.IP.To4() == nil) != (ips[0].IP.To4() == nil) }
	if i := slices.IndexFunc(ips, isOtherFamily); i > 1 {
		ips[1], ips[i] = ips[i], ips[1]
	}
	return ips, nil
}

// dialFirst starts the next of count attempts when one fails or is slow, and returns the first success.
func dialFirst[C io.Closer](ctx context.Context, count int, dial func(context.Context, int) (C, error)) (none C, cause error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	connected, failures := make(chan C), make(chan error, count)
	attempt := func(i int) {
		conn, err := dial(ctx, i)
		if err != nil {
			failures <- err
			return
		}
		select {
		case connected <- conn:
		case <-ctx.Done():
			conn.Close()
		}
	}
	for next, failed := 0, 0; ; next++ {
		if next < count {
			go attempt(next)
		}
		select {
		case conn := <-connected:
			return conn, nil
		case err := <-failures:
			// "localhost" often has an address where nothing listens. Another one's error says more.
			if op := (*net.OpError)(nil); cause == nil || !errors.As(err, &op) || op.Op != "dial" {
				cause = err
			}
			if failed++; failed == count {
				return none, cause
			}
		case <-time.After(nextAddressAfter):
		case <-ctx.Done():
			return none, ctx.Err()
		}
	}
}
