package holdfast

import (
	"cmp"
	"encoding/json"
	"reflect"
	"slices"
	"time"
)

// Every server accepts the last protocol, so one that is too old gets as far as the check of its first response.
var protocols = []string{"holdfast.v1.4.json", "holdfast.v1.json"}

// request is a request of the JSON protocol.
type request struct {
	ID           uint64          `json:"id"`
	Op           string          `json:"op"`
	Name         string          `json:"name,omitempty"`
	LockToken    string          `json:"lockToken,omitempty"`
	NewLockToken string          `json:"newLockToken,omitempty"`
	SessionID    string          `json:"sessionId,omitempty"`
	FencingToken uint64          `json:"fencingToken,omitempty"`
	TTLMs        int64           `json:"ttlMs,omitempty"`
	WaitMs       int64           `json:"waitMs,omitempty"`
	LockDelayMs  int64           `json:"lockDelayMs,omitempty"`
	Mode         string          `json:"mode,omitempty"`
	Limit        int             `json:"limit,omitempty"`
	Permits      int             `json:"permits,omitempty"`
	Firing       string          `json:"firing,omitempty"`
	KeepMs       int64           `json:"keepMs,omitempty"`
	Outcome      string          `json:"outcome,omitempty"`
	Owner        string          `json:"owner,omitempty"`
	Metadata     json.RawMessage `json:"metadata,omitempty"`
	Reason       string          `json:"reason,omitempty"`
	Prefix       string          `json:"prefix,omitempty"`
	Cursor       string          `json:"cursor,omitempty"`
	Traceparent  string          `json:"traceparent,omitempty"`

	// The booleans share one word, which keeps a call in a smaller size class.
	SentOnce bool `json:"sentOnce,omitempty"`
	Early    bool `json:"early,omitempty"`
	Standby  bool `json:"standby,omitempty"`
	hasOwner bool // the caller has set Owner, even if to ""
}

// releaseOf returns the request that ends a claim or a wait, or a session if there is no name.
func releaseOf(name, token string) request {
	if name == "" {
		return request{Op: "session.end", SessionID: token}
	}
	return request{Op: "release", Name: name, LockToken: token}
}

// token returns the secret of the claim or session that the request is about.
func (r *request) token() string {
	return cmp.Or(r.NewLockToken, r.LockToken, r.SessionID)
}

// ping has an id that no call has. The id null of a message also reads as 0.
var ping = request{ID: 1, Op: "ping"}

// message is a response, an event or a problem document.
type message struct {
	ID     uint64 `json:"id"`
	Status int    `json:"status"`
	Event  string `json:"event"`
	Name   string `json:"name"`

	Cluster string  `json:"cluster"`
	Storage string  `json:"storage"`
	Restore *uint64 `json:"restore"`
	Region  string  `json:"region"`
	Load    int     `json:"load"`
	Below   int     `json:"below"`

	EarlyRelease bool `json:"earlyRelease"`

	LockToken    string   `json:"lockToken"`
	FencingToken uint64   `json:"fencingToken"`
	TTLMs        int64    `json:"ttlMs"`
	WaitedMs     int64    `json:"waitedMs"`
	ExpiresInMs  int64    `json:"expiresInMs"`
	Reason       string   `json:"reason"`
	Current      bool     `json:"current"`
	Forced       []uint64 `json:"forced"`
	Released     int      `json:"released"`

	Locks      []*message `json:"locks"`
	NextCursor string     `json:"nextCursor"`

	Held        bool            `json:"held"`
	Mode        string          `json:"mode"`
	Limit       int             `json:"limit"`
	Holders     []holderMessage `json:"holders"`
	QueueLength int             `json:"queueLength"`
	Revision    uint64          `json:"revision"`

	Type          string                             `json:"type"`
	Code          string                             `json:"code"`
	Detail        string                             `json:"detail"`
	Errors        []struct{ Pointer, Detail string } `json:"errors"`
	Retryable     bool                               `json:"retryable"`
	RetryAfterMs  int64                              `json:"retryAfterMs"`
	DelayEndsInMs int64                              `json:"delayEndsInMs"`
	Holder        *holderMessage                     `json:"holder"`
	RequestID     string                             `json:"requestId"`
}

type holderMessage struct {
	Owner        string          `json:"owner"`
	FencingToken uint64          `json:"fencingToken"`
	Mode         string          `json:"mode"`
	Permits      int             `json:"permits"`
	ExpiresInMs  int64           `json:"expiresInMs"`
	Metadata     json.RawMessage `json:"metadata"`
}

// Holder is a claim on a lock, as others see it.
type Holder struct {
	Owner        string
	FencingToken uint64
	Mode         string // "exclusive", "shared" or "semaphore"
	Permits      int
	ExpiresIn    time.Duration // unless the claim is renewed
	Metadata     json.RawMessage
}

// State is the state of a lock at one moment.
type State struct {
	Name        string
	Held        bool
	Mode        string // empty while the lock is free
	Limit       int    // of a semaphore
	Holders     []Holder
	QueueLength int
	Revision    uint64
}

func (h holderMessage) holder() Holder {
	return Holder{h.Owner, h.FencingToken, h.Mode, max(1, h.Permits), millis(h.ExpiresInMs), h.Metadata}
}

func (m *message) isGone() bool {
	return m.Code == "not_held" || m.Code == "session_ended"
}

// isThrottled reports whether the service had no capacity for a request, which had no effect.
func isThrottled(code string) bool {
	return code == "rate_limited" || code == "overloaded"
}

// isCutOff reports whether the server can't reach the lock, which another server might.
func isCutOff(code string) bool {
	return code == "shard_unavailable" || code == "outcome_unknown" || code == "moving"
}

// showsSameAs ignores what differs between two reads of an unchanged lock. Other locks raise the revision too.
func (m *message) showsSameAs(other *message) bool {
	isSame := func(a, b holderMessage) bool {
		a.ExpiresInMs = b.ExpiresInMs
		return reflect.DeepEqual(a, b)
	}
	isDelayed, wasDelayed := m.DelayEndsInMs > 0, other.DelayEndsInMs > 0
	return m.QueueLength == other.QueueLength && isDelayed == wasDelayed && slices.EqualFunc(m.Holders, other.Holders, isSame)
}

func (m *message) state() State {
	holders := make([]Holder, len(m.Holders))
	for i, h := range m.Holders {
		holders[i] = h.holder()
	}
	return State{m.Name, m.Held, m.Mode, m.Limit, holders, m.QueueLength, m.Revision}
}

func millis(ms int64) time.Duration {
	return time.Duration(ms) * time.Millisecond
}
