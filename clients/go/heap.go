package holdfast

import (
	"container/heap"
	"time"
)

// ranked is the part of a value that a minHeap keeps. It is in one heap at a time.
type ranked struct {
	rank     time.Duration
	position int // the index in the heap plus one; 0: in none
}

func (r *ranked) ranking() *ranked { return r }

// minHeap has the value with the lowest rank at index 0. It moves or removes any value in O(log n).
type minHeap[T interface{ ranking() *ranked }] []T

// set adds the value, or changes its rank.
func (h *minHeap[T]) set(value T, rank time.Duration) {
	r := value.ranking()
	if r.rank = rank; r.position == 0 {
		heap.Push(h, value)
	} else {
		heap.Fix(h, r.position-1)
	}
}

func (h *minHeap[T]) remove(value T) {
	if position := value.ranking().position; position > 0 {
		heap.Remove(h, position-1)
	}
}

// hasDue reports whether any value has this rank or a lower one.
func (h minHeap[T]) hasDue(rank time.Duration) bool {
	return len(h) > 0 && h[0].ranking().rank <= rank
}

// The remaining methods implement [heap.Interface].

func (h minHeap[T]) Len() int           { return len(h) }
func (h minHeap[T]) Less(i, j int) bool { return h[i].ranking().rank < h[j].ranking().rank }

func (h minHeap[T]) Swap(i, j int) {
	h[i], h[j] = h[j], h[i]
	h[i].ranking().position, h[j].ranking().position = i+1, j+1
}

func (h *minHeap[T]) Push(value any) {
	*h = append(*h, value.(T))
	value.(T).ranking().position = len(*h)
}

func (h *minHeap[T]) Pop() any {
	last := len(*h) - 1
	value := (*h)[last]
	value.ranking().position = 0
	clear((*h)[last:])
	*h = (*h)[:last]
	return value
}

var rankZero = time.Now()

// rankOf orders times by the monotonic clock, or by the wall clock if they have only that.
func rankOf(at time.Time) time.Duration { return at.Sub(rankZero) }
