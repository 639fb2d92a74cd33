package pace

import (
	"cmp"
	"reflect"
	"slices"
	"strings"

	"github.com/millrace/millrace/model"
)

// A rule is one row of the manual's table.
type rule struct {
	subject  string
	kinds    Kinds
	onlyTies bool
	matches  func(*model.Node) bool

	needsChangingSide bool
}

var rules = []rule{
	{subject: "early panes", kinds: Pace | Order | Clock, matches: keepsEarlyPanes},
	{subject: "a trigger that finishes early", kinds: Pace | Order | Clock, matches: finishesEarly},
	{subject: "a changelog", kinds: Pace | Order | Clock, matches: logsIntermediateResults},
	{subject: "a side input that changes", kinds: Pace | Order | Clock, matches: readsChangingSide, needsChangingSide: true},
	{subject: "windows over a table", kinds: Pace | Order, matches: func(n *model.Node) bool { return n.Traits.WindowsTable }},
	named(Pace|Order, "DeduplicateByProcessingTime"),
	named(Pace|Order, "GroupIntoBatches"),
	named(Pace|Clock, "FilterByTime", "SplitAhead", "PeriodicImpulse"),
	{subject: "`Sample`, `SamplePerKey`", kinds: Pace | Order, matches: samples},
	named(Pace|Order, "SpreadHotKeys"),
	named(Pace|Order, "LatestRow"),
	named(Order, "Deduplicate"),
	named(Order, "MergeTable"),
	{subject: "`Table`, `LatestPerKey`", kinds: Order, onlyTies: true, matches: keepsLatest},
	amongTies("UpsertTable", "ExpiringTable", "JoinAsOf", "FillGaps", "TimeWeightedMean"),
	amongTies("GroupIntoSessions", "MatchPattern"),
}

// named returns the rule for the public transforms with the given names.
func named(kinds Kinds, names ...string) rule {
	return rule{
		subject: "`" + strings.Join(names, "`, `") + "`",
		kinds:   kinds,
		matches: func(n *model.Node) bool { return slices.Contains(names, cmp.Or(n.Traits.Implements, n.Kind)) },
	}
}

func amongTies(names ...string) rule {
	r := named(Order, names...)
	r.onlyTies = true
	return r
}

// samples matches the step that ranks the elements, from which the rest of a sample follows.
func samples(n *model.Node) bool { return n.Traits.Implements == "Sample" }

// keepsLatest matches the aggregation of LatestPerKey, which follows the step that attaches the timestamps.
func keepsLatest(n *model.Node) bool {
	return len(n.Inputs) == 1 && n.Inputs[0].Producer.Traits.Implements == "LatestPerKey"
}

// keepsEarlyPanes matches an aggregation whose early panes are not replaced by the last pane of the same window.
func keepsEarlyPanes(n *model.Node) bool {
	if !n.Traits.AwaitsWindows {
		return false
	}
	s := n.Inputs[0].Windowing.Strategy
	_, merges := s.Windows.(model.MergingWindowFn)
	replaces := s.Panes == model.Retracting || s.Panes == model.Accumulating && !merges
	return firesEarly(s.Trigger) && !replaces
}

func finishesEarly(n *model.Node) bool {
	if !n.Traits.AwaitsWindows {
		return false
	}
	t := n.Inputs[0].Windowing.Strategy.Trigger
	return firesEarly(t) && t.Finishes(0)
}

// logsIntermediateResults matches a transform that turns results into permanent elements before they are replaced.
func logsIntermediateResults(n *model.Node) bool {
	if !n.Traits.EmitsChanges && n.Traits.Implements != "EachPane" {
		return false
	}
	w := n.Inputs[0].Windowing
	from := cmp.Or(w.TakenBack, w.Several)
	return from != nil && firesEarly(from.Strategy.Trigger)
}

// readsChangingSide matches a transform whose elements do not wait for the final contents of a side input.
func readsChangingSide(n *model.Node) bool {
	return n.Traits.LooksUp && slices.ContainsFunc(n.Inputs[1:], MayChange)
}

// firesEarly reports whether t may fire before the end of its window, as a user's own trigger is assumed to. It uses
// reflection because package triggers is in a higher layer.
func firesEarly(t model.Trigger) bool {
	if t == nil {
		return false
	}
	v := reflect.Indirect(reflect.ValueOf(t))
	if v.Type().PkgPath() != "github.com/millrace/millrace/triggers" {
		return true
	}
	switch v.Type().Name() {
	case "Default", "Never":
		return false
	case "AfterWatermark":
		early, _ := v.FieldByName("Early").Interface().(model.Trigger)
		return firesEarly(early)
	}
	parts := t.Subtriggers()
	return len(parts) == 0 || slices.ContainsFunc(parts, firesEarly)
}
