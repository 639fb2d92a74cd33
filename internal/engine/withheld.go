package engine

import (
	"cmp"
	"slices"

	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/util/usercode"
	"github.com/millrace/millrace/model"
)

// An updating collection passes through states that its input never had. An order may arrive before its items, so a
// query divides by a count of 0, and retracts that row a moment later. A transform with [plan.WithholdsFailures]
// therefore does not fail on such a row. It emits nothing for the row or for its retraction, and counts both.
//
// Invariant: those counts are not part of the task's state. A runner either makes a checkpoint durable only if they cancel
// out, or saves them itself.

// A RowFailure is the error of a withheld row.
type RowFailure struct {
	Node *model.Node
	Err  *model.UserError
	// Element identifies the row for quarantine, in case it is not retracted.
	Element *FailedElement
	// Count is the number of withheld rows, minus the number of their retractions.
	Count int64
}

// RowFailures counts withheld rows. The zero value is empty.
type RowFailures struct {
	counts []rowCount
	index  map[failedRow]int // the position in counts
}

type rowCount struct {
	row failedRow
	RowFailure
}

// A failedRow identifies a row by the text of its error. Rows that share the text share a count, which does no harm.
type failedRow struct {
	node int
	text string // "" for the rows beyond maxFailedRows
}

// maxFailedRows bounds the memory if all rows of a large table fail.
const maxFailedRows = 1000

func (f RowFailure) row() failedRow { return failedRow{f.Node.ID, f.RowText()} }

// RowText is equal for two failures of a transform if they are the same error of the same row.
func (f RowFailure) RowText() string {
	return f.Err.Err.Error() + "\n" + f.Err.Key + "\n" + f.Err.Element
}

// Add adds the count of a failure to that of its row.
func (r *RowFailures) Add(f RowFailure) {
	row := r.rowFor(f)
	i, isListed := r.index[row]
	if !isListed {
		if r.index == nil {
			r.index = map[failedRow]int{}
		}
		r.index[row] = len(r.counts)
		r.counts = append(r.counts, rowCount{row, f})
		return
	}

	r.counts[i].Count += f.Count
	if r.counts[i].Count != 0 {
		return
	}
	last := len(r.counts) - 1
	r.counts[i] = r.counts[last]
	r.index[r.counts[i].row] = i
	r.counts = slices.Delete(r.counts, last, last+1)
	delete(r.index, row)
}

// rowFor returns the row under which a failure is counted.
func (r *RowFailures) rowFor(f RowFailure) failedRow {
	row := f.row()
	if _, isListed := r.index[row]; isListed {
		return row
	}

	// The row of a retraction may have been counted among the others.
	others := failedRow{node: row.node}
	_, hasOthers := r.index[others]
	if f.Count < 0 && hasOthers || len(r.counts) >= maxFailedRows {
		return others
	}
	return row
}

// Remaining returns the failures of the transforms whose counts do not cancel out, in a repeatable order.
func (r *RowFailures) Remaining() (remaining []RowFailure) {
	totals := map[int]int64{}
	for _, c := range r.counts {
		totals[c.row.node] += c.Count
	}

	// The error that stands for the other rows may be that of a retracted row, so it comes last.
	sorted := slices.SortedFunc(slices.Values(r.counts), func(a, b rowCount) int {
		return cmp.Or(cmp.Compare(a.row.node, b.row.node), cmp.Compare(b.row.text, a.row.text))
	})
	for _, c := range sorted {
		if c.Count*totals[c.row.node] > 0 {
			remaining = append(remaining, c.RowFailure)
		}
	}
	return remaining
}

// all returns every count, because those of another task may cancel them.
func (r *RowFailures) all() (failures []RowFailure) {
	for _, c := range r.counts {
		failures = append(failures, c.RowFailure)
	}
	return failures
}

// WithholdsFailures reports whether the operator must defer [Op.WithholdFailure] around each call of its function.
func (o *Op) WithholdsFailures() bool {
	cfg := &o.task.cfg
	switch {
	case cfg.OnRowFailure == nil || !plan.HasWithholdsFailures(o.Node):
		return false
	case cfg.MayWithhold != nil:
		return cfg.MayWithhold(o.Node)
	}
	return true
}

// WithholdFailure recovers from an error of the current element, and counts it. A panic of any other kind continues.
func (o *Op) WithholdFailure() {
	recovered := recover()
	if recovered == nil {
		return
	}
	failure, ok := recovered.(usercode.Failure)
	if !ok {
		panic(recovered)
	}

	t := o.task
	m, v := t.cursor.element()
	failedBefore := t.quarantine.failed
	f := RowFailure{Node: o.Node, Err: o.userError(m, v, failure.Err), Count: 1}
	f.Element = t.quarantine.failed
	t.quarantine.failed = failedBefore // the task has not failed
	if m.Pane.Retraction {
		f.Count = -1
	}
	o.Counts.Failing += f.Count
	t.rowFailures.Add(f)
	t.cfg.OnRowFailure(f)
}
