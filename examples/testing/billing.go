// Package billing takes its lock through a function, so that a unit test needs no server.
package billing

import (
	"context"

	"holdfast.example/holdfast"
)

type Lock interface {
	Context() context.Context
	Release(context.Context) error
}

type Acquire func(ctx context.Context, name string) (Lock, error)

// From is for production.
func From(client *holdfast.Client) Acquire {
	return func(ctx context.Context, name string) (Lock, error) { return client.Acquire(ctx, name) }
}

func SendInvoices(ctx context.Context, acquire Acquire, ids []int, send func(id int)) error {
	lock, err := acquire(ctx, "invoices")
	if err != nil {
		return err
	}
	defer lock.Release(ctx)
	for _, id := range ids {
		if lock.Context().Err() != nil {
			return context.Cause(lock.Context())
		}
		send(id)
	}
	return nil
}
