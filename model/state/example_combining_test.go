package state_test

import (
	"fmt"

	"github.com/millrace/millrace/model/state"
)

// average is a model.Combiner. Package transforms has the common ones, such as Sum and Mean.
type average struct{}

type sumAndCount struct{ Sum, Count int }

func (average) New() sumAndCount                     { return sumAndCount{} }
func (average) Add(a sumAndCount, v int) sumAndCount { return sumAndCount{a.Sum + v, a.Count + 1} }
func (average) Merge(a, b sumAndCount) sumAndCount {
	return sumAndCount{a.Sum + b.Sum, a.Count + b.Count}
}
func (average) Result(a sumAndCount) float64 { return float64(a.Sum) / float64(a.Count) }

func ExampleCombining() {
	mean := state.NewCombining("mean", average{})
	e := state.NewLocal(mean)

	mean.Add(e, 1)
	mean.Add(e, 4)
	fmt.Println(mean.Get(e))
	// Output:
	// 2.5
}
