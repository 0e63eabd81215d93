package holdfast

import (
	"context"
	"iter"
	"log/slog"
)

// Campaign yields one leadership after the other, each from [Client.Elect]. When the body of the
// loop ends, the lock is released, and the campaign joins the queue again unless the loop was left.
//
// The body must stop when the lock's context is cancelled: the lock was lost, or ctx has ended. An error,
// such as that of ctx, is the last element. An outage of the service is not an error.
func (c *Client) Campaign(ctx context.Context, name string, options ...AcquireOption) iter.Seq2[*Lock, error] {
	return func(yield func(*Lock, error) bool) {
		for {
			leadership, err := c.Elect(ctx, name, options...)
			if err != nil {
				yield(nil, err)
				return
			}
			if !leadership.lead(ctx, yield) {
				return
			}
		}
	}
}

// lead keeps the lock after ctx has ended, so that the next leader does not start while this one stops.
func (l *Lock) lead(ctx context.Context, yield func(*Lock, error) bool) bool {
	l.isInBlock.Store(true)
	stop := context.AfterFunc(ctx, func() { l.cancel(context.Cause(ctx)) })
	defer func() {
		stop()
		if err := l.Release(ctx); err != nil {
			l.client.conn.log.add(slog.LevelWarn, "a leadership ended with an error", "lock", l.name, "error", err)
		}
	}()
	return yield(l, nil)
}
