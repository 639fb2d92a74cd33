//go:build bench

package dofn

import (
	"testing"

	"github.com/millrace/millrace/internal/engine/internal/operatortest"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/state"
)

func BenchmarkLargeKey(b *testing.B) {
	const values = 1_000_000
	table := func() (state.Cell, func(state.Scope, int)) {
		c := state.NewMap[int, []int]("map")
		return c, func(s state.Scope, v int) { c.Put(s, v*7919%values, []int{v}) }
	}
	list := func() (state.Cell, func(state.Scope, int)) {
		c := state.NewOrderedList[[]int]("list")
		return c, func(s state.Scope, v int) { c.Add(s, model.Timestamp(v*7919%values), []int{v}) }
	}
	for _, kind := range []operatortest.Kind{
		{Name: "Bag", Open: oneCell(operatortest.Global(), growingBag), Window: operatortest.InGlobal},
		{Name: "Map", Open: oneCell(operatortest.Global(), table), Window: operatortest.InGlobal},
		{Name: "OrderedList", Open: oneCell(operatortest.Global(), list), Window: operatortest.InGlobal},
		{Name: "windows", Open: oneCell(model.WindowingStrategy{Windows: operatortest.TenTicks}, growingBag), Window: func(at model.Timestamp) model.Window { return operatortest.InFixed(10)(10 * at) }},
	} {
		b.Run(kind.Name, func(b *testing.B) { kind.MeasureLargeKey(b, values) })
	}
}
