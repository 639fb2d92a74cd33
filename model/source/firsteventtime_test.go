package source_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
)

// repeated is an events source that several readers can read at once, like a file.
type repeated struct{ events }

func (repeated) Repeats() bool { return true }

// openNeedingTimes opens a split and calls NeedTimes on the reader, as the engine does upstream of event-time windows.
func openNeedingTimes(t testing.TB, src source.Source[int], s source.Split) source.Reader[int] {
	t.Helper()
	r := open(t, src, s)
	n, ok := source.As[interface{ NeedTimes() }](r)
	if !ok {
		t.Fatal("the reader does not implement NeedTimes")
	}
	n.NeedTimes()
	return r
}

// emitted calls Read up to n times, one element per call, and returns the elements with their timestamps.
func emitted(t testing.TB, r source.Reader[int], n int) (lines []string) {
	t.Helper()
	for range n {
		status, err := r.Read(context.Background(), 1, func(v *int, at model.Timestamp) {
			lines = append(lines, fmt.Sprintf("%v at %v", *v, at.Sub(0)))
		})
		if err != nil {
			t.Fatal(err)
		}
		if status.Done {
			break
		}
	}
	return lines
}

func TestElementsBeforeTheFirstEventTimeGetItsWatermark(t *testing.T) {
	e := events{none, none, 10, none, 30}
	want := []string{"-1 at 5s", "-1 at 5s", "10 at 10s", "-1 at 5s", "30 at 30s"}
	for name, src := range map[string]source.Source[int]{"read again": repeated{e}, "held": e} {
		src = source.WithEventTime(src, seconds, source.BoundedOutOfOrderness(5*time.Second))
		if diff := cmp.Diff(want, emitted(t, openNeedingTimes(t, src, onlySplit(t, src)), 9)); diff != "" {
			t.Errorf("%s: %s", name, diff)
		}
	}
}

// Wherever a reader stops, a reader resumed from its position emits the same remaining elements with the same
// timestamps.
func TestElementsBeforeTheFirstEventTimeStayAfterARestart(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		e := events(append(rapid.SliceOfN(rapid.Just(none), 0, 5).Draw(rt, "early"), rapid.SliceOfN(rapid.IntRange(none, 50), 0, 9).Draw(rt, "events")...))
		var src source.Source[int] = e
		if rapid.Bool().Draw(rt, "repeated") {
			src = repeated{e}
		}
		src = source.WithEventTime(src, seconds, source.BoundedOutOfOrderness(5*time.Second))
		want := emitted(t, openNeedingTimes(t, src, onlySplit(t, src)), len(e)+1)
		if len(want) != len(e) {
			rt.Fatalf("%d of %d elements were emitted", len(want), len(e))
		}
		first := openNeedingTimes(t, src, onlySplit(t, src))
		got := emitted(t, first, rapid.IntRange(0, len(e)).Draw(rt, "stop"))
		got = append(got, emitted(t, openNeedingTimes(t, src, first.Position()), len(e)+1)...)
		if diff := cmp.Diff(want, got); diff != "" {
			rt.Error(diff)
		}
	})
}

// An event time that MaxAhead excludes does not affect the timestamps of other elements.
func TestImplausibleTimeIsNotUsedForOtherElements(t *testing.T) {
	e := events{none, 90_000, none, 10}
	for name, c := range map[string]struct {
		src  source.Source[int]
		want []string
	}{
		"read again": {repeated{e}, []string{"-1 at 10s", "90000 at 25h0m0s", "-1 at 10s", "10 at 10s"}},
		"held":       {e, []string{"-1 at 1m0s", "90000 at 25h0m0s", "-1 at 1m0s", "10 at 10s"}}, // elements without an event time get the processing time
	} {
		src := source.WithEventTime(c.src, seconds, source.Monotonic().MaxAhead(time.Hour))
		r := openNeedingTimes(t, src, onlySplit(t, src))
		clock, _ := source.As[source.Clocked](r)
		clock.AdvanceProcessingTime(seconds(60))
		if diff := cmp.Diff(c.want, emitted(t, r, 9)); diff != "" {
			t.Errorf("%s: %s", name, diff)
		}
	}
}
