package distributed

import (
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"github.com/millrace/millrace/internal/runner/fnapi"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/sink"
	"github.com/millrace/millrace/model/source"
)

// The portable runner fires the timers that the watermark has reached, and watermarkTimerSet sets new ones. This must
// terminate, with the watermark known to within one tick.
func TestTimerLadderFindsTheWatermark(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		l := watermarkTimerSet{minIntervalMillis: rapid.SampledFrom([]int64{1, 10, 1000}).Draw(t, "tick")}
		timers := map[string]int64{}
		set := func(tag string, fire int64) { timers[tag] = fire }
		l.setInitialTimers(set)
		known := int64(fnapi.MinTime)
		watermark := int64(fnapi.MinTime + 2*earliestTimerOffset)
		for range 3 {
			watermark = rapid.Int64Range(watermark, fnapi.EndOfGlobalWindow-1).Draw(t, "watermark")
			for round := 0; ; round++ {
				var fired []string
				for tag, at := range timers {
					if at <= watermark {
						fired, known = append(fired, tag), max(known, at)
					}
				}
				if len(fired) == 0 {
					break
				}
				if round > 200 {
					t.Fatalf("after %d rounds, timers still fire", round)
				}
				for _, tag := range fired {
					delete(timers, tag)
					l.rescheduleTimer(tag, known, set)
				}
			}
			if known > watermark || watermark-known >= l.minIntervalMillis {
				t.Fatalf("the watermark is %d, but was inferred as %d with a tick of %d", watermark, known, l.minIntervalMillis)
			}
		}
	})
}

func TestTimesOfTheEngineHoldBack(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		at := model.Timestamp(rapid.Int64Range(int64(model.MinTimestamp), int64(model.EndOfGlobalWindow)).Draw(t, "at"))
		if down, up := timestampFromMillis(floorMillis(at)), timestampFromMillis(ceilMillis(at)); down > at || up < at || up-down > 1000 {
			t.Fatalf("%d is between %d and %d", at, down, up)
		}
	})
}

func TestRunnerStateRoundTrip(t *testing.T) {
	splits := []source.Split{{ID: "topic/3", Position: []byte("17"), Size: 5}, {Position: []byte("2")}}
	got, err := decodeSplits(appendSplit(appendSplit(nil, splits[0]), splits[1]))
	if diff := cmp.Diff(splits, got); err != nil || diff != "" {
		t.Errorf("splits: %v, %s", err, diff)
	}
	c := sink.Committable{Shard: sink.Shard{Index: 2, Of: 3, Resumed: true, FirstPrepare: 99, Owner: "0123"}, Data: []byte("part")}
	read, rest, err := decodeCommittable(appendCommittable(nil, c))
	if diff := cmp.Diff(c, read); err != nil || diff != "" || len(rest) > 0 {
		t.Errorf("committable: %v, %s", err, diff)
	}
	port, watermark, err := decodeWatermark(appendWatermark(nil, 2, model.MaxTimestamp))
	if port != 2 || watermark != model.MaxTimestamp || err != nil {
		t.Errorf("watermark: %d, %v, %v", port, watermark, err)
	}
}

// A source's state identifies the source.
func TestStateOfAnotherSourceIsRejected(t *testing.T) {
	var p model.Pipeline
	numbers(&p, &feed{})
	head := p.Nodes()[0]
	was := sourceIdentity{head, "topic a"}.appendPrefix(nil)
	for _, c := range []struct {
		now  sourceIdentity
		want string
	}{
		{sourceIdentity{head, "topic a"}, ""},
		{sourceIdentity{head, ""}, ""},
		{sourceIdentity{head, "topic b"}, "read topic a, but it now reads topic b"},
		{sourceIdentity{&model.Node{Name: "Other", Spec: head.Spec}, "topic a"}, "has splits of the source Read, and the program has Other in its place"},
	} {
		if _, err := c.now.checkAndStripPrefix(was); err == nil && c.want != "" || err != nil && (c.want == "" || !strings.Contains(err.Error(), c.want)) {
			t.Errorf("restoring as source %s with input %q: got %v", c.now.sourceNode.Name, c.now.inputDescription, err)
		}
	}
}

// Arbitrary data from the portable runner must not crash the process.
func FuzzFromTheEngine(f *testing.F) {
	f.Add(appendSplit(nil, source.Split{ID: "a", Position: []byte("b")}))
	f.Add(appendCommittable(nil, sink.Committable{Shard: sink.Shard{Of: 1}, Data: []byte("x")}))
	f.Add(appendWatermark(nil, 1, 5))
	f.Add(transformPayload{Stage: 1}.encode())
	f.Fuzz(func(_ *testing.T, b []byte) {
		_, _ = decodeSplits(b)
		_, _, _ = sourceIdentity{sourceNode: &model.Node{}}.decodeReadState(b)
		_, _, _ = decodeCommittable(b)
		_, _, _ = decodeWatermark(b)
		_, _, _ = decodeKeyedBlock(b)
		_, _, _ = decodeRestriction(b)
		_, _ = decodeTransformPayload(b)
	})
}

// Flink also reports a completed checkpoint to bundles that finished after the checkpoint was taken. An entry is
// therefore committed only after the second notification. Two notifications count as one unless the second was
// requested after the first arrived.
func TestEntriesAreCommittedAfterTwoAnswers(t *testing.T) {
	s := &sinkCommitter{committed: map[string]bool{}}
	first, second := []byte("first"), []byte("second")
	answer := func(question int, entries [][]byte, want ...int) {
		t.Helper()
		due, ok := s.indexesSafeToCommit(question, entries)
		if !slices.Equal(due, want) {
			t.Errorf("entries %d are due, want %d", due, want)
		}
		if ok {
			s.recordFinalization(entries, due)
		}
	}
	before := s.finalizationCount
	answer(before, [][]byte{first})
	answer(before, [][]byte{first})
	answer(s.finalizationCount, [][]byte{first, second}, 0)
	answer(s.finalizationCount, [][]byte{first, second}, 1)
	answer(s.finalizationCount, [][]byte{first, second})
}
