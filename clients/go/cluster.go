package holdfast

import (
	"fmt"
	"log/slog"
	"time"
)

// clusterReport is what a server says about its cluster. An older server leaves out one field or both.
type clusterReport struct {
	cluster, storage string
}

// rank orders clusters. A client never starts over with one of a lower rank: a server with embedded
// shards at the address of a cluster on etcd has only lost its settings. An older server could be either.
func (r clusterReport) rank() int {
	switch r.storage {
	case "embedded":
		return -1
	case "etcd":
		return 1
	}
	return 0
}

// cluster keeps a client with one cluster. Another cluster would grant the same locks again.
//
//	unknown ─first link─► known ─searches find only another for startOverAfter─► that one is known
//	pinned: known from the start, and for ever
//
// An older server names no cluster. It is accepted, so that rolling upgrades work. The methods need
// the connection's mutex.
type cluster struct {
	id       string // empty while it is unknown
	isPinned bool
	log      *logQueue
	warnings map[string]string // the last one about each URL
	rank     int

	successor  clusterReport // the cluster to start over with, if the current round has found one
	missingFor time.Duration // how long searches have found only other clusters, counted up to missedAt
	missedAt   time.Time     // zero while that time does not run
}

// mismatch returns an error, and warns, if the cluster that a server has named is not the client's.
func (c *cluster) mismatch(url string, report clusterReport) *Error {
	named := report.cluster
	if named == c.id && report.storage != "" {
		c.rank = report.rank()
	}
	if named == "" && c.isPinned {
		c.warnOnce(url, "does not report its cluster, so its id can't be checked")
	}
	if named == "" || c.id == "" || named == c.id {
		return nil
	}
	if !c.isPinned && report.rank() >= c.rank {
		c.successor = report
	}
	problem := fmt.Sprintf("leads to cluster %s, not to cluster %s", named, c.id)
	c.warnOnce(url, problem+"; the client skips this address")
	return unavailable("%s %s", url, problem)
}

// found records that a server has responded that belongs to the cluster, or may belong to it.
func (c *cluster) found() {
	c.missingFor, c.missedAt, c.successor = 0, time.Time{}, clusterReport{}
}

// pause records that the client stops searching. The time until its next miss won't count.
func (c *cluster) pause() {
	if !c.missedAt.IsZero() {
		// Rounds are never further apart, unless this process was paused.
		c.missingFor += min(time.Since(c.missedAt), backoffMax+silence)
	}
	c.missedAt, c.successor = time.Time{}, clusterReport{}
}

// missed records that a round of a search has not found this cluster. It reports whether the client
// must start over.
func (c *cluster) missed() bool {
	successor := c.successor
	c.pause()
	if successor.cluster == "" {
		return false
	}
	c.missedAt = time.Now()
	if c.missingFor < startOverAfter {
		return false
	}
	text := fmt.Sprintf("no address has led to cluster %s for %v; the client gives up its locks and starts over", c.id, startOverAfter)
	c.log.add(slog.LevelWarn, text)
	c.id, c.rank = successor.cluster, successor.rank()
	c.found()
	return true
}

func (c *cluster) warnOnce(url, problem string) {
	if c.warnings[url] != problem {
		c.warnings[url] = problem
		c.log.add(slog.LevelWarn, url+" "+problem)
	}
}
