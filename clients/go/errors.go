package holdfast

import (
	"errors"
	"fmt"
	"strings"
	"time"
)

// Test for these with [errors.Is]. For the details, get the [*Error] with [errors.As].
var (
	// ErrLockHeld means that another client holds the lock, with or without a wait.
	ErrLockHeld = errors.New("holdfast: the lock is held")
	// ErrWaitTimeout means that the lock did not become free in time. Such an error is also ErrLockHeld.
	ErrWaitTimeout = errors.New("holdfast: the wait is over")
	// ErrLockLost means that a lock can't be trusted any more.
	ErrLockLost = errors.New("holdfast: the lock was lost")
	// ErrUnavailable means that no server responded in time.
	ErrUnavailable = errors.New("holdfast: the service is unavailable")
	// ErrClosed means that the client was closed.
	ErrClosed = errors.New("holdfast: the client was closed")
	// ErrBadRequest means that an argument is invalid.
	ErrBadRequest = errors.New("holdfast: bad request")
)

var errorsByCode = map[string]error{
	"lock_held":    ErrLockHeld,
	"wait_timeout": ErrWaitTimeout,
	"lock_lost":    ErrLockLost,
	"unavailable":  ErrUnavailable,
	"closed":       ErrClosed,
	"bad_request":  ErrBadRequest,
}

// Error is the type of all errors of this package, except those of a caller's context.
type Error struct {
	// Code is the service's code, such as "forbidden", or the client's: "lock_lost", "unavailable", "closed".
	Code    string
	Message string
	// Retryable says whether the same call may succeed later, and RetryAfter when to try.
	Retryable  bool
	RetryAfter time.Duration
	// Holder is the oldest holder of a lock that is held. It is nil during a lock delay.
	Holder      *Holder
	QueueLength int
	// Reason says why a lock is not held: "expired", "forced", "not_held", "session_ended", "closed",
	// "released", "detached", or "cancelled" for a firing.
	Reason string
	// WorkReturned says that the work of [Client.Once] returned nil, but its lock was lost. Its effects may stand.
	WorkReturned bool
	// RequestID finds a failure of the service in its log.
	RequestID string

	cause error
}

func (e *Error) Error() string { return "holdfast: " + e.Message }

// Unwrap returns the cause, such as the reason why the renewals of an expired lock failed.
func (e *Error) Unwrap() error { return e.cause }

// Is reports whether the error has the code that the target stands for.
func (e *Error) Is(target error) bool {
	return target == errorsByCode[e.Code] || (target == ErrLockHeld && e.Code == "wait_timeout")
}

// errorOf converts a response that has a code to an error.
func errorOf(m *message) *Error {
	if len(m.Errors) > 0 && m.Errors[0].Pointer == "/op" {
		return &Error{Code: "server_too_old", Message: "the server is too old for this call: upgrade it to the version of this client"}
	}
	text := m.Code
	if m.Detail != "" {
		text += ": " + m.Detail
	}
	for _, problem := range m.Errors {
		text += "; " + problem.Pointer + " " + problem.Detail
	}
	err := &Error{
		Code:        m.Code,
		Message:     text,
		Retryable:   m.Retryable,
		RetryAfter:  millis(m.RetryAfterMs),
		QueueLength: m.QueueLength,
		RequestID:   m.RequestID,
	}
	if m.Holder != nil {
		holder := m.Holder.holder()
		err.Holder = &holder
	}
	return err
}

func heldError(m *message, name string, hasWaited bool) *Error {
	err := errorOf(m)
	state := "held"
	if err.Holder != nil && err.Holder.Owner != "" {
		state = fmt.Sprintf("held by %q", err.Holder.Owner)
	} else if err.Holder == nil && m.DelayEndsInMs > 0 {
		state = fmt.Sprint("delayed for ", millis(m.DelayEndsInMs))
	}
	err.Message = fmt.Sprintf("the lock %q is %s", name, state)
	if hasWaited {
		err.Code = "wait_timeout"
		err.Message += ", and the wait is over"
	}
	return err
}

func lostError(name, reason string, cause *Error) *Error {
	text := fmt.Sprintf("the lock %q is not held any more: ", name)
	if name == "" {
		text = "the session is over: "
	}
	text += strings.ReplaceAll(reason, "_", " ")
	err := &Error{Code: "lock_lost", Message: text, Reason: reason}
	if cause != nil {
		err.Message += ": " + cause.Message
		err.cause = cause
	}
	return err
}

// unavailable wraps the error of a verb %w, like [fmt.Errorf].
func unavailable(format string, args ...any) *Error {
	err := fmt.Errorf(format, args...)
	return &Error{Code: "unavailable", Message: err.Error(), Retryable: true, cause: errors.Unwrap(err)}
}

func badRequest(format string, args ...any) *Error {
	return &Error{Code: "bad_request", Message: fmt.Sprintf(format, args...)}
}

func sessionEnded() *Error {
	return &Error{Code: "session_ended", Message: "the session has ended"}
}

func sessionBound(action string) *Error {
	return &Error{Code: "session_bound", Message: "a lock in a session can't be " + action}
}

func ttlPending(name string, pending time.Duration) *Error {
	const format = "a late copy of an earlier renewal may still give %q a TTL of %v, so it can't be extended beyond that"
	return &Error{Code: "ttl_pending", Message: fmt.Sprintf(format, name, pending)}
}

func tooOld(url string) *Error {
	return &Error{Code: "server_too_old", Message: "the server is too old for this client: upgrade " + url + " to 0.13.0 or later"}
}

func closedError() *Error {
	return &Error{Code: "closed", Message: "the client was closed"}
}

// isOutage reports whether a call has used up its time without reaching its lock.
func isOutage(err error) bool {
	var e *Error
	return errors.As(err, &e) && (errors.Is(err, ErrUnavailable) || isCutOff(e.Code))
}

// orNil keeps a nil *Error from becoming an error that is not nil.
func (e *Error) orNil() error {
	if e == nil {
		return nil
	}
	return e
}
