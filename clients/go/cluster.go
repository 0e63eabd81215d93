package holdfast

import (
	"cmp"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"
)

// embedded is the storage of a cluster that is not on etcd.
const embedded = "embedded"

// clusterReport is what a server says about its cluster.
type clusterReport struct {
	cluster    string
	isEmbedded bool
	restore    *uint64 // it rises with each restore of the cluster; nil if the server does not tell
}

// cluster keeps a client with one cluster. Another cluster would grant the same locks again.
//
//	unknown ─first link─► known ─searches find only another for startOverAfter─► that one is known
//	pinned: known from the start, and for ever
//
// A server that has lost its settings forms a cluster of its own, with embedded shards. So the client takes
// such a cluster only if all its URLs lead there, and never in place of one on etcd.
//
// A restored backup keeps the id, but has a higher restore number than the servers that it replaces.
//
// The methods need the connection's mutex.
type cluster struct {
	id         string // empty while it is unknown
	isPinned   bool
	isEmbedded bool
	restore    uint64 // the highest that any server of the cluster has reported
	restored   func() // is called when restore has risen
	doubt      *Error // why the client has not taken the embedded cluster that it has found
	urls       []string
	log        *logQueue
	warnings   map[string]string // the last one about each URL

	others     map[string]clusterReport // by URL: the other clusters that the current round has found
	missingFor time.Duration            // how long searches have found only other clusters, counted up to missedAt
	missedAt   time.Time                // zero while that time does not run
}

func newCluster(s *settings, restored func()) cluster {
	return cluster{
		id: s.clusterID, isPinned: s.clusterID != "", urls: s.urls, log: &s.log, restored: restored,
		warnings: map[string]string{}, others: map[string]clusterReport{},
	}
}

// acceptsAny reports whether the client may use one of the URLs, whose reports have passed mismatch. If
// not, it sets doubt.
func (c *cluster) acceptsAny(byURL map[string]clusterReport) bool {
	if c.id != "" || c.elect(byURL).cluster != "" {
		return true
	}
	var own string
	var others []string
	for _, url := range c.urls {
		report, isFound := byURL[url]
		if own = cmp.Or(own, report.cluster); !isFound {
			others = append(others, url+": no response")
		} else if report.cluster != own {
			others = append(others, url+": cluster "+report.cluster)
		}
	}
	c.doubt = unavailable("not all addresses lead to the embedded cluster %s (%s), so it may be a stray server. "+
		"Correct the addresses, or set clusterId (WithClusterID)", own, strings.Join(others, ", "))
	return false
}

// decide takes the cluster of reports that acceptsAny has accepted, unless the client has one.
func (c *cluster) decide(byURL map[string]clusterReport) {
	if c.doubt = nil; c.id == "" {
		c.id = c.elect(byURL).cluster
	}
	for _, report := range byURL {
		c.learn(report)
	}
}

func (c *cluster) learn(report clusterReport) {
	if report.cluster != c.id || c.isReplaced(report) {
		return
	}
	c.isEmbedded = report.isEmbedded
	if report.restore != nil && *report.restore > c.restore {
		c.restore = *report.restore
		c.restored()
	}
}

func (c *cluster) isReplaced(report clusterReport) bool {
	return report.restore != nil && *report.restore < c.restore
}

// elect returns the commonest cluster on etcd, or the one cluster of all URLs, or else the zero value.
func (c *cluster) elect(byURL map[string]clusterReport) clusterReport {
	var all []clusterReport
	for _, url := range c.urls {
		if report, isFound := byURL[url]; isFound {
			all = append(all, report)
		}
	}
	onEtcd := slices.DeleteFunc(slices.Clone(all), func(r clusterReport) bool { return r.isEmbedded })
	if winner, votes := commonest(onEtcd); votes > 0 {
		return winner
	}
	if winner, votes := commonest(all); votes == len(c.urls) {
		return winner
	}
	return clusterReport{}
}

// commonest gives a tie to the earliest report, so that clients with the same list of URLs agree.
func commonest(reports []clusterReport) (winner clusterReport, most int) {
	votes := map[string]int{}
	for _, r := range reports {
		votes[r.cluster]++
	}
	for _, r := range reports {
		if votes[r.cluster] > most {
			winner, most = r, votes[r.cluster]
		}
	}
	return winner, most
}

// mismatch returns an error, and warns, if a server has another cluster or an older copy.
func (c *cluster) mismatch(url string, report clusterReport) *Error {
	if c.id == "" {
		return nil
	}
	if report.cluster == c.id {
		if c.learn(report); c.isReplaced(report) {
			return c.skip(url, "leads to an older copy of cluster "+c.id+", which a restore has replaced")
		}
		return nil
	}
	if !c.isPinned && (c.isEmbedded || !report.isEmbedded) {
		c.others[url] = report
	}
	return c.skip(url, fmt.Sprintf("leads to cluster %s, not to cluster %s", report.cluster, c.id))
}

// found records that a server has responded that belongs to the cluster, or may belong to it.
func (c *cluster) found() {
	c.missingFor, c.missedAt = 0, time.Time{}
	clear(c.others)
}

// pause records that the client stops searching. The time until its next miss won't count.
func (c *cluster) pause() {
	if !c.missedAt.IsZero() {
		// Rounds are never further apart, unless this process was paused.
		c.missingFor += min(time.Since(c.missedAt), backoffMax+silence)
	}
	c.missedAt = time.Time{}
	clear(c.others)
}

// missed records that a round of a search has not found this cluster. It reports whether the client
// must start over.
func (c *cluster) missed() bool {
	successor := c.elect(c.others)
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
	c.id, c.isEmbedded, c.restore = successor.cluster, successor.isEmbedded, 0
	c.found()
	return true
}

func (c *cluster) skip(url, problem string) *Error {
	if c.warnings[url] != problem {
		c.warnings[url] = problem
		c.log.add(slog.LevelWarn, url+" "+problem+"; the client skips this address")
	}
	return unavailable("%s %s", url, problem)
}
