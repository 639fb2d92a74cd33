package tables

import (
	"runtime"
	"sync/atomic"
	"testing"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/testing/streamtest"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/triggers"
	"github.com/millrace/millrace/windowing"
)

func set(id, value int64) upsert { return model.KVOf(id, &value) }

// wantNet checks the output that has not been retracted.
func wantNet(t *testing.T, out *streamtest.Captured[row], want ...row) {
	t.Helper()
	elements := out.Elements()
	for i := range elements {
		elements[i].Step = 0
	}
	wantAfterEachStep(t, elements, [][]row{want})
}

func TestWantFinalSeesAllResultsOfAJoin(t *testing.T) {
	var p model.Pipeline
	script := streamtest.NewScript(&p)
	left, right := streamtest.Input[upsert](script, "left"), streamtest.Input[upsert](script, "right")
	right.Add(0, set(1, 9))
	left.Add(1, set(1, 1))
	left.Add(2, set(2, 2))
	left.Add(3, set(3, 3))
	left.Add(4, upsert{Key: 1})
	script.End()
	out := streamtest.Capture(transforms.Join(byGroup(left.Collection()), byGroup(right.Collection()), paired))
	streamtest.Run(t, &p)
	out.WantFinal(t, model.GlobalWindow, paired(0, 2, 9), paired(0, 3, 9))
}

// The retractions of these rows match no stored value, so only their number shows that the key is empty.
func TestAJoinRetractsTheResultsOfAnEmptyKey(t *testing.T) {
	var p model.Pipeline
	script := streamtest.NewScript(&p)
	left, right := streamtest.Input[upsert](script, "left"), streamtest.Input[upsert](script, "right")
	for id := range int64(3) {
		left.Add(0, set(id, id))
	}
	for id := range int64(3) {
		left.Add(1, upsert{Key: id})
	}
	script.End()
	var calls atomic.Int64
	stamped := transforms.Map(byGroup(left.Collection()), func(r row) row { return model.KVOf(r.Key, calls.Add(1)) })
	out := streamtest.Capture(transforms.AntiJoin(stamped, byGroup(right.Collection()), model.ExpectDrops()))
	streamtest.Run(t, &p)
	wantNet(t, out)
}

func TestARowThatOnRejectsDoesNotWithholdEarlyPairs(t *testing.T) {
	var p model.Pipeline
	script := streamtest.NewScript(&p)
	left, right := streamtest.Input[row](script, "left"), streamtest.Input[row](script, "right")
	right.Add(0, model.KVOf[int64, int64](1, 3))
	left.Add(0, model.KVOf[int64, int64](1, 1))
	left.Add(0, model.KVOf[int64, int64](1, 5))
	left.Add(0, model.KVOf[int64, int64](1, 2))
	script.End()
	minutes := model.WindowingStrategy{Windows: windowing.Fixed{Size: time.Minute}, Trigger: triggers.Always{}, Panes: model.Retracting}
	out := streamtest.Capture(transforms.LeftJoin(transforms.Window(left.Collection(), minutes), transforms.Window(right.Collection(), minutes),
		func(k, a, b int64, found bool) row { return paired(k, a, orAbsent(b, found)) }, transforms.On(ascending)))
	streamtest.Run(t, &p)
	one := paired(1, 1, 3)
	wantAfterEachStep(t, out.Elements(), [][]row{nil, {one}, {one}, {one, paired(1, 2, 3)}})
}

func TestTheMemoryOfASemiJoinDoesNotGrowWithItsPairs(t *testing.T) {
	const n, limit = 900, 16 << 20
	heap := func() int64 {
		var m runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&m)
		return int64(m.HeapAlloc)
	}
	var p model.Pipeline
	script := streamtest.NewScript(&p)
	left, right := streamtest.Input[upsert](script, "left"), streamtest.Input[upsert](script, "right")
	for id := range int64(n) {
		right.Add(0, set(id, groupSize-1))
		left.Add(0, set(id, id))
	}
	script.End()
	var before, after int64
	transforms.Map(transforms.SemiJoin(byGroup(left.Collection()), byGroup(right.Collection()), transforms.On(ascending)), func(r row) row {
		switch r.Value {
		case 0:
			before = heap()
		case n - 1:
			after = heap()
		}
		return r
	})
	streamtest.Run(t, &p)
	if after == 0 || after-before > limit {
		t.Errorf("%d rows on each side use %d MB, want at most %d MB", n, (after-before)>>20, limit>>20)
	}
}

// An empty accumulating pane emits nothing, so a consumer could not learn that an element has found a match.
func TestAnAntiJoinRejectsAccumulatingPanes(t *testing.T) {
	var p model.Pipeline
	minutes := model.WindowingStrategy{Windows: windowing.Fixed{Size: time.Minute}, Lateness: time.Hour, Panes: model.Accumulating}
	in := transforms.Window(streamtest.NewStream[row](&p).End(), minutes)
	if transforms.AntiJoin(in, in); p.Err() == nil {
		t.Error("no construction error")
	}
}

// The deletions emit no result, but a later pane must not be older than they are.
func TestTheChangelogOfAJoinDoesNotMoveBackInTime(t *testing.T) {
	var p model.Pipeline
	script := streamtest.NewScript(&p)
	left, right := streamtest.Input[upsert](script, "left"), streamtest.Input[upsert](script, "right")
	right.Add(0, set(1, 9))
	left.Add(1, set(1, 1))
	left.Add(2, set(2, 2))
	left.Add(300, upsert{Key: 1})
	left.Add(3, set(2, 3))
	script.End()
	out := streamtest.Capture(transforms.Changes(transforms.Join(byGroup(left.Collection()), byGroup(right.Collection()), paired)))
	streamtest.Run(t, &p)
	latest := model.MinTimestamp
	for _, e := range out.Elements() {
		if e.Timestamp < latest {
			t.Errorf("%v has the timestamp %d, but an earlier change has %d", e.Value, e.Timestamp, latest)
		}
		latest = max(latest, e.Timestamp)
	}
}
