package holdfast

import (
	"context"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"
)

var epoch = time.Now()

func candidateOf(url string, after time.Duration, cluster string) candidate {
	return candidate{link: &link{url: url, cluster: cluster, openedAt: epoch.Add(after)}}
}

func TestANewClientWaitsForAMajority(t *testing.T) {
	stray, first, second := candidateOf("a", 0, "other"), candidateOf("b", voteTime/2, "own"), candidateOf("c", voteTime/2, "own")
	equal(t, candidates{stray, first}.choiceAt(3).Sub(epoch), voteTime)
	equal(t, candidates{stray, first, second}.choiceAt(3).Sub(epoch), nearness)
	equal(t, candidates{stray}.choiceAt(0).Sub(epoch), nearness)
}

func badGateway(w http.ResponseWriter, _ *http.Request) bool {
	w.WriteHeader(http.StatusBadGateway)
	return true
}

func TestAClusterOnEtcdWinsAgainstEmbeddedOnes(t *testing.T) {
	t.Parallel()
	own, stray := newService(t), newService(t)
	stray.cluster, stray.storage = strings.Repeat("b", 16), "embedded"
	own.intercept(badGateway)
	acquiring := acquireLater(background, stray.client(WithURLs(stray.url+"/again", own.url)))
	for range 3 {
		stray.next("ping")
	}
	own.handshake.Store(nil)
	mustLock(t, acquiring)
	equal(t, len(stray.requests["acquire"]), 0)
}

func TestAnEmbeddedClusterNeedsAllAddresses(t *testing.T) {
	t.Parallel()
	s, down, other := newService(t), newService(t), newService(t)
	s.storage, down.storage, other.storage, other.cluster = "embedded", "embedded", "embedded", strings.Repeat("b", 16)
	down.intercept(badGateway)
	for _, second := range []*service{down, other} {
		client := s.client(WithURLs(second.url), WithTimeout(500*time.Millisecond))
		for giveUpAt := time.Now().Add(patience); ; {
			_, err := client.Acquire(background, "a")
			if is(t, err, ErrUnavailable); strings.Contains(err.Error(), "set clusterId (WithClusterID)") {
				break
			}
			equal(t, time.Now().Before(giveUpAt), true)
		}
		mustLock(t, acquireLater(background, s.client(WithURLs(second.url), WithClusterID(s.cluster))))
	}
	down.handshake.Store(nil)
	mustLock(t, acquireLater(background, s.client(WithURLs(down.url))))
}

func TestAnOlderCopyIsNeverUsedAgain(t *testing.T) {
	t.Parallel()
	old, restored := newService(t), newService(t)
	old.storage, restored.storage, restored.restore = "embedded", "embedded", 1_799_000_000_000_000
	client := old.client(WithURLs(restored.url))
	mustLock(t, acquireLater(background, client))
	restored.intercept(badGateway)
	restored.next("acquire").socket.CloseNow()
	acquiring := acquireLater(background, client)
	for range 3 {
		old.next("ping")
	}
	restored.handshake.Store(nil)
	mustLock(t, acquiring)
	equal(t, len(old.requests["acquire"]), 0)
}

func TestAServerThatCouldNotServeIsTheLastChoice(t *testing.T) {
	recent, earlier, far := candidateOf("a", 0, ""), candidateOf("b", 0, ""), candidateOf("c", headStart/2, "")
	recent.leftAt, earlier.leftAt = epoch, epoch.Add(-time.Second)
	equal(t, candidates{recent, earlier}.choiceAt(0).Sub(epoch), headStart)
	equal(t, candidates{recent, earlier, far}.choose("").url, "c")
	equal(t, candidates{recent, earlier}.choose("").url, "b")
}

func TestTheServerInUseIsKeptOnlyIfItIsNear(t *testing.T) {
	all := candidates{candidateOf("a", 0, ""), candidateOf("b", nearness/2, ""), candidateOf("far", 2*nearness, "")}
	drawn := map[string]bool{}
	for range 100 {
		equal(t, all.choose("b").url, "b")
		drawn[all.choose("far").url] = true
	}
	equal(t, drawn["a"] && drawn["b"] && !drawn["far"], true)
}

func TestTheClientMeasuresAgainAfterItHasLeftAServer(t *testing.T) {
	t.Parallel()
	s := newService(t)
	client := s.client(WithURLs(s.url + "/again"))
	lock := mustLock(t, acquireLater(background, client))
	handshakes := make(chan bool, 100)
	s.intercept(func(http.ResponseWriter, *http.Request) bool { handshakes <- true; return false })
	client.conn.mu.Lock()
	client.conn.leftAt[client.conn.urls[0]] = time.Now().Add(-avoidFor)
	client.conn.mu.Unlock()
	await(t, handshakes)
	is(t, lock.Release(background), nil)
}

func TestAHostNameIsFollowedPastAnotherCluster(t *testing.T) {
	t.Parallel()
	own, other := newService(t), newService(t)
	own.cluster, other.cluster = strings.Repeat("a", 16), strings.Repeat("b", 16)
	listener, err := net.Listen("tcp", strings.Replace(own.url, "http://127.0.0.1", "127.0.0.2", 1))
	if err != nil {
		t.Skip("only Linux has 127.0.0.2 by default")
	}
	rebuilt := &httptest.Server{Listener: listener, Config: &http.Server{Handler: other}}
	rebuilt.Start()
	t.Cleanup(rebuilt.Close)
	client := own.client(WithClusterID(own.cluster))
	client.conn.lookUp = func(context.Context, string) ([]net.IPAddr, error) {
		return []net.IPAddr{{IP: net.IPv4(127, 0, 0, 2)}, {IP: net.IPv4(127, 0, 0, 1)}}, nil
	}
	mustLock(t, acquireLater(background, client))
	equal(t, len(other.requests["acquire"]), 0)
}
