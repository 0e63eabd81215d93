package billing

import (
	"context"
	"errors"
	"testing"

	"holdfast.example/holdfast"
)

type fakeLock struct{ ctx context.Context }

func (l fakeLock) Context() context.Context      { return l.ctx }
func (l fakeLock) Release(context.Context) error { return nil }

func TestALossStopsTheInvoices(t *testing.T) {
	held, lose := context.WithCancelCause(context.Background())
	acquire := func(context.Context, string) (Lock, error) { return fakeLock{held}, nil }
	sent := 0
	err := SendInvoices(context.Background(), acquire, []int{1, 2, 3}, func(int) {
		sent++
		lose(holdfast.ErrLockLost)
	})
	if sent != 1 || !errors.Is(err, holdfast.ErrLockLost) {
		t.Fatalf("sent %d invoices, error %v", sent, err)
	}
}
