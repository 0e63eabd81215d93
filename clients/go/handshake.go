package holdfast

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"net/url"
	"syscall"

	"github.com/coder/websocket"
)

// handshake is the response of one address: a socket or a rejection.
type handshake struct {
	address   string
	socket    *websocket.Conn
	rejection *Error
	status    int
}

func (h handshake) Close() error {
	if h.socket == nil {
		return nil
	}
	return h.socket.CloseNow()
}

// openSocket races whole handshakes, because the kernel also accepts connections for a frozen server.
func (s *settings) openSocket(ctx context.Context, server string) (*websocket.Conn, *Error) {
	header, failure := s.handshakeHeader(ctx)
	if failure != nil {
		return nil, failure
	}
	parsed, err := url.Parse(server)
	if err != nil {
		return nil, brokenError(server, err)
	}
	ips, err := s.addressesOf(ctx, parsed.Hostname(), server)
	if err != nil {
		return nil, brokenError(server, err)
	}
	first, err := dialFirst(ctx, len(ips), func(ctx context.Context, i int) (handshake, error) {
		return s.shakeHands(ctx, server, ips[i], header)
	})
	switch {
	case parsed.Scheme == "ws" && (errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET)):
		// That is all that a port with TLS does with a plain handshake.
		const hint = "the server closed the connection without a response; if it takes only TLS, use https://"
		return nil, unavailable("no connection to %s: %s (%w)", server, hint, err)
	case err != nil:
		return nil, brokenError(server, err)
	case first.rejection == nil:
		s.lastHeader.Store(&header)
	case first.status < 500:
		// A gateway may reject a token in its own way, such as with a redirect.
		s.lastHeader.Store(nil)
	}
	s.lastAddress.Store(first.address)
	return first.socket, first.rejection
}

func (s *settings) shakeHands(ctx context.Context, server string, ip net.IPAddr, header http.Header) (handshake, error) {
	client := s.httpClient(dialerOf(ip))
	defer client.CloseIdleConnections()
	socket, response, err := websocket.Dial(ctx, server, &websocket.DialOptions{
		HTTPClient:   client,
		HTTPHeader:   header,
		Subprotocols: protocols,
	})
	if err != nil && response != nil && response.Body != nil {
		rejection := rejectionOf(server, response)
		if rejection.Code == "unauthenticated" {
			rejection.Message += s.keyHint
		}
		return handshake{rejection: rejection, status: response.StatusCode}, nil
	}
	return handshake{address: ip.String(), socket: socket}, err
}
