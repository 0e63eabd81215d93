package holdfast

import (
	"bufio"
	"io"
	"iter"
	"log/slog"
	"strings"
	"testing"
	"time"
)

func firstError(states iter.Seq2[State, error]) error {
	for _, err := range states {
		return err
	}
	return nil
}

// checkNow has a watch read its lock at once, with a timeout that does not end during the test.
func checkNow(w *watch, s *service) received {
	w.setTimeout(time.Hour)
	conn := w.subscription.client.conn
	conn.mu.Lock()
	w.nextCheck.Reset(0)
	conn.mu.Unlock()
	return s.next("get")
}

func TestATimeoutEndsOnlyItsOwnWatch(t *testing.T) {
	t.Parallel()
	s := newService(t, "get")
	client := s.client()
	patient := client.startWatch("a")
	r := s.next("watch")
	is(t, firstError(client.WatchWithTimeout(background, "a", timeoutMin)), ErrUnavailable)
	r.push(fields{"event": "changed", "name": "a", "revision": 1})
	equal(t, await(t, patient.newest).Revision, 1)
	is(t, firstError(client.WatchWithTimeout(background, "a", 0)), ErrBadRequest)
}

func TestChecksReportOnlyChangesAndGoOn(t *testing.T) {
	t.Parallel()
	s := newService(t, "get")
	client := s.client()
	w := client.startWatch("a")
	for _, read := range []struct{ revision, queue, reported int }{{5, 0, 1}, {6, 0, 0}, {4, 1, 0}, {7, 2, 1}} {
		r := checkNow(w, s)
		client.conn.mu.Lock()
		timer := w.nextCheck
		client.conn.mu.Unlock()
		r.grant(fields{"revision": read.revision, "queueLength": read.queue, "holders": []fields{{"expiresInMs": read.revision}}})
		mustLock(t, acquireLater(background, client))
		client.conn.mu.Lock()
		isRestarted := w.nextCheck != nil && w.nextCheck != timer
		client.conn.mu.Unlock()
		equal(t, isRestarted, true)
		if equal(t, len(w.newest), read.reported); read.reported > 0 {
			<-w.newest
		}
	}
}

func TestAFailedCheckEndsTheWatch(t *testing.T) {
	t.Parallel()
	s := newService(t, "get")
	client := s.client()
	forbidden, full := client.startWatch("a"), client.startWatch("b")
	checkNow(forbidden, s).reject(403, "forbidden")
	equal(t, await(t, forbidden.failure).Code, "forbidden")
	checkNow(full, s).grant(fields{"status": 503, "code": "overloaded", "retryable": true, "retryAfterMs": 1e9})
	err := await(t, full.failure)
	is(t, err, ErrUnavailable)
	equal(t, err.cause.(*Error).Code, "overloaded")
}

func TestACallThatIsNeverAcceptedIsLogged(t *testing.T) {
	t.Parallel()
	for _, op := range []string{"watch", "acquire"} {
		log, pipe := io.Pipe()
		defer log.Close()
		defer time.AfterFunc(patience, func() { log.Close() }).Stop()
		s := newService(t, op)
		client := s.client(WithTimeout(timeoutMin), WithLogger(slog.New(slog.NewTextHandler(pipe, nil))))
		if op == "watch" {
			client.startWatch("a")
		} else {
			acquireLater(background, client, Wait(time.Hour))
		}
		lines := bufio.NewScanner(log)
		for lines.Scan() && !strings.Contains(lines.Text(), "still trying") {
		}
		equal(t, strings.Contains(lines.Text(), "lock=a"), true)
	}
}
