package upgrade

import (
	"fmt"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/model"
)

// This file rejects the edits of an SQL query that need the rows of a bounded input again, such as a file or VALUES.

func isSelection(label string) bool { return strings.HasPrefix(label, plan.SelectionRevision) }

// An inputHistory describes an input in the previous version of a pipeline.
type inputHistory struct {
	// Has reports whether that version had a source or consumer.
	Has func(*Node) bool
	// Origins and Labels are those of the input, if that version had its consumer.
	Origins, Labels []string
}

// boundedEdit returns a reason and a remedy if the consumer would lack rows of a bounded input, or keep rows that its
// query no longer selects. An input that a stream continues counts as the stream's earlier elements, and a job without
// an unbounded source as one run that the edit applies to from now on.
func (in *Input) boundedEdit(p *Job, before inputHistory) (reason, remedy *Note) {
	labels := in.Labels
	stateful := in.Node.Class == model.Exchange
	wasRead := func(c *Collection) bool { return !c.Unbounded && !isTable(c) && before.Has(c.Producer) }
	missed := slices.ContainsFunc(in.Origins, func(c *Collection) bool {
		return wasRead(c) && (!before.Has(in.Node) || before.Origins != nil && !slices.Contains(before.Origins, c.Producer.Name))
	})
	edited := slices.ContainsFunc(before.Labels, func(l string) bool { return isSelection(l) && !slices.Contains(labels, l) })
	replaced := slices.ContainsFunc(before.Labels, isSelection) &&
		slices.ContainsFunc(before.Origins, func(name string) bool { return !slices.Contains(in.originNames(), name) })
	switch {
	case in.collection().Unbounded && !in.isFromTable() || !p.RetainsRows || in.Node.MayStartEmpty:
		return nil, nil
	case edited && slices.ContainsFunc(in.Origins, wasRead) || missed && slices.ContainsFunc(labels, isSelection):
		reason = note(NeedsBoundedInput)
	case stateful && (edited || replaced) || edited && in.isFromTable():
		reason = note(HoldsBoundedInput)
	default:
		return nil, nil
	}
	return reason, boundedRemedy(in.Node)
}

// boundedRemedy returns the advice for a consumer that needs a bounded input again.
func boundedRemedy(consumer *Node) *Note {
	if consumer.Class == model.Exchange {
		return note(BoundedStateAdvice, Text(consumer.flagName()))
	}
	return note(BoundedSinkAdvice, Text(consumer.flagName()))
}

func (u *planner) boundedEdit(in *Input) (reason, remedy *Note) {
	return in.boundedEdit(u.job, u.historyOf(in))
}

func (u *planner) historyOf(in *Input) inputHistory {
	origins, between := savedPathOf(u.old, u.savedTransforms[in.Node.Name], in)
	before := inputHistory{Has: u.hasRun, Origins: origins}
	for _, t := range between {
		before.Labels = append(before.Labels, t.Revisions...)
	}
	return before
}

// quoteRevisions returns the labels other than those of selections, in a form that can be compared.
func quoteRevisions(labels []string) string {
	labels = slices.DeleteFunc(slices.Clone(labels), isSelection)
	if len(labels) == 0 {
		return ""
	}
	return fmt.Sprintf("%q", SortedSet(labels))
}
