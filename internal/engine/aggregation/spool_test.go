package aggregation

import (
	"iter"
	"reflect"
	"slices"
	"testing"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/engine/internal/operatortest"
	"github.com/millrace/millrace/internal/state/backend/backendtest"
	"github.com/millrace/millrace/model"
)

type sliceSpool struct {
	values   []float64
	isClosed bool
}

func (s *sliceSpool) Add(v float64)          { s.values = append(s.values, v) }
func (s *sliceSpool) All() iter.Seq[float64] { return slices.Values(s.values) }
func (s *sliceSpool) Close()                 { s.isClosed = true }

func TestOnlyLargeGroupsFireFromSpools(t *testing.T) {
	const largeKeys, smallKeys = 3, 500
	spec := NewGroupByKey(&GroupSpec[int, float64]{Hash: operatortest.HashInt})
	input := &model.Collection{Type: reflect.TypeFor[model.KV[int, float64]](), Windowing: &model.Windowing{Strategy: model.WindowingStrategy{Windows: operatortest.TenTicks}}}
	node := &model.Node{Name: "Group", Class: model.Exchange, Spec: spec, Inputs: []*model.Collection{input}, Outputs: []*model.Collection{{}}}
	var spools []*sliceSpool
	InstallSpooling[int](node, Spooling[float64]{
		MaxBytes: 8000,
		Size:     func(float64) int64 { return 8 },
		NewSpool: func() Spool[float64] {
			spools = append(spools, &sliceSpool{})
			return spools[len(spools)-1]
		},
	})

	got := map[int][]float64{}
	collect := engine.Emit[model.KV[int, iter.Seq[float64]]](func(_ *model.Meta, g *model.KV[int, iter.Seq[float64]]) {
		got[g.Key] = slices.AppendSeq(got[g.Key], g.Value)
	})
	op := engine.NewStandaloneOp(node, engine.Config{Store: backendtest.New().Open(64 << 10)})
	g := spec.Receiver(op, [][]any{{collect}})

	want := map[int][]float64{}
	for i := range 30_000 {
		key := i % largeKeys
		if i%10 == 0 {
			key = largeKeys + i/10%smallKeys
		}
		want[key] = append(want[key], float64(i))
		record := engine.Record[int, float64]{Hash: operatortest.HashInt(&key), Key: key, Window: model.Window{End: 10}, N: 1, Part: float64(i)}
		g.Receive(0, &engine.Records[engine.Record[int, float64]]{Rows: []engine.Record[int, float64]{record}})
	}
	g.Advance(0, model.MaxTimestamp)

	if op.Err() != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("the groups differ from their input; the error is %v", op.Err())
	}
	if len(spools) != largeKeys {
		t.Errorf("got %d spools, want %d", len(spools), largeKeys)
	}
	if slices.ContainsFunc(spools, func(s *sliceSpool) bool { return !s.isClosed }) {
		t.Error("a spool is still open")
	}
}
