package tables

import (
	"fmt"
	"reflect"
	"slices"
	"testing"

	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/internal/util/flat"
	"github.com/millrace/millrace/model"
)

// A totals is a table of sums by region, which records its output.
type totals struct {
	*Aggregate
	keys   *backend.Index[string]
	sums   *backend.Slab[int]
	output []string
}

type total = model.KV[string, int]

func newTotals() *totals {
	x := &totals{keys: new(backend.Index[string]), sums: backend.NewSlab[int](nil)}
	x.Aggregate = NewAggregate(AggregateConfig{
		Output:   x,
		Accs:     x.sums,
		PaneType: reflect.TypeFor[total](),
		BuildPane: func(_ backend.Keys, k backend.Entry, _ backend.AccumulatorSlab, a backend.Entry, spare any) any {
			*spare.(*total) = model.KVOf(*x.keys.At(k), *x.sums.At(a))
			return spare
		},
		EmitPane: func(m *model.Meta, pane any) {
			sign := "+"
			if m.Pane.Retraction {
				sign = "-"
			}
			x.output = append(x.output, fmt.Sprintf("%s%s %d at %d in pane %d", sign, pane.(*total).Key, pane.(*total).Value, m.Timestamp, m.Pane.Index))
		},
		EqualPanes: func(a, b any) bool { return *a.(*total) == *b.(*total) },
		Timestamps: model.Latest,
		PaneCount:  new(int64),
		PartSize:   100,
	})
	x.Keys = backend.OpenTable(nil, backend.Declaration{}, x.keys, x.Aggregate)
	return x
}

func (*totals) BeginUpdate(model.Timestamp)      {}
func (*totals) EndUpdate()                       {}
func (*totals) Enter(backend.Entry, *model.Meta) {}
func (*totals) Failed() bool                     { return false }
func (*totals) CountUnmatched()                  {}

// apply adds an amount, or retracts it if n is -1.
func (x *totals) apply(region string, n int64, amount int, at model.Timestamp) {
	k, isNew := x.keys.FindOrInsert(flat.Hash(region), &region)
	x.Keys.PrepareForUpdate(k, isNew)
	x.Admit(k, n, at)
	*x.sums.At(k) += int(n) * amount
}

func (x *totals) wantUpdate(t *testing.T, want ...string) {
	t.Helper()
	x.Flush()
	if !slices.Equal(x.output, want) {
		t.Errorf("got %q, want %q", x.output, want)
	}
	x.output = nil
}

func TestACustomerMovesToAnotherRegion(t *testing.T) {
	x := newTotals()
	x.apply("north", 1, 10, 1)
	x.apply("north", 1, 20, 2)
	x.apply("south", 1, 5, 4)
	x.wantUpdate(t, "+north 30 at 2 in pane 0", "+south 5 at 4 in pane 0")

	x.apply("north", -1, 20, 9)
	x.apply("south", 1, 20, 9)
	x.wantUpdate(t, "-north 30 at 2 in pane 0", "+north 10 at 9 in pane 1", "-south 5 at 4 in pane 0", "+south 25 at 9 in pane 1")
}

func TestAnUnchangedResultIsNotEmittedAndTimeNeverGoesBack(t *testing.T) {
	x := newTotals()
	x.apply("north", 1, 10, 5)
	x.wantUpdate(t, "+north 10 at 5 in pane 0")
	x.apply("north", 1, 0, 6)
	x.wantUpdate(t)
	x.apply("north", 1, 1, 3)
	x.wantUpdate(t, "-north 10 at 5 in pane 0", "+north 11 at 5 in pane 1")
}

func TestARetractedRowLeavesNoKey(t *testing.T) {
	x := newTotals()
	for range 3 {
		x.apply("north", 1, 10, 5)
		x.wantUpdate(t, "+north 10 at 5 in pane 0")
		x.apply("north", -1, 10, 5)
		x.wantUpdate(t, "-north 10 at 5 in pane 0")
		if x.Keys.Len() != 0 {
			t.Fatal("the key is retained")
		}
	}
}
