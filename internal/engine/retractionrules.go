package engine

import (
	"fmt"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/util/plural"
	"github.com/millrace/millrace/model"
)

// This file fails a task whose aggregation has lost a retraction, because its results would stay wrong.

// A permanentError ends the job, because another attempt would lose the same retraction.
type permanentError struct{ error }

func (permanentError) Permanent() bool { return true }

// droppedRetractionError returns an error if op aggregates a table in windows, and has dropped a retraction.
func droppedRetractionError(op *Op) error {
	dropped := op.Counts.DroppedRetractions
	if dropped == 0 || !ForbidsLateRetractions(op.Node) {
		return nil
	}
	return permanentError{fmt.Errorf("a row of a table has changed after its window expired, so the result would keep the old value (%s); %s; "+
		"or pass this transform model.ExpectDrops() to accept the loss",
		plural.Format(dropped, "late retraction"), WindowedTableAdvice(TableWindowOf(op.Node)))}
}

// ForbidsLateRetractions reports whether n aggregates a table in windows, and fails if a row changes after its window has
// expired.
func ForbidsLateRetractions(n *model.Node) bool {
	hasLateData := slices.ContainsFunc(n.Outputs, func(c *model.Collection) bool { return c.Late })
	return isStrictAggregation(n) && !hasLateData && TableWindowOf(n) != nil
}

// isStrictAggregation reports whether n is an aggregation or join that could have the option [model.ExpectDrops], but does
// not. SQL has no such option.
func isStrictAggregation(n *model.Node) bool {
	return n.Traits.AwaitsWindows && !n.ExpectsDrops && plan.OperatorOf(n) == nil
}

// TableWindowOf returns the Window transform that assigns the rows of a table to the windows of n's input. It returns nil
// if there is none, or if another aggregation lies between the two.
func TableWindowOf(n *model.Node) *model.Node {
	for _, c := range n.Inputs {
		switch from := c.Producer; {
		case from.Traits.WindowsTable:
			return from
		case c.Windowing.TakenBack != nil && !from.Traits.AwaitsWindows && !from.Traits.Rewindows:
			if window := TableWindowOf(from); window != nil {
				return window
			}
		}
	}
	return nil
}

// WindowedTableAdvice returns the remedy for the retractions that are lost because of the given Window transform.
func WindowedTableAdvice(window *model.Node) string {
	return fmt.Sprintf("remove %s (%v), and put a time bucket in the key (see docs/guide/tables.md)", window.Name, window.Site)
}

// UnmatchedRetractionAdvice is the remedy for the functions that [DescribeUpstreamFunctions] lists.
const UnmatchedRetractionAdvice = "make these functions deterministic: compute values such as the current time upstream of the table, " +
	"or downstream of transforms.Changes; the next start on the direct runner then rebuilds the results (see docs/guide/tables.md)"

// unmatchedRetractionError returns an error if an unmatched retraction has made a result of op wrong, and the only
// explanation is a function that is not deterministic.
func unmatchedRetractionError(op *Op) error {
	n := op.Node
	isVerified := op.task.cfg.HasVerifiedState
	if !op.hasStaleKey || isVerified == nil || !isStrictAggregation(n) {
		return nil
	}
	functions := DescribeUpstreamFunctions(n)
	if functions == "" || !retractsOnlyTableRows(n) || !isVerified(n) {
		return nil
	}
	return permanentError{fmt.Errorf("a retraction matches no earlier element, so the result would be wrong; "+
		"one of these functions gave one result for a row of a table, and another for its retraction: %s; %s; "+
		"or pass this transform model.ExpectDrops() to accept the risk", functions, UnmatchedRetractionAdvice)}
}

// retractsOnlyTableRows reports whether each retraction that n receives is a stored row of a table, and has passed only
// through functions of its value, in the global window. Such a retraction follows its row, and upgrades detect an edit of
// those functions.
func retractsOnlyTableRows(n *model.Node) bool {
	for _, c := range n.Inputs {
		from := c.Producer
		switch {
		case !IsGlobalWindowFn(c.Windowing.Strategy.Windows):
			return false
		case c.Windowing.TakenBack == nil || CanReplay(c):
		case from.Class != model.Fused || from.Traits.ExposesMeta || from.Traits.CallsService:
			return false
		case !retractsOnlyTableRows(from):
			return false
		}
	}
	return true
}

// DescribeUpstreamFunctions lists the transforms that compute the retractions of n's inputs again, with their sites. It
// returns "" if there is none.
func DescribeUpstreamFunctions(n *model.Node) string {
	var names []string
	for _, f := range upstreamFunctions(n) {
		names = append(names, fmt.Sprintf("%s (%v)", f.Name, f.Site))
	}
	return strings.Join(names, ", ")
}

// upstreamFunctions returns the transforms that compute the retractions of n's inputs again, in pipeline order. The
// search ends at transforms that retract what they have stored.
func upstreamFunctions(n *model.Node) (found []*model.Node) {
	visited := map[*model.Node]bool{}
	var visit func(*model.Node)
	visit = func(n *model.Node) {
		for _, c := range n.Inputs {
			from := c.Producer
			if visited[from] || CanReplay(c) || from.Class == model.Source {
				continue
			}
			visited[from] = true
			if receivesRetractions(from) && runsUserCode(from) {
				found = append(found, from)
			}
			visit(from)
		}
	}
	visit(n)
	slices.SortFunc(found, func(a, b *model.Node) int { return a.ID - b.ID })
	return found
}

func receivesRetractions(n *model.Node) bool {
	return slices.ContainsFunc(n.Inputs, func(c *model.Collection) bool { return c.Windowing.TakenBack != nil })
}

func runsUserCode(n *model.Node) bool {
	return len(plan.FunctionsOf(n)) > 0 || n.Traits.LooksUp || n.Traits.CallsService
}
