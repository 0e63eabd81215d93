package holdfast_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"time"

	"holdfast.example/holdfast"
)

// must ends an example after an error.
func must[T any](value T, err error) T {
	if err != nil {
		log.Panic(err)
	}
	return value
}

func Example() {
	ctx := context.Background()
	client := must(holdfast.FromEnv())
	defer client.Close()

	lock := must(client.Acquire(ctx, "order-1", holdfast.TTL(10*time.Second), holdfast.Owner("billing")))
	defer lock.Release(ctx)
	// Pass lock.Context() and lock.FencingToken() to the work.

	_, err := client.Acquire(ctx, "order-1")
	var held *holdfast.Error
	if errors.Is(err, holdfast.ErrLockHeld) && errors.As(err, &held) {
		fmt.Println("held by", held.Holder.Owner)
	}
	// Output: held by billing
}

func ExampleClient_AcquireAll() {
	ctx := context.Background()
	client := must(holdfast.FromEnv())
	defer client.Close()

	group := must(client.AcquireAll(ctx, []string{"account-2", "account-1"}, holdfast.Wait(5*time.Second)))
	defer group.Release(ctx)
	for _, lock := range group.Locks() {
		fmt.Println(lock.Name())
	}
	// Output:
	// account-2
	// account-1
}

func ExampleClient_Watch() {
	ctx := context.Background()
	client := must(holdfast.FromEnv())
	defer client.Close()

	leadership := must(client.Elect(ctx, "scheduler"))
	for state, err := range client.Watch(ctx, "scheduler") {
		if !must(state, err).Held {
			fmt.Println("the leader has resigned")
			break
		}
		leadership.Release(ctx)
	}
	// Output: the leader has resigned
}

func ExampleLock_Detach() {
	ctx := context.Background()
	client := must(holdfast.FromEnv())
	defer client.Close()

	first := must(client.Acquire(ctx, "export"))
	job := must(json.Marshal(must(first.Detach())))

	// In another process, in any language:
	var handle holdfast.Handle
	if err := json.Unmarshal(job, &handle); err != nil {
		log.Panic(err)
	}
	second := must(client.Adopt(ctx, handle))
	defer second.Release(ctx)
	fmt.Println(second.FencingToken() == first.FencingToken())
	// Output: true
}
