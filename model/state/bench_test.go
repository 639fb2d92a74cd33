//go:build bench

package state_test

import (
	"testing"

	"github.com/millrace/millrace/model/state"
)

// An element embeds a Scope, as the arguments of a DoFn do.
type element struct {
	state.Scope
	v int
}

// BenchmarkValue measures a read and a write of a Value.
func BenchmarkValue(b *testing.B) {
	sum := state.NewValue[int]("sum")
	h := newFakeStateHost(b, sum)
	e := &element{h.Frame, 1}
	b.ReportAllocs()
	for b.Loop() {
		sum.Set(e, sum.Get(e)+e.v)
	}
	if err := h.End(); err != nil {
		b.Fatal(err)
	}
}

// BenchmarkCombining measures an Add.
func BenchmarkCombining(b *testing.B) {
	sum := state.NewCombining("sum", sums{})
	h := newFakeStateHost(b, sum)
	e := &element{h.Frame, 1}
	b.ReportAllocs()
	for b.Loop() {
		sum.Add(e, e.v)
	}
	if err := h.End(); err != nil {
		b.Fatal(err)
	}
}
