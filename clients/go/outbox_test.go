package holdfast

import (
	"fmt"
	"math/rand"
	"strings"
	"testing"
)

func takeFrames(o *outbox) (frames [][]request) {
	var frame []request
	for rest := o.take(nil); len(rest) > 0; {
		frame, rest = cutFrame(rest)
		frames = append(frames, frame)
	}
	return frames
}

func TestUpkeepWaitsOnlyForItsOwnLock(t *testing.T) {
	var o outbox
	for i, one := range []string{"acquire a", "get b", "release b", "renew c", "acquire b"} {
		op, name, _ := strings.Cut(one, " ")
		o.add(request{ID: uint64(i + 1), Op: op, Name: name})
	}
	var ids []uint64
	for _, r := range o.take(nil) {
		ids = append(ids, r.ID)
	}
	equal(t, fmt.Sprint(ids), "[4 2 3 1 5]")
}

func TestFramesHaveOneKindAndKeepTheOrderOfEachLock(t *testing.T) {
	const count = 3_000
	for seed := range 20 {
		choices := rand.New(rand.NewSource(int64(seed)))
		var o outbox
		var frames [][]request
		for id := range uint64(count) {
			op := []string{"release", "acquire"}[min(1, choices.Intn(10))]
			o.add(request{ID: id + 1, Op: op, Name: fmt.Sprint(choices.Intn(1 + 30*seed))})
			if choices.Intn(200) == 0 {
				frames = append(frames, takeFrames(&o)...)
			}
		}
		for more := takeFrames(&o); more != nil; more = takeFrames(&o) {
			frames = append(frames, more...)
		}
		lastIDs, sent := map[string]uint64{}, 0
		for _, frame := range frames {
			equal(t, len(frame) <= frameRequests, true)
			for _, r := range frame {
				equal(t, r.Op, frame[0].Op)
				equal(t, r.ID > lastIDs[r.Name], true)
				lastIDs[r.Name], sent = r.ID, sent+1
			}
		}
		equal(t, sent, count)
	}
}
