package holdfast

import (
	"context"
	"log/slog"
	"sync"
	"time"
)

// logQueue passes records to the caller's handler on a goroutine of its own. A handler may block, as
// on a full pipe, or call the client, and neither may delay renewals and deadlines.
type logQueue struct {
	logger *slog.Logger

	mu      sync.Mutex
	records []slog.Record
	dropped int
	drained chan struct{} // nil while no goroutine writes
}

// add never blocks.
func (q *logQueue) add(level slog.Level, text string, args ...any) {
	q.mu.Lock()
	defer q.mu.Unlock()
	// Debug records leave half of the queue to warnings.
	if level < slog.LevelWarn && len(q.records) >= logRecordsMax/2 {
		return
	}
	if len(q.records) >= logRecordsMax {
		q.dropped++
		return
	}
	q.records = append(q.records, recordOf(level, text, args...))
	if q.drained == nil {
		q.drained = make(chan struct{})
		go q.write()
	}
}

func recordOf(level slog.Level, text string, args ...any) slog.Record {
	record := slog.NewRecord(time.Now(), level, "holdfast: "+text, 0)
	record.Add(args...)
	return record
}

func (q *logQueue) write() {
	ctx, handler := context.Background(), q.logger.Handler()
	for records := q.take(); len(records) > 0; records = q.take() {
		for _, record := range records {
			if handler.Enabled(ctx, record.Level) {
				// There is nowhere to report that the log fails.
				_ = handler.Handle(ctx, record)
			}
		}
	}
}

// take empties the queue. If it returns nothing, the writer must end.
func (q *logQueue) take() []slog.Record {
	q.mu.Lock()
	defer q.mu.Unlock()
	records := q.records
	if q.dropped > 0 {
		records = append(records, recordOf(slog.LevelWarn, "the log handler was too slow", "dropped", q.dropped))
	}
	q.records, q.dropped = nil, 0
	if len(records) == 0 {
		close(q.drained)
		q.drained = nil
	}
	return records
}

// flush waits a short time for the handler, because the process may exit next.
func (q *logQueue) flush() {
	q.mu.Lock()
	drained := q.drained
	q.mu.Unlock()
	if drained != nil {
		select {
		case <-drained:
		case <-time.After(flushTime):
		}
	}
}
