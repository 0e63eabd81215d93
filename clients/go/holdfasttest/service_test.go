package holdfasttest

import (
	"context"
	"errors"
	"fmt"
	"os"
	"runtime"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"holdfast.example/holdfast"
)

// These tests use the server of this checkout. test/cli has the tests of the server's own rules.
func TestMain(m *testing.M) {
	os.Setenv("HOLDFAST_PROGRAM", "../../../dist/cli/main.js")
	m.Run()
}

// acquire uses a TTL longer than any test, so that only an event can tell the holder of a loss.
func acquire(t *testing.T, client *holdfast.Client, name string) *holdfast.Lock {
	t.Helper()
	lock, err := client.Acquire(t.Context(), name, holdfast.TTL(time.Hour))
	if err != nil {
		t.Fatal(err)
	}
	return lock
}

func TestSetEnvReplacesTheShellsVariables(t *testing.T) {
	for _, name := range []string{"URL", "API_KEY", "CA", "CLUSTER_ID"} {
		t.Setenv("HOLDFAST_"+name, "of the shell")
	}
	service := New(t)
	service.SetEnv()
	client, err := holdfast.FromEnv()
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	defer acquire(t, client, "a").Release(t.Context())
	service.WaitFor("a", 1, 0, time.Minute)
}

func TestParallelServicesShareNothing(t *testing.T) {
	acquire(t, New(t).Client(), "a")
	for i := range 8 {
		t.Run(fmt.Sprint(i), func(t *testing.T) {
			t.Parallel()
			service := New(t)
			client := service.Client()
			if ran, err := client.Once(t.Context(), "job", "today", func(context.Context, *holdfast.Lock) error { return nil }); !ran || err != nil {
				t.Fatal(ran, err)
			}
			lock := acquire(t, client, "a")
			service.Expire("a")
			acquire(t, client, "a")
			<-lock.Context().Done()
			if err := lock.Err(); !errors.Is(err, holdfast.ErrLockLost) || !strings.Contains(err.Error(), "expired") {
				t.Fatal(err)
			}
		})
	}
}

func TestOutage(t *testing.T) {
	service := New(t)
	own, _ := holdfast.New(service.URL, holdfast.WithAPIKey(service.APIKey))
	defer own.Close()
	lock := acquire(t, own, "a")
	service.StartOutage()
	impatient := service.Client(holdfast.WithTimeout(200 * time.Millisecond))
	if _, err := impatient.Get(t.Context(), "a"); !errors.Is(err, holdfast.ErrUnavailable) {
		t.Fatal(err)
	}
	service.EndOutage()
	if err := lock.Release(t.Context()); err != nil {
		t.Fatal(err)
	}
}

func TestTheEndOfATestEndsItsWork(t *testing.T) {
	var work context.Context
	t.Run("leaves a lock in use and an outage", func(t *testing.T) {
		service := New(t)
		work = acquire(t, service.Client(), "a").Context()
		service.StartOutage()
	})
	if work.Err() == nil {
		t.Fatal("the lock is still held")
	}
}

// failing records the failure of a test instead of reporting it.
type failing struct {
	testing.TB
	message string
}

func (f *failing) Fatal(args ...any) {
	f.message = fmt.Sprint(args...)
	runtime.Goexit()
}

func TestExpireOfAFreeLockFails(t *testing.T) {
	for name, want := range map[string]string{"a": `"a": nobody holds`, "": "invalid lock name"} {
		test := &failing{TB: t}
		var running sync.WaitGroup
		running.Go(func() { New(test).Expire(name) })
		running.Wait()
		if !strings.Contains(test.message, want) {
			t.Errorf("got %q, want %q", test.message, want)
		}
	}
}

func TestAnUnusableProgramIsExplained(t *testing.T) {
	for program, want := range map[string]string{"./missing": "Unpack a release", "false": "test-server has ended"} {
		t.Setenv("HOLDFAST_PROGRAM", program)
		if _, err := startServer(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestWaitFor(t *testing.T) {
	service := New(t)
	client := service.Client()
	acquire(t, client, "a")
	go client.Acquire(t.Context(), "a", holdfast.Wait(time.Hour))
	service.WaitFor("a", 1, 1, time.Minute)
	if state, err := client.Get(t.Context(), "a"); err != nil || state.QueueLength != 1 {
		t.Fatal(state, err)
	}
	test := &failing{TB: t}
	var running sync.WaitGroup
	running.Go(func() { New(test).WaitFor("a", 1, 2, 50*time.Millisecond) })
	running.Wait()
	if want := `"a" has 0 holders and 0 waiters, not 1 and 2`; !strings.Contains(test.message, want) {
		t.Errorf("got %q, want %q", test.message, want)
	}
}

func TestTheServerGetsNothingThatATestHasChanged(t *testing.T) {
	t.Setenv("TMPDIR", "/missing")
	t.Setenv("PATH", "/missing")
	t.Chdir("/")
	server, err := startServer()
	if err != nil {
		t.Fatal(err)
	}
	server.process.Process.Signal(syscall.SIGTERM)
	server.process.Wait()
}
