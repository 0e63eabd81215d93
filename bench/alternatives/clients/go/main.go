// Command load is the Go side of the scenario clients: load CLIENT URL CALLERS CONNECTIONS WARMUP_SECONDS SECONDS.
// It prints an empty line after the warm-up.
// It then prints how many locks the callers acquired and released, in how many seconds, and the CPU seconds.
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"strconv"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/go-redsync/redsync/v4"
	"github.com/go-redsync/redsync/v4/redis/goredis/v9"
	"github.com/redis/go-redis/v9"
	"holdfast.example/holdfast"
)

const ttl = 30 * time.Second

var ctx = context.Background()

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func withHoldfast(url string) func(name string) error {
	client := must(holdfast.New(url))
	return func(name string) error {
		return must(client.Acquire(ctx, name, holdfast.TTL(ttl))).Release(ctx)
	}
}

func withRedsync(url string, connections int) func(name string) error {
	options := must(redis.ParseURL(url))
	options.PoolSize = connections
	locks := redsync.New(goredis.NewPool(redis.NewClient(options)))
	return func(name string) error {
		mutex := locks.NewMutex(name, redsync.WithExpiry(ttl))
		if err := mutex.LockContext(ctx); err != nil {
			return err
		}
		_, err := mutex.UnlockContext(ctx)
		return err
	}
}

func cpuTime() time.Duration {
	var usage syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &usage); err != nil {
		log.Fatal(err)
	}
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}

func main() {
	client, url := os.Args[1], os.Args[2]
	callers, connections := must(strconv.Atoi(os.Args[3])), must(strconv.Atoi(os.Args[4]))
	warmup, measured := must(time.ParseDuration(os.Args[5]+"s")), must(time.ParseDuration(os.Args[6]+"s"))
	var acquireAndRelease func(name string) error
	if client == "holdfast" {
		acquireAndRelease = withHoldfast(url)
	} else {
		acquireAndRelease = withRedsync(url, connections)
	}
	var count atomic.Int64
	for caller := range callers {
		go func() {
			// Locks that the last run left behind have other names.
			for name := fmt.Sprint(os.Getpid(), "/", caller); ; count.Add(1) {
				if err := acquireAndRelease(name); err != nil {
					log.Fatal(err)
				}
			}
		}()
	}
	time.Sleep(warmup)
	fmt.Println()
	before, startedAt, cpu := count.Load(), time.Now(), cpuTime()
	time.Sleep(measured)
	fmt.Println(count.Load()-before, time.Since(startedAt).Seconds(), (cpuTime() - cpu).Seconds())
}
