package versions_test

import (
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/state/compat"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/transforms"
)

func TestQueriesAreComparedOnceTheyAreRecorded(t *testing.T) {
	selected := func(c rows, logic string) rows {
		c = transforms.Map(c, func(r row) row { return r })
		plan.Annotate(c.Collection().Producer, plan.Logic(logic))
		return c
	}
	query := func(ofA, ofB string) program {
		return func(_, a, b rows) {
			transforms.CombinePerKey(transforms.Flatten(selected(a, ofA), selected(b, ofB)), transforms.Sum, model.Name("sum"))
		}
	}

	// The record of an earlier release has neither the program nor the queries.
	released, _ := successor(t, query("x", "y"), nil, compat.Options{})
	released.Description = nil
	released.Consumers["sum"][0].Logic = nil
	options := compat.Options{Program: "current"}
	recorded, diff := successor(t, query("x", "y"), released, options)
	if err := diff.Err(false); err != nil {
		t.Fatalf("the unchanged query is refused: %v", err)
	}

	_, diff = successor(t, query("y", "x"), recorded, options)
	if err := diff.Err(false); err == nil || !strings.Contains(err.Error(), "has been edited") {
		t.Errorf("the tables have exchanged their filters, and the result is: %v", err)
	}
}
