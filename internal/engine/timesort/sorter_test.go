package timesort_test

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/transforms"
)

// An event is a record of the input. Its value is its position there.
type event struct {
	key    int
	at     model.Timestamp
	isLate bool
}

// A scenario feeds one task with random batches, watermarks and barriers. Most barriers interrupt a watermark advance.
type scenario struct {
	t    *testing.T
	r    *rand.Rand
	op   *engine.Op
	task engine.StandaloneTask

	events    []event
	watermark model.Timestamp
}

func newScenario(t *testing.T, seed uint64, n *model.Node, emit any) *scenario {
	s := &scenario{t: t, r: rand.New(rand.NewPCG(seed, 0))}
	config := engine.Config{Of: 1, KeyGroups: 1, StepTooLong: func() bool { return true }}
	s.task = engine.StandaloneTaskOf(engine.NewStandaloneOp(n, config))
	s.op = s.task.NewOp(n)
	s.task.Attach(engine.ExchangeOf(n).NewReceiver(s.op, [][]any{{emit}}))
	return s
}

func run[R any](s *scenario, record func(e event, value int) R) {
	for step := range uint64(40) {
		batch := new(engine.Records[R])
		for range s.r.IntN(60) {
			e := event{key: s.r.IntN(4), at: s.watermark + model.Timestamp(s.r.IntN(44)-4)}
			e.isLate = step > 0 && e.at < s.watermark
			batch.Rows = append(batch.Rows, record(e, len(s.events)))
			s.events = append(s.events, e)
		}
		s.watermark += model.Timestamp(1 + s.r.IntN(25))
		m := engine.Message{Batch: batch, Watermark: s.watermark}
		if s.r.IntN(3) == 0 {
			m.Barrier = step + 1
		}
		s.send(m)
	}
	s.send(engine.Message{Watermark: model.MaxTimestamp})
}

// send delivers m as soon as the task accepts it. The task may then be paused.
func (s *scenario) send(m engine.Message) {
	s.resume(m.Barrier != 0)
	s.task.AllowPauses(false)
	s.check(s.task.Receive(m))

	// The next message must not overtake this one.
	if m.Barrier != 0 || m.Watermark == model.MaxTimestamp {
		s.resume(false)
	}
}

func (s *scenario) resume(interrupts bool) {
	for s.task.Paused() {
		s.task.AllowPauses(interrupts)
		if interrupts {
			s.task.RequestInterruptForBarrier()
		}
		s.check(s.task.Resume())
	}
}

func (s *scenario) check(err error) {
	if err != nil {
		s.t.Fatal(err)
	}
}

// wantSorted checks that each key's values have been emitted once, by time and then by compareTies. It ignores the values
// of late events.
func (s *scenario) wantSorted(emitted []int, compareTies func(a, b int) int) {
	got, want := map[int][]int{}, map[int][]int{}
	for _, v := range emitted {
		if e := s.events[v]; !e.isLate {
			got[e.key] = append(got[e.key], v)
		}
	}
	for v, e := range s.events {
		if !e.isLate {
			want[e.key] = append(want[e.key], v)
		}
	}
	for key, values := range want {
		slices.SortStableFunc(values, func(a, b int) int {
			return cmp.Or(cmp.Compare(s.events[a].at, s.events[b].at), compareTies(a, b))
		})
		if !slices.Equal(got[key], values) {
			s.t.Fatalf("key %d:\ngot  %v\nwant %v", key, got[key], values)
		}
	}

	if c := s.op.Counts; int(c.OnTime) != len(emitted) || int(c.OnTime+c.Dropped) != len(s.events) {
		s.t.Fatalf("%d of %d values were emitted, but the counts are %+v", len(emitted), len(s.events), c)
	}
}

func pairs() model.PCollection[model.KV[int, int]] {
	return transforms.Create(new(model.Pipeline), model.KVOf(0, 0))
}

func TestValuesStaySortedAcrossBarriers(t *testing.T) {
	oddLast := func(a, b int) int { return cmp.Compare(a%2, b%2) }
	n := transforms.OrderByTime(pairs(), oddLast).Collection().Producer
	for seed := range uint64(100) {
		var emitted []int
		s := newScenario(t, seed, n, engine.Emit[model.KV[int, int]](func(_ *model.Meta, kv *model.KV[int, int]) {
			emitted = append(emitted, kv.Value)
		}))
		run(s, func(e event, value int) engine.KeyedElement[int, int] {
			meta := model.Meta{Timestamp: e.at, Window: model.GlobalWindow}
			return engine.KeyedElement[int, int]{Hash: uint64(e.key + 1), Key: e.key, Meta: meta, Value: value}
		})
		s.wantSorted(emitted, oddLast)
	}
}

func TestTiesAreMergedOnceAcrossBarriers(t *testing.T) {
	mergeTies := func(d *model.Definition) {
		d.Functions = append(d.Functions, plan.MergesTies{Merge: func(a, b []int) []int { return append(a, b...) }})
	}
	groups := transforms.Create(new(model.Pipeline), model.KVOf(0, []int{0}))
	n := transforms.OrderByTime(groups, nil, mergeTies).Collection().Producer
	for seed := range uint64(100) {
		var s *scenario
		var emitted []int
		isEmitted := map[event]bool{}
		s = newScenario(t, seed, n, engine.Emit[model.KV[int, []int]](func(_ *model.Meta, kv *model.KV[int, []int]) {
			instant := s.events[kv.Value[0]]
			if isEmitted[instant] && !instant.isLate {
				t.Errorf("seed %d: %+v was emitted twice", seed, instant)
			}
			isEmitted[instant] = true
			emitted = append(emitted, kv.Value...)
		}))
		run(s, func(e event, value int) engine.KeyedElement[int, []int] {
			meta := model.Meta{Timestamp: e.at, Window: model.GlobalWindow}
			return engine.KeyedElement[int, []int]{Hash: uint64(e.key + 1), Key: e.key, Meta: meta, Value: []int{value}}
		})
		s.wantSorted(emitted, cmp.Compare)
	}
}
