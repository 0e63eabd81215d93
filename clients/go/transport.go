package holdfast

import (
	"context"
	"net"
	"net/http"
	"slices"
	"time"
)

// httpClient returns a client for one request or handshake. Call CloseIdleConnections after it.
func (s *settings) httpClient() *http.Client {
	return &http.Client{
		Transport: &http.Transport{DialContext: dialHost, TLSClientConfig: s.tls},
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

// dialHost races the addresses of a host name, as RFC 8305 describes. A net.Dialer does that only
// between IPv4 and IPv6, and waits for seconds on a silent address within one family.
func dialHost(ctx context.Context, network, address string) (net.Conn, error) {
	host, port, err := net.SplitHostPort(address)
	if err != nil {
		return nil, err
	}
	ips, err := net.DefaultResolver.LookupIPAddr(ctx, host)
	if err != nil {
		return nil, err
	}
	// A whole family may be unreachable, so the other one comes second.
	isOtherFamily := func(ip net.IPAddr) bool { return (ip.IP.To4() == nil) != (ips[0].IP.To4() == nil) }
	if i := slices.IndexFunc(ips, isOtherFamily); i > 1 {
		ips[1], ips[i] = ips[i], ips[1]
	}
	return dialFirst(ctx, len(ips), func(ctx context.Context, i int) (net.Conn, error) {
		return (&net.Dialer{}).DialContext(ctx, network, net.JoinHostPort(ips[i].String(), port))
	})
}

// dialFirst starts the next of count attempts when one fails or is slow, and returns the first success.
func dialFirst(ctx context.Context, count int, dial func(context.Context, int) (net.Conn, error)) (net.Conn, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	connected, failures := make(chan net.Conn), make(chan error, count)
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
			if failed++; failed == count {
				return nil, err
			}
		case <-time.After(nextAddressAfter):
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}
