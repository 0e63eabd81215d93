package holdfast

import "time"

// A session's first acquires cost the service several commits each, so only a few are open at a time.
// docs/guides/clients.md has the rules. The methods need the mutex.

// warmups is what the new sessions of a client share.
type warmups struct {
	open  int
	ready minHeap[*warmup] // the sessions that only the shared bound holds up, by their oldest acquire
}

// warmup paces the acquires of one session.
type warmup struct {
	ranked
	client    *Client
	responses int
	open      int
	waiting   minHeap[*acquiring]
}

func (w *warmup) isOver() bool { return w.responses >= warmupAcquires }

func (w *warmup) add(a *acquiring) {
	a.warmup = w
	w.waiting.set(a, a.order)
	a.park(time.Time{}, nil)
	w.advance()
}

func (w *warmup) remove(a *acquiring, how firstResponse) {
	a.warmup = nil
	w.waiting.remove(a)
	if how != withdrawn {
		w.responses++
	}
	w.stopCounting(a)
}

func (w *warmup) stopCounting(a *acquiring) {
	if a.counted != nil {
		a.counted.Stop()
		a.counted = nil
		w.open--
		w.client.warmups.open--
	}
	w.advance()
}

// advance sends what the bounds allow, also for other sessions.
func (w *warmup) advance() {
	if w.client.conn.isClosing {
		return
	}
	for w.isOver() && len(w.waiting) > 0 {
		w.sendOldest()
	}
	w.rerank()
	for all := &w.client.warmups; all.open < warmupsOpenMax && len(all.ready) > 0; {
		next := all.ready[0]
		next.count(next.sendOldest())
		next.rerank()
	}
}

func (w *warmup) rerank() {
	if len(w.waiting) > 0 && w.open < warmupAcquires {
		w.client.warmups.ready.set(w, w.waiting[0].order)
	} else {
		w.client.warmups.ready.remove(w)
	}
}

func (w *warmup) sendOldest() *acquiring {
	a := w.waiting[0]
	w.waiting.remove(a)
	a.send()
	return a
}

func (w *warmup) count(a *acquiring) {
	w.open++
	w.client.warmups.open++
	a.counted = w.client.conn.after(warmupPatience, func() { w.stopCounting(a) })
}
