package variations

import (
	"errors"
	"fmt"
	"slices"

	"github.com/millrace/millrace/internal/pace"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/scripted"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/testing/internal/scriptedjob"
)

// This file keeps side inputs from hiding the transforms that follow them.

// isConstant reports whether all main elements of n have seen the same contents of a side input, in both runs.
func isConstant(n *model.Node, side *model.Collection, a, b *results) bool {
	if !canRead(side.Type) {
		return false
	}
	first, second := a.updatesOf(side), b.updatesOf(side)
	return !a.changesDuring(n.Inputs[0], side) && !b.changesDuring(n.Inputs[0], side) && slices.EqualFunc(first, second, isSameUpdate)
}

func isSameUpdate(a, b element) bool { return a.result == b.result && a.isRetraction == b.isRetraction }

// updatesOf returns the elements of a side input, without the panes that repeat the previous one.
func (r *results) updatesOf(side *model.Collection) []element {
	if !pace.MayChange(side) || side.Windowing.Strategy.Panes != model.Discarding {
		return r.elements[side.ID]
	}
	return slices.CompactFunc(slices.Clone(r.elements[side.ID]), isSameUpdate)
}

// changesDuring reports whether a side input may have been updated after a main element has read it.
func (r *results) changesDuring(main, side *model.Collection) bool {
	updates := r.updatesOf(side)

	// Main elements wait for the first pane, but not for the first row of a table.
	if len(updates) > 0 && !side.Windowing.Retractions {
		updates = updates[1:]
	}
	start, hasStarted := r.firstSteps[main.ID]
	return hasStarted && slices.ContainsFunc(updates, func(e element) bool { return e.step >= start })
}

// emitsLoads reports whether the elements of n are whole loads of a table, or their differences. Both vary with restarts.
func emitsLoads(n *model.Node) bool {
	return scriptedjob.IsLookup(n) || len(n.Inputs) > 0 && plan.LoadedTableOf(n.Inputs[0].Producer) != nil
}

// queriesChangingTable reports whether the results of n depend on its cache, and on when it queries a key.
func (c *checker) queriesChangingTable(n *model.Node) bool {
	return slices.ContainsFunc(c.Steps, func(s scriptedjob.Step) bool { return c.baseline.job.ChangesQueriesOf(s, n) })
}

// isPartOfLookup reports whether n turns the loads of a lookup into a side input.
func isPartOfLookup(n *model.Node) bool {
	return len(n.Inputs) > 0 && scriptedjob.IsLookup(scripted.SourceOf(n.Inputs[0]))
}

// withConstantLookups repeats the variations of pace and order with tables that have all their rows from the start. In the
// script itself, most variations move a record to another load, after which the results downstream cannot be compared.
func (c *checker) withConstantLookups() error {
	c.t.Helper()
	changesLookup := c.baseline.job.ChangesLookup
	if !slices.ContainsFunc(c.Steps, changesLookup) {
		return nil
	}

	constant := *c
	constant.InitialRows = slices.Clone(c.InitialRows)
	for _, s := range c.Steps {
		if changesLookup(s) && !s.Record.Deletes { // a function may require the row of each key
			constant.InitialRows = append(constant.InitialRows, s)
		}
	}
	constant.Steps = slices.DeleteFunc(slices.Clone(c.Steps), changesLookup)

	// If the job rejects these tables, the script's own variations decide which checks are missing.
	err := constant.run(constant.varyPaceAndOrder)
	if err == nil || errors.Is(err, ErrBaseline) {
		return nil
	}
	return fmt.Errorf("%w\n  note:        in both runs, the lookup tables had the script's last rows from the start", err)
}
