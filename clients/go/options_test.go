package holdfast

import (
	"encoding/json"
	"fmt"
	"math"
	"strings"
	"testing"
	"time"
)

func TestAnInvalidOptionIsNamed(t *testing.T) {
	client := newService(t).client()
	for message, options := range map[string][]AcquireOption{
		"TTL must be from 1s to 24h0m0s, not 10ns": {TTL(10)},
		"Wait must be":                   {Wait(-1)},
		"the limit of Semaphore must be": {Semaphore(0)},
		"Permits needs Semaphore":        {Permits(2)},
		"at most the limit 2":            {Semaphore(2), Permits(3)},
		"either Shared or a Semaphore":   {Semaphore(2), Shared()},
		"Owner is not valid UTF-8":       {Owner("\xff")},
		"can't be written as JSON":       {Metadata(math.NaN())},
		"at most 1024 bytes":             {Metadata(fields{"a": strings.Repeat("x", 1024)})},
	} {
		_, err := client.Acquire(background, "a", options...)
		is(t, err, ErrBadRequest)
		if !strings.Contains(err.Error(), message) {
			t.Errorf("%q lacks %q", err, message)
		}
	}
	for _, names := range [][]string{nil, {"a", "a"}, {""}, {"\xff"}, {strings.Repeat("é", 257)}} {
		_, err := client.AcquireAll(background, names)
		is(t, err, ErrBadRequest)
	}
}

func TestOptionsAreSentInMilliseconds(t *testing.T) {
	s := newService(t)
	client := s.client(WithDefaults(Owner("me"), TTL(time.Minute)))
	options := []AcquireOption{Wait(math.MaxInt64), LockDelay(time.Second), Semaphore(3), Metadata(fields{"n": 1})}
	mustLock(t, acquireLater(background, client, append(options, Permits(1))...))
	sent := s.next("acquire").request
	sent.ID, sent.LockToken = 0, ""
	text, _ := json.Marshal(sent)
	equal(t, string(text), `{"id":0,"op":"acquire","name":"a","ttlMs":60000,"waitMs":300000,"lockDelayMs":1000,`+
		`"mode":"semaphore","limit":3,"permits":1,"owner":"me","metadata":{"n":1}}`)
	mustLock(t, acquireLater(background, client, Semaphore(3), Permits(2)))
	equal(t, s.next("acquire").Permits, 2)
}

func TestURLs(t *testing.T) {
	for given, want := range map[string]string{
		"http://a:1/":           "ws://a:1/v1/ws",
		"wss://b/locks/v1/ws":   "wss://b/locks/v1/ws",
		"https://[::1]:2":       "wss://[::1]:2/v1/ws",
		"http://me:secret@a":    "",
		"me:secret@a":           "",
		"http://me:secret/@a":   "",
		"http://a?key=secret":   "",
		"127.0.0.1:7420":        "",
		"http://a:1,http://b:2": "",
	} {
		got, err := socketURLOf(given)
		equal(t, got, want)
		equal(t, err != nil && !strings.Contains(err.Error(), "secret"), want == "")
	}
}

func TestACommaSeparatesURLsOnlyBeforeAScheme(t *testing.T) {
	for given, want := range map[string]string{
		"http://a:1,http://b:2":   "ws://a:1/v1/ws ws://b:2/v1/ws",
		"http://a/x/ , WSS://b/x": "ws://a/x/v1/ws wss://b/x/v1/ws",
		"http://a/x,y":            "ws://a/x,y/v1/ws",
		"http://a/#x,http://b":    "ws://a/v1/ws",
	} {
		client, err := New(given)
		is(t, err, nil)
		equal(t, strings.Join(client.conn.urls, " "), want)
	}
}

func TestPrintingShowsNoSecret(t *testing.T) {
	client := newService(t).client(WithAPIKey("secret-key\n"))
	group, err := client.AcquireAll(background, []string{"a"})
	is(t, err, nil)
	lock := group.Locks()[0]
	asJSON, _ := json.Marshal([]any{lock})
	shown := string(asJSON)
	for _, value := range []any{client, group, lock, lock.Context()} {
		shown += fmt.Sprintf("%v %+v %#v %s", value, value, value, value)
	}
	equal(t, strings.Contains(shown, "secret-key") || strings.Contains(shown, lock.LockToken()), false)
	_, err = New("http://a", WithAPIKey("a\r\nb"))
	is(t, err, ErrBadRequest)
}
