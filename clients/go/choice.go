package holdfast

import (
	"math/rand/v2"
	"slices"
	"time"
)

// candidate is a link that a search has opened.
type candidate struct {
	*link
	// leftAt is when the client left this server because it could not serve. It is zero unless that was
	// recently.
	leftAt time.Time
}

// candidates are in the order of the client's URLs.
type candidates []candidate

// choiceAt returns until when to wait for the servers that have not responded yet. voters is the number
// of URLs if the client does not know its cluster yet, and otherwise 0.
func (all candidates) choiceAt(voters int) time.Time {
	first := all.earliest()
	wait := headStart
	if welcome := all.welcome(); len(welcome) > 0 {
		wait = min(wait, welcome.earliest().Sub(first)+nearness)
	}
	if _, votes := commonest(all.reports()); 2*votes <= voters {
		wait = max(wait, voteTime)
	}
	return first.Add(wait)
}

func (all candidates) reports() (reports []clusterReport) {
	for _, c := range all {
		reports = append(reports, c.clusterReport)
	}
	return reports
}

// choose draws one of the equally near servers, so that clients spread out.
func (all candidates) choose(preferredURL string) *link {
	near := all.nearest()
	if len(near) == 0 {
		return slices.MinFunc(all, func(a, b candidate) int { return a.leftAt.Compare(b.leftAt) }).link
	}
	if i := slices.IndexFunc(near, func(c candidate) bool { return c.url == preferredURL }); i >= 0 {
		return near[i].link
	}
	return near[rand.N(len(near))].link
}

// lightest returns the least loaded of the region's near servers, or nil unless its load is below the limit.
func (all candidates) lightest(region string, below int) (best *link) {
	for _, c := range all.nearest() {
		if c.load < below && c.region == region {
			best, below = c.link, c.load
		}
	}
	return best
}

func (all candidates) nearest() candidates {
	welcome := all.welcome()
	return slices.DeleteFunc(all.welcome(), func(c candidate) bool { return c.openedAt.Sub(welcome.earliest()) > nearness })
}

func (all candidates) welcome() candidates {
	return slices.DeleteFunc(slices.Clone(all), func(c candidate) bool { return !c.leftAt.IsZero() })
}

func (all candidates) earliest() time.Time {
	return slices.MinFunc(all, func(a, b candidate) int { return a.openedAt.Compare(b.openedAt) }).openedAt
}
