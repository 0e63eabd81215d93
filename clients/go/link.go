package holdfast

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/coder/websocket"
)

// link is one WebSocket to one server. A closed link is never opened again.
type link struct {
	url    string
	socket *websocket.Conn
	// These are set by the response to the first ping.
	clusterReport
	openedAt time.Time
	region   string
	load     int // the server's other sockets

	hasEarlyRelease bool
	// close makes read and write return, and does not block.
	close context.CancelFunc
	// late is set when the link is replaced, by request id. It needs the connection's mutex.
	late map[uint64]lateRenewal

	mu        sync.Mutex
	unsent    outbox
	hasUnsent chan struct{}
}

// openLink returns once the server has responded to a ping.
func openLink(ctx context.Context, s *settings, url string) (*link, *Error) {
	socket, failure := s.openSocket(ctx, url)
	if failure != nil {
		return nil, failure
	}
	socket.SetReadLimit(receivedBytesMax)
	l := &link{url: url, socket: socket, hasUnsent: make(chan struct{}, 1)}
	if err := l.greet(ctx); err != nil {
		socket.CloseNow()
		return nil, err
	}
	return l, nil
}

func (l *link) greet(ctx context.Context) *Error {
	if err := l.writeFrame(ctx, []request{ping}); err != nil {
		return brokenError(l.url, err)
	}
	messages, err := l.readFrame(ctx)
	switch {
	case err != nil:
		return brokenError(l.url, err)
	case len(messages) == 0 || messages[0].Status == 0:
		return brokenError(l.url, errors.New("it does not speak Holdfast's protocol"))
	case messages[0].Code != "":
		return errorOf(messages[0])
	case messages[0].Restore == nil:
		return tooOld(l.url)
	}
	l.clusterReport, l.openedAt = clusterReport{messages[0].Cluster, messages[0].Storage == embedded, messages[0].Restore}, time.Now()
	l.region, l.load, l.hasEarlyRelease = messages[0].Region, messages[0].Load, messages[0].EarlyRelease
	return nil
}

// send queues a request. Requests that queue up while a frame is written share the next ones.
func (l *link) send(r request) {
	l.mu.Lock()
	l.unsent.add(r.withDefaultOwner())
	l.mu.Unlock()
	select {
	case l.hasUnsent <- struct{}{}:
	default:
	}
}

// write runs until the link is closed. Its end closes the socket, and so ends the reader.
func (l *link) write(ctx context.Context) {
	defer l.socket.CloseNow()
	var requests, frame []request
	for {
		l.mu.Lock()
		requests = l.unsent.take(requests)
		l.mu.Unlock()
		for rest := requests; len(rest) > 0; {
			if frame, rest = cutFrame(rest); l.writeFrame(ctx, frame) != nil {
				return
			}
		}
		if len(requests) == 0 {
			select {
			case <-ctx.Done():
				return
			case <-l.hasUnsent:
			}
		}
	}
}

func (l *link) writeFrame(ctx context.Context, requests []request) error {
	frame, err := json.Marshal(requests)
	if err != nil {
		return err
	}
	return l.socket.Write(ctx, websocket.MessageText, frame)
}

func (l *link) readFrame(ctx context.Context) ([]*message, error) {
	_, frame, err := l.socket.Read(ctx)
	if err != nil {
		return nil, err
	}
	if !bytes.HasPrefix(frame, []byte("[")) {
		one := &message{}
		return []*message{one}, json.Unmarshal(frame, one)
	}
	var messages []*message
	if err := json.Unmarshal(frame, &messages); err != nil {
		return nil, err
	}
	return slices.DeleteFunc(messages, func(m *message) bool { return m == nil }), nil
}

func brokenError(url string, cause error) *Error {
	// The client's own contexts must not make an error look like that of the caller's.
	if errors.Is(cause, context.Canceled) || errors.Is(cause, context.DeadlineExceeded) {
		return unavailable("no response from %s", url)
	}
	return unavailable("no connection to %s: %w", url, cause)
}

// rejectionOf takes only Holdfast's own response as final. Whatever a proxy says may change.
func rejectionOf(url string, response *http.Response) *Error {
	// A body that can't be read is no problem document.
	body, _ := io.ReadAll(io.LimitReader(response.Body, receivedBytesMax))
	var problem message
	if json.Unmarshal(body, &problem) == nil && problem.Type == "urn:holdfast:error:"+problem.Code {
		return errorOf(&problem)
	}
	if location := response.Header.Get("Location"); location != "" {
		// The query of a login page may have secrets.
		if end := strings.IndexAny(location, "?#"); end >= 0 {
			location = location[:end]
		}
		return unavailable("%s responded with status %d: it redirects to %q", url, response.StatusCode, location)
	}
	return unavailable("%s responded with status %d: that is not Holdfast's response", url, response.StatusCode)
}
