package transforms

import (
	"testing"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/coder"
)

// Downstream of a table, the state that Distinct keeps per element does not grow with the number of equal rows.
func TestDistinctOnlyCounts(t *testing.T) {
	by, ok := any(anything{}).(model.Inverter[struct{}, occurrences])
	if !ok {
		t.Fatal("the combiner is not an Inverter, so all equal elements are kept in state")
	}
	if got := by.Subtract(anything{}.Merge(occurrences{2}, occurrences{3}), struct{}{}); got.N != 4 {
		t.Errorf("%d elements are left of 5", got.N)
	}
	now, err := coder.For[occurrences]()
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		before interface{ Schema() *coder.Schema }
		reads  bool
	}{{coderOf[struct{}](t), true}, {coderOf[[]struct{}](t), false}} {
		if _, err := now.From(c.before.Schema()); (err == nil) != c.reads {
			t.Errorf("from %v: %v", c.before.Schema(), err)
		}
	}
}

func coderOf[T any](t *testing.T) *coder.Coder[T] {
	c, err := coder.For[T]()
	if err != nil {
		t.Fatal(err)
	}
	return c
}
