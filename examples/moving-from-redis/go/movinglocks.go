// Package movinglocks holds locks in Redis, with redsync, in Holdfast, or in both.
// docs/guides/moving-from-redis.md explains when and why.
package movinglocks

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"time"

	"github.com/go-redsync/redsync/v4"
	"holdfast.example/holdfast"
)

const retryDelay = 100 * time.Millisecond

// Locks has the settings of a service. A client that the round doesn't use may be nil.
type Locks struct {
	Round     string // "redis", "both" or "holdfast"
	KeyPrefix string // all that Redis stores before a name
	Redsync   *redsync.Redsync
	Holdfast  *holdfast.Client
	TTL       time.Duration
	Wait      time.Duration // for each lock in Redis, and then for those in Holdfast
}

// Work gets a context that ends when any of its locks is lost, and Holdfast's locks, which are nil in the
// round "redis".
type Work func(context.Context, *holdfast.Group) error

// Do calls work under all the locks that it needs. Name them without the prefix, in the order in which your
// other programs take them in Redis.
//
// After a loss, the error is [holdfast.ErrLockLost], and its WorkReturned says whether work returned nil.
func (l Locks) Do(ctx context.Context, names []string, work Work) error {
	if !slices.Contains([]string{"redis", "both", "holdfast"}, l.Round) {
		return fmt.Errorf("the round must be redis, both or holdfast, not %q", l.Round)
	}
	if (l.Round != "holdfast" && l.Redsync == nil) || (l.Round != "redis" && l.Holdfast == nil) {
		return fmt.Errorf("a client that the round %q needs is nil", l.Round)
	}
	var keys []string
	for _, name := range names {
		if key := l.KeyPrefix + name; !slices.Contains(keys, key) {
			keys = append(keys, key)
		}
	}
	loss, err := l.run(ctx, keys, work)
	if loss != nil && err == nil {
		returned := *loss
		returned.WorkReturned = true
		returned.Message += "; its work has returned, so its effects may stand"
		return &returned
	}
	if nested, ok := errors.AsType[*holdfast.Error](err); loss == nil && ok && nested.WorkReturned {
		// It was a nested call's work that returned nil, not this one.
		loss = &holdfast.Error{Code: nested.Code, Reason: nested.Reason, Message: "the work has failed"}
	}
	if loss != nil {
		return errors.Join(loss, err)
	}
	return err
}

// held is a lock in Redis, or the group in Holdfast.
type held interface {
	Err() error
	Release(context.Context) error
}

// run returns the loss of a lock, if there was one, and the error of the acquire or the work.
func (l Locks) run(ctx context.Context, keys []string, work Work) (loss *holdfast.Error, err error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var all []held
	defer func() { loss = release(context.WithoutCancel(ctx), all) }()
	if l.Round != "holdfast" {
		for _, key := range keys {
			lock, err := l.lockInRedis(ctx, key, cancel)
			if err != nil {
				return nil, err
			}
			all = append(all, lock)
		}
	}
	var group *holdfast.Group
	if l.Round != "redis" {
		group, err = l.Holdfast.AcquireAll(ctx, keys, holdfast.TTL(l.TTL), holdfast.Wait(l.Wait))
		if err != nil {
			return nil, err
		}
		all = append(all, group)
		defer context.AfterFunc(group.Context(), func() { cancel(context.Cause(group.Context())) })()
	}
	for _, one := range all {
		if err := one.Err(); err != nil {
			return nil, err
		}
	}
	return nil, work(ctx, group)
}

// release returns the loss, if there was one. Any other failure only delays the next holder.
func release(ctx context.Context, all []held) (loss *holdfast.Error) {
	for _, one := range slices.Backward(all) {
		if err := one.Release(ctx); errors.Is(err, holdfast.ErrLockLost) {
			loss, _ = errors.AsType[*holdfast.Error](err)
		} else if err != nil {
			slog.Warn("could not release a lock", "error", err)
		}
	}
	return loss
}

// redisLock extends itself until it is lost or released.
type redisLock struct {
	mutex *redsync.Mutex
	until atomic.Pointer[time.Time] // a copy, because each extension writes the mutex's
	ctx   context.Context           // ends with the loss or the release
	end   context.CancelCauseFunc
}

func (l Locks) lockInRedis(ctx context.Context, key string, onLoss func(error)) (*redisLock, error) {
	mutex := l.Redsync.NewMutex(key, redsync.WithExpiry(l.TTL))
	giveUpAt := time.Now().Add(l.Wait)
	for err := mutex.TryLockContext(ctx); err != nil; err = mutex.TryLockContext(ctx) {
		if time.Now().After(giveUpAt) {
			return nil, fmt.Errorf("the lock %q was not acquired in Redis: %w", key, err)
		}
		select {
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		case <-time.After(retryDelay/2 + rand.N(retryDelay)):
		}
	}
	lock := &redisLock{mutex: mutex}
	// The extensions go on after ctx has ended, until the work has stopped.
	lock.ctx, lock.end = context.WithCancelCause(context.WithoutCancel(ctx))
	lock.until.Store(new(mutex.Until()))
	context.AfterFunc(lock.ctx, func() { onLoss(context.Cause(lock.ctx)) })
	go lock.keepExtending(l.TTL / 3)
	return lock, nil
}

func (r *redisLock) keepExtending(period time.Duration) {
	// The timer covers a Redis that doesn't respond at all.
	deadline := time.AfterFunc(time.Until(r.mutex.Until()), func() { r.end(r.loss(context.DeadlineExceeded)) })
	defer deadline.Stop()
	for {
		select {
		case <-r.ctx.Done():
			return
		case <-time.After(period):
		}
		if ok, err := r.mutex.ExtendContext(r.ctx); !ok {
			r.end(r.loss(err))
			return
		}
		r.until.Store(new(r.mutex.Until()))
		deadline.Reset(time.Until(r.mutex.Until()))
	}
}

func (r *redisLock) loss(cause error) error {
	message := fmt.Sprintf("the lock in Redis was lost: %q: %v", r.mutex.Name(), cause)
	return &holdfast.Error{Code: "lock_lost", Reason: "expired", Message: message}
}

// Err reads the clock too, because the timer is late after a pause of the process.
func (r *redisLock) Err() error {
	if time.Now().After(*r.until.Load()) {
		r.end(r.loss(context.DeadlineExceeded))
	}
	return context.Cause(r.ctx)
}

func (r *redisLock) Release(ctx context.Context) error {
	loss := r.Err()
	r.end(nil)
	ok, err := r.mutex.UnlockContext(ctx)
	if loss != nil || ok {
		return loss
	}
	if _, isOutage := errors.AsType[*redsync.RedisError](err); isOutage {
		return err
	}
	// Redis has responded that the lock is not ours, as after a failover since the last extension.
	return r.loss(err)
}
