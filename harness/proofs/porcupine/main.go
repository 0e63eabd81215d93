// Checks with Porcupine that a history of lock requests is linearizable. It reads a JSON array of
// attempts (history.ts) from stdin, and prints a JSON array with one line for each lock that is not.
package main

import (
	"encoding/json"
	"fmt"
	"log"
	"os"
	"sort"

	"github.com/anishathalye/porcupine"
)

// Times are in ms, on one monotonic clock.
type attempt struct {
	Op            string
	Name          string
	LockToken     string
	SentAt        float64
	EndedAt       float64
	Status        int
	FencingToken  uint64
	PromisedUntil float64
	TTLMs         float64
	ReleasedAt    float64
}

// Reports whether the attempt is a release that was reported before its commit.
func (a attempt) isEarly() bool {
	return a.ReleasedAt > 0
}

const (
	statusOK       = 200
	statusGranted  = 201
	statusReleased = 204
	statusHeld     = 409
	statusNotHeld  = 410
	statusRejected = 503
	statusUnknown  = 504

	nobody = ""
	// The holder of a claim whose client has not learned of the grant.
	unnamed = "?"

	// The release of a claim with a longer TTL is never early.
	earlyTTLMsMax = 60_000
)

// An exclusive lock with fencing tokens.
//
// An attempt with an unknown outcome may take effect at any time after it was sent, or never. As an
// operation that never returns, each one would double the search. So it is an instant at which the
// state records that its effect is possible from now on.
//
// An early release gets an event first, at which its client goes on. If it is then confirmed, it took
// effect before that event, so no later request sees its claim. Otherwise the event promises nothing: the
// release counts like any other with its final status, and the lock may be freed late.
type lock struct {
	holder string
	// That of the latest grant, also after its claim has ended.
	fencingToken uint64
	// The claim may end by itself from this time on.
	promisedUntil float64
	// The claim's TTL, or 0 while its client has not learned of the grant.
	ttlMs float64
	// How many grants may still come from acquires with an unknown outcome.
	unknownAcquires int
}

// Reports whether the lock can have been free at some point of the attempt.
func (l lock) mayBeFree(a attempt) bool {
	return l.holder == nobody || l.promisedUntil <= a.EndedAt
}

func (l lock) grant(holder string, a attempt) (bool, lock) {
	return l.mayBeFree(a) && a.FencingToken > l.fencingToken,
		lock{holder, a.FencingToken, a.PromisedUntil, a.TTLMs, l.unknownAcquires}
}

// Makes the claim that a response shows the current one. If it is new, an unknown acquire has made it.
func (l lock) reveal(a attempt) (bool, lock) {
	if l.holder != nobody && l.fencingToken == a.FencingToken {
		return true, l
	}
	ok, next := l.grant(unnamed, a)
	next.unknownAcquires--
	return ok && next.unknownAcquires >= 0, next
}

func (l lock) step(a attempt) (bool, lock) {
	isHolder := l.holder == a.LockToken
	switch {
	case a.isEarly() && (a.Op != "release" || a.Status == statusNotHeld || isHolder && l.ttlMs > earlyTTLMsMax):
		return false, l
	case a.Status == statusRejected:
		return true, l
	case a.Status == statusUnknown:
		if a.Op == "acquire" {
			l.unknownAcquires++
		} else if a.Op == "release" && isHolder {
			l.promisedUntil = 0
		}
		return true, l
	case a.Status == statusNotHeld:
		ok := !isHolder || l.mayBeFree(a)
		if isHolder {
			l.holder = nobody
		}
		return ok, l
	case a.Op == "acquire" && a.Status == statusGranted:
		return l.grant(a.LockToken, a)
	case a.Op == "acquire" && a.Status == statusHeld:
		ok, next := l.reveal(a)
		return ok && next.holder != a.LockToken, next
	case a.Op == "acquire" && a.Status == statusOK:
		// A retry has found that an earlier attempt was granted.
		ok, next := l.reveal(a)
		ok = ok && (next.holder == unnamed || next.holder == a.LockToken)
		next.holder, next.promisedUntil, next.ttlMs = a.LockToken, a.PromisedUntil, a.TTLMs
		return ok, next
	case a.Op == "renew" && a.Status == statusOK:
		l.promisedUntil, l.ttlMs = a.PromisedUntil, a.TTLMs
		return isHolder && l.fencingToken == a.FencingToken, l
	case a.Op == "release" && a.Status == statusReleased:
		l.holder = nobody
		return isHolder, l
	}
	return false, l
}

var model = porcupine.Model{
	Init: func() any { return lock{} },
	Step: func(state, input, _ any) (bool, any) { return state.(lock).step(input.(attempt)) },
}

func operationOf(a attempt) porcupine.Operation {
	endedAt := a.EndedAt
	if a.Status == statusUnknown {
		endedAt = a.SentAt
	} else if a.isEarly() && a.Status == statusReleased {
		endedAt = a.ReleasedAt
	}
	return porcupine.Operation{Input: a, Call: int64(a.SentAt * 1e6), Return: int64(endedAt * 1e6)}
}

// Returns the attempt that ended first among those that the longest linearizable prefix leaves out.
func firstMisfit(history []porcupine.Operation) attempt {
	_, info := porcupine.CheckOperationsVerbose(model, history, 0)
	var longest []int
	for _, prefix := range info.PartialLinearizations()[0] {
		if len(prefix) > len(longest) {
			longest = prefix
		}
	}
	fits := make(map[int]bool)
	for _, i := range longest {
		fits[i] = true
	}
	first := -1
	for i, operation := range history {
		if !fits[i] && (first < 0 || operation.Return < history[first].Return) {
			first = i
		}
	}
	return history[first].Input.(attempt)
}

func main() {
	var attempts []attempt
	decoder := json.NewDecoder(os.Stdin)
	decoder.DisallowUnknownFields()
	if err := decoder.Decode(&attempts); err != nil {
		log.Fatalf("cannot read the history: %v", err)
	}
	byName := make(map[string][]porcupine.Operation)
	for _, a := range attempts {
		byName[a.Name] = append(byName[a.Name], operationOf(a))
	}
	violations := []string{}
	for name, history := range byName {
		if !porcupine.CheckOperations(model, history) {
			violations = append(violations, fmt.Sprintf("%s is not linearizable at %+v", name, firstMisfit(history)))
		}
	}
	sort.Strings(violations)
	if err := json.NewEncoder(os.Stdout).Encode(violations); err != nil {
		log.Fatal(err)
	}
}
