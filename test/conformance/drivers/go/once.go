package main

import (
	"context"
	"errors"
	"time"

	"holdfast.example/holdfast"
)

// work is the work of a firing, which goes on until a command ends it.
type work struct {
	started chan *holdfast.Lock
	fails   chan bool
	done    *<-chan struct{} // of its context
}

func performOnce(ctx context.Context, target any, c command) (any, error) {
	switch c.Op {
	case "work":
		objects.Store(c.ID, work{make(chan *holdfast.Lock, 1), make(chan bool, 1), new(<-chan struct{})})
		return nil, nil
	case "started":
		return store(c, <-target.(work).started), nil
	case "wasTold":
		select {
		case <-*target.(work).done:
			return true, nil
		default:
			return false, nil
		}
	case "endWork":
		target.(work).fails <- c.Fails
		return nil, nil
	}
	options := optionsOf(c)
	if c.KeepMs > 0 {
		options = append(options, holdfast.Keep(c.KeepMs*time.Millisecond))
	}
	if c.HasWait {
		options = append(options, holdfast.Wait(c.WaitMs*time.Millisecond))
	}
	w, _ := objects.Load(c.Work)
	return target.(*holdfast.Client).Once(ctx, c.Name, c.Key, w.(work).run, options...)
}

func (w work) run(ctx context.Context, lock *holdfast.Lock) error {
	*w.done = ctx.Done()
	w.started <- lock
	if <-w.fails {
		return errors.New("the work failed")
	}
	return nil
}
