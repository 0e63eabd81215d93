package holdfast

import (
	"fmt"
	"log/slog"
	"time"
)

// cluster keeps a client with one cluster. Another cluster would grant the same locks again.
//
//	unknown ─first link─► known ─no address leads to it for startOverAfter─► unknown
//	pinned: known from the start, and for ever
//
// An older server names no cluster. It is accepted, so that rolling upgrades work. The methods need
// the connection's mutex.
type cluster struct {
	id           string // empty while it is unknown
	isPinned     bool
	log          *logQueue
	warnings     map[string]string // the last one about each URL
	missingSince time.Time         // since when the client has found only other clusters
}

// mismatch returns an error, and warns, if the cluster that a server has named is not the client's.
func (c *cluster) mismatch(url, named string) *Error {
	if named == "" && c.isPinned {
		c.warnOnce(url, "does not report its cluster, so its id can't be checked")
	}
	if named == "" || c.id == "" || named == c.id {
		return nil
	}
	problem := fmt.Sprintf("leads to cluster %s, not to cluster %s", named, c.id)
	c.warnOnce(url, problem+"; the client skips this address")
	return unavailable("%s %s", url, problem)
}

// found records that a server has responded that belongs to the cluster, or may belong to it.
func (c *cluster) found() {
	c.missingSince = time.Time{}
}

// missed records that a search has found another cluster, and not this one. It reports whether the
// client must start over.
func (c *cluster) missed() bool {
	if c.missingSince.IsZero() {
		c.missingSince = time.Now()
	}
	if c.isPinned || time.Since(c.missingSince) < startOverAfter {
		return false
	}
	text := fmt.Sprintf("no address has led to cluster %s for %v; the client gives up its locks and starts over", c.id, startOverAfter)
	c.log.add(slog.LevelWarn, text)
	c.id = ""
	c.found()
	return true
}

func (c *cluster) warnOnce(url, problem string) {
	if c.warnings[url] != problem {
		c.warnings[url] = problem
		c.log.add(slog.LevelWarn, url+" "+problem)
	}
}
