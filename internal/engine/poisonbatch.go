package engine

import (
	"reflect"
	"slices"

	"github.com/millrace/millrace/model"
)

// FilterPoison removes the records that match the poison filter from a batch, and quarantines them. The upstream task
// normally filters elements before sending them. A runner that redelivers a batch after a failure, without re-executing
// the upstream task, must call FilterPoison first.
func (t *Task) FilterPoison(port int, batch any) {
	if t.cfg.PoisonFilter == nil || port > 0 {
		return
	}
	head := t.ops[slices.IndexFunc(t.ops, func(o *Op) bool { return o.Node == t.cfg.Stage.Head })]
	quarantines := t.cfg.PoisonFilter.Sieve(head)
	if quarantines == nil || IsSideInputLookupOnly(head.Node) { // a sideinput.Operator applies the filter itself
		return
	}
	records := reflect.ValueOf(batch).Elem()
	rows, updates := records.FieldByName("Rows"), records.FieldByName("Updates").Addr().Interface().(*Updates)
	kept := 0
	for i := range rows.Len() {
		row, m := rows.Index(i), model.Meta{}
		if f := row.FieldByName("Meta"); f.IsValid() {
			m = f.Interface().(model.Meta)
		} else if f := row.FieldByName("Window"); f.IsValid() {
			m.Window = f.Interface().(model.Window)
		}
		if element := head.inputElement(row.Addr().Interface(), &m.Timestamp); element.IsValid() && quarantines(&m, element) {
			updates.remove(kept)
			continue
		}
		rows.Index(kept).Set(row)
		kept++
	}
	rows.Slice(kept, rows.Len()).Clear() // otherwise the pooled batch would retain those elements
	rows.SetLen(kept)
}

// remove adjusts the ranges of atomic updates after the record at the given index is removed from the batch.
func (u *Updates) remove(row int) {
	for i := range u.Runs {
		r := &u.Runs[i]
		if int(r.From) > row {
			r.From--
		}
		if int(r.To) > row {
			r.To--
		}
	}
	u.Runs = slices.DeleteFunc(u.Runs, func(r UpdateRange) bool { return r.From == r.To })
}
