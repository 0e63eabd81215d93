// Command driver runs the commands of test/conformance/driver.ts with the Go client.
package main

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"iter"
	"os"
	"sync"
	"time"

	"holdfast.example/holdfast"
)

type command struct {
	ID, Target                            int
	Release, EarlyRelease                 *bool
	ReleaseLocks                          bool
	GraceMs, MaxHoldMs                    *time.Duration
	Op, Name, Prefix, Reason              string
	Owner                                 *string
	ClusterID                             string
	APIKey, TokenFile, CAFile             string
	URLs, Names                           []string
	TimeoutMs, TTLMs, WaitMs, LockDelayMs time.Duration
	KeepMs                                time.Duration
	Shared, HasWait, Fails                bool
	Key                                   string
	Work                                  int
	Limit, Permits                        int
	Metadata                              json.RawMessage
	FencingToken                          uint64
	Handle                                holdfast.ExportedLock
}

type fields = map[string]any

type held interface {
	Context() context.Context
	Remaining() time.Duration
	Err() error
	Release(context.Context) error
}

// locker is a client or a session.
type locker interface {
	Acquire(context.Context, string, ...holdfast.AcquireOption) (*holdfast.Lock, error)
	TryAcquire(context.Context, string, ...holdfast.AcquireOption) (*holdfast.Lock, bool, error)
	Elect(context.Context, string, ...holdfast.AcquireOption) (*holdfast.Lock, error)
	AcquireAll(context.Context, []string, ...holdfast.AcquireOption) (*holdfast.Group, error)
}

// keepable is a lock or a group.
type keepable interface {
	Keep(context.Context, time.Duration) error
}

type campaign struct {
	next func() (*holdfast.Lock, error, bool)
	stop func()
}

type session struct{ *holdfast.Session }

func (s session) Release(ctx context.Context) error { return s.End(ctx) }

var objects, cancels sync.Map

func main() {
	var output sync.Mutex
	for commands := json.NewDecoder(os.Stdin); ; {
		var c command
		if commands.Decode(&c) != nil {
			return
		}
		ctx, cancel := context.WithCancel(context.Background())
		cancels.Store(c.ID, cancel)
		go func() {
			result, err := perform(ctx, c)
			output.Lock()
			defer output.Unlock()
			json.NewEncoder(os.Stdout).Encode(fields{"id": c.ID, "result": result, "error": describeError(err)})
		}()
	}
}

func perform(ctx context.Context, c command) (any, error) {
	target, _ := objects.Load(c.Target)
	client, _ := target.(*holdfast.Client)
	switch c.Op {
	case "open":
		return nil, open(c)
	case "cancel":
		cancel, _ := cancels.Load(c.Target)
		cancel.(context.CancelFunc)()
		return nil, nil
	case "get":
		return describeState(client.Get(ctx, c.Name))
	case "verify":
		return client.Verify(ctx, c.Name, c.FencingToken)
	case "watch":
		states := client.Watch(ctx, c.Name)
		if c.TimeoutMs > 0 {
			states = client.WatchWithTimeout(ctx, c.Name, c.TimeoutMs*time.Millisecond)
		}
		next, _ := iter.Pull2(states)
		objects.Store(c.ID, next)
		return nil, nil
	case "next":
		state, err, _ := target.(func() (holdfast.State, error, bool))()
		return describeState(state, err)
	case "close":
		return nil, shutDown(client, c)
	case "session":
		opened, err := client.Session(ctx, optionsOf(c)...)
		objects.Store(c.ID, session{opened})
		return []uint64{}, err
	case "list":
		return list(ctx, client, c)
	case "forceRelease":
		if c.FencingToken > 0 {
			return 1, client.ForceReleaseClaim(ctx, c.Name, c.Reason, c.FencingToken)
		}
		return client.ForceRelease(ctx, c.Name, c.Reason)
	case "downgrade":
		return nil, target.(*holdfast.Lock).Downgrade(ctx)
	case "remaining":
		return target.(held).Remaining().Seconds() * 1000, nil
	case "assertHeld":
		return nil, target.(held).Err()
	case "lost":
		<-target.(held).Context().Done()
		return describeError(target.(held).Err())["reason"], nil
	case "renew":
		return nil, target.(*holdfast.Lock).Renew(ctx, optionsOf(c)...)
	case "campaign":
		next, stop := iter.Pull2(client.Campaign(ctx, c.Name, optionsOf(c)...))
		objects.Store(c.ID, campaign{next, stop})
		return nil, nil
	case "nextLeadership":
		leadership, err, _ := target.(campaign).next()
		return store(c, leadership), err
	case "work", "once", "started", "endWork", "wasTold":
		return performOnce(ctx, target, c)
	case "resign":
		target.(campaign).stop()
		return nil, nil
	case "release":
		if c.KeepMs != 0 {
			return nil, target.(keepable).Keep(ctx, c.KeepMs*time.Millisecond)
		}
		return nil, target.(held).Release(ctx)
	case "detach":
		return target.(*holdfast.Lock).Export()
	}
	return hold(ctx, target.(locker), c)
}

func shutDown(client *holdfast.Client, c command) error {
	var options []holdfast.CloseOption
	if c.GraceMs != nil {
		options = append(options, holdfast.Grace(*c.GraceMs*time.Millisecond))
	}
	if c.Release != nil && !*c.Release {
		options = append(options, holdfast.LeaveLocks())
	}
	if c.ReleaseLocks {
		options = append(options, holdfast.ReleaseLocks())
	}
	return client.Shutdown(options...)
}

func list(ctx context.Context, client *holdfast.Client, c command) ([]fields, error) {
	states := []fields{}
	for state, err := range client.List(ctx, holdfast.Filter{Prefix: c.Prefix, Owner: *cmp.Or(c.Owner, new(string)), PageSize: c.Limit}) {
		described, err := describeState(state, err)
		if err != nil {
			return nil, err
		}
		states = append(states, described)
	}
	return states, nil
}

func open(c command) error {
	options := []holdfast.Option{
		holdfast.WithURLs(c.URLs[1:]...),
		holdfast.WithAPIKey(c.APIKey),
		holdfast.WithTimeout(c.TimeoutMs * time.Millisecond),
	}
	if c.ClusterID != "" {
		options = append(options, holdfast.WithClusterID(c.ClusterID))
	}
	if c.EarlyRelease != nil && !*c.EarlyRelease {
		options = append(options, holdfast.WithoutEarlyRelease())
	}
	if c.TokenFile != "" {
		options = append(options, holdfast.WithTokenFunc(func(context.Context) (string, error) {
			token, err := os.ReadFile(c.TokenFile)
			return string(token), err
		}))
	}
	if pem, err := os.ReadFile(c.CAFile); err == nil {
		roots := x509.NewCertPool()
		roots.AppendCertsFromPEM(pem)
		options = append(options, holdfast.WithTLSConfig(&tls.Config{RootCAs: roots}))
	}
	client, err := holdfast.New(c.URLs[0], options...)
	objects.Store(c.ID, client)
	return err
}

func optionsOf(c command) []holdfast.AcquireOption {
	var options []holdfast.AcquireOption
	addIf := func(isSet bool, option holdfast.AcquireOption) {
		if isSet {
			options = append(options, option)
		}
	}
	if c.Owner != nil {
		options = append(options, holdfast.Owner(*c.Owner))
	}
	addIf(c.TTLMs > 0, holdfast.TTL(c.TTLMs*time.Millisecond))
	addIf(c.WaitMs > 0, holdfast.Wait(c.WaitMs*time.Millisecond))
	addIf(c.LockDelayMs > 0, holdfast.LockDelay(c.LockDelayMs*time.Millisecond))
	addIf(c.Shared, holdfast.Shared())
	addIf(c.Limit > 0, holdfast.Semaphore(c.Limit))
	addIf(c.Permits > 0, holdfast.Permits(c.Permits))
	addIf(c.Metadata != nil, holdfast.Metadata(c.Metadata))
	if c.MaxHoldMs != nil {
		options = append(options, holdfast.MaxHold(*c.MaxHoldMs*time.Millisecond))
	}
	return options
}

func hold(ctx context.Context, client locker, c command) (tokens []uint64, err error) {
	options := optionsOf(c)
	var lock *holdfast.Lock
	switch c.Op {
	case "acquire":
		lock, err = client.Acquire(ctx, c.Name, options...)
	case "try":
		lock, _, err = client.TryAcquire(ctx, c.Name, options...)
	case "elect":
		lock, err = client.Elect(ctx, c.Name, options...)
	case "adopt":
		if c.MaxHoldMs != nil {
			lock, err = client.(*holdfast.Client).ImportFor(ctx, c.Handle, *c.MaxHoldMs*time.Millisecond)
		} else {
			lock, err = client.(*holdfast.Client).Import(ctx, c.Handle)
		}
	case "acquireAll":
		group, err := client.AcquireAll(ctx, c.Names, options...)
		if err != nil {
			return nil, err
		}
		objects.Store(c.ID, group)
		for _, lock := range group.Locks() {
			tokens = append(tokens, lock.FencingToken())
		}
		return tokens, nil
	}
	return store(c, lock), err
}

func store(c command, lock *holdfast.Lock) []uint64 {
	if lock == nil {
		return nil
	}
	objects.Store(c.ID, lock)
	return []uint64{lock.FencingToken()}
}

func describeState(state holdfast.State, err error) (fields, error) {
	holders := []fields{}
	for _, holder := range state.Holders {
		holders = append(holders, fields{"owner": holder.Owner, "fencingToken": holder.FencingToken})
	}
	return fields{"name": state.Name, "queueLength": state.QueueLength, "holders": holders}, err
}

func describeError(err error) fields {
	if err == nil {
		return nil
	}
	described := fields{"message": err.Error()}
	if errors.Is(err, context.Canceled) {
		described["code"] = "cancelled"
	}
	if e := (*holdfast.Error)(nil); errors.As(err, &e) {
		described["code"], described["reason"], described["workReturned"] = e.Code, e.Reason, e.WorkReturned
		described["queueLength"], described["retryAfterMs"] = e.QueueLength, e.RetryAfter.Milliseconds()
		if e.Holder != nil {
			described["owner"] = e.Holder.Owner
		}
	}
	return described
}
