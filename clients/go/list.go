package holdfast

import (
	"cmp"
	"context"
	"iter"
)

// Filter selects the locks of [Client.List]. The zero value selects all.
type Filter struct {
	Prefix   string
	Owner    string
	PageSize int // how many locks one request reads: at most 1,000. The default is 100
}

// List yields the held locks, in no order and not as a snapshot. It ends after it has yielded an error.
func (c *Client) List(ctx context.Context, filter Filter) iter.Seq2[State, error] {
	return func(yield func(State, error) bool) {
		err := cmp.Or(checkString("the prefix", filter.Prefix, nameBytesMax), checkString("the owner", filter.Owner, ownerBytesMax))
		if err != nil {
			yield(State{}, err)
			return
		}
		r := request{Op: "list", Prefix: filter.Prefix, Owner: filter.Owner, Limit: filter.PageSize}
		for {
			page, err := c.ask(ctx, r)
			if err != nil {
				yield(State{}, err)
				return
			}
			for _, lock := range page.Locks {
				if !yield(lock.state(), nil) {
					return
				}
			}
			if page.NextCursor == "" {
				return
			}
			r.Cursor = page.NextCursor
		}
	}
}
