package holdfast

import (
	"math/rand/v2"
	"time"
)

// longQueue has the waits for one lock that the service's queue has no room for, in the order of their
// calls. docs/internals/clients.md describes it. Its methods need the mutex.
//
//	pausing ─► a round is open ─ all were accepted ─► the next round, of twice the size
//	   ▲              └─ one was rejected ─┐
//	   └───────────────────────────────────┘          It ends when it is empty and no round is open.
type longQueue struct {
	client    *Client
	name      string
	waiting   minHeap[*acquiring]
	rejection *message // the last queue_full, which is the error of a wait that ends here

	roundSize int // of the next round; 0: it follows a pause
	open      int // waits of this round without a first response
	pause     time.Duration
	timer     *time.Timer // nil unless it is pausing
}

// queueWasFull makes later waits for the lock stay in the client.
func (c *Client) queueWasFull(name string, rejection *message) *longQueue {
	if c.queues[name] == nil {
		c.queues[name] = &longQueue{client: c, name: name, pause: queuePauseMin}
	}
	c.queues[name].rejection = rejection
	return c.queues[name]
}

func (q *longQueue) add(a *acquiring) {
	a.queue = q
	q.waiting.set(a, a.order)
	a.park(a.waitUntil, func() { a.end(errorOf(q.rejection)) })
	q.advance()
}

// remove takes a wait out of the queue or its round. The caller must then call advance.
func (q *longQueue) remove(a *acquiring, how firstResponse) {
	a.queue = nil
	if !a.isInRound {
		q.waiting.remove(a)
		return
	}
	a.isInRound = false
	q.open--
	switch how {
	case accepted:
		q.pause = queuePauseMin
	case rejected:
		q.roundSize = 0
	}
}

func (q *longQueue) advance() {
	switch {
	case q.open > 0:
	case len(q.waiting) == 0:
		if q.timer != nil {
			q.timer.Stop()
		}
		// A timer that fired just before the end of this queue may find a successor.
		if q.client.queues[q.name] == q {
			delete(q.client.queues, q.name)
		}
	case q.timer != nil || q.client.conn.isClosing:
	case q.roundSize == 0:
		q.timer = q.client.conn.after(q.pause/2+rand.N(q.pause/2), q.endPause)
	default:
		q.sendRound()
	}
}

func (q *longQueue) endPause() {
	q.timer, q.roundSize, q.pause = nil, 1, min(2*q.pause, queuePauseMax)
	q.advance()
}

func (q *longQueue) sendRound() {
	for ; q.open < q.roundSize && len(q.waiting) > 0; q.open++ {
		a := q.waiting[0]
		q.waiting.remove(a)
		a.isInRound = true
		a.send()
	}
	q.roundSize = min(2*q.roundSize, waitersMax)
}
