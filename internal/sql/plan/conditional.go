package plan

import (
	"time"
	"unsafe"

	stages "github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/transforms"
)

// This file applies the deletions of [Input.Expected], which depend on the stored row.
//
// Only the merge function of a table sees that row, and it cannot delete. Such a deletion is therefore an upsert: the row
// that keyedRows builds for a deletion, followed by the expected row. If it applies, the table stores the first part, a
// vacant row, which its readers skip. A vacant row is a stored format.

// conditionalRows describes the rows of a table with conditional deletions.
type conditionalRows struct {
	// flag is the position of the column that marks deletions.
	flag int
}

// withExpectedRows returns an input whose selection appends the expected row to each conditional deletion.
func withExpectedRows(in Input) Input {
	in.wrapsSelections = true
	filterMap := in.filterMap
	in.filterMap = func(fn func(unsafe.Pointer, *Pair) bool, opts ...model.Option) model.PCollection[Pair] {
		return filterMap(func(p unsafe.Pointer, out *Pair) bool {
			keep := fn(p, out)
			if keep {
				out.Value += in.Expected(p)
			}
			return keep
		}, opts...)
	}
	return in
}

func (c conditionalRows) isDeletion(row value.Row) bool { return row.Word(c.flag).IsTrue() }

// split returns the two parts of a deletion. The second is "" unless the deletion is conditional.
func (c conditionalRows) split(deletion value.Row) (vacant, expected value.Row) {
	size := value.SlotBytes(c.flag + 1)
	return deletion[:size], deletion[size:]
}

// upsert converts a result of keyedRows.
func (c conditionalRows) upsert(kv Pair) model.KV[value.Row, *value.Row] {
	if c.isDeletion(kv.Value) {
		if _, expected := c.split(kv.Value); expected == "" {
			return model.KV[value.Row, *value.Row]{Key: kv.Key}
		}
	}
	return model.KVOf(kv.Key, new(kv.Value))
}

// merge replaces a conditional deletion by the row that remains.
func (c conditionalRows) merge(stored, update *value.Row) {
	if !c.isDeletion(*update) {
		return
	}
	vacant, expected := c.split(*update)
	*update = vacant
	if stored == nil {
		return
	}
	for i := range expected.Len() {
		want := expected.Get(i)
		got := stored.Get(i)
		if !want.IsInvalid() && got != want {
			*update = *stored
			return
		}
	}
}

// versions returns the upserts without the conditional deletions, which a temporal join cannot decide.
func (c conditionalRows) versions(changes Upserts, name model.Option) Upserts {
	return transforms.FilterMap(changes, func(in, out *model.KV[value.Row, *value.Row]) bool {
		*out = *in
		return in.Value == nil || !c.isDeletion(*in.Value)
	}, name)
}

// table is [transforms.UpsertTable] for conditional deletions. Either transform restores the state of the other.
func (c conditionalRows) table(changes, versions Upserts, lateness time.Duration, name model.Option) model.PCollection[Pair] {
	rows := checked(transforms.MergeTable(changes, lateness, c.merge, name))

	// An upgrade can fill a new temporal join from the rows.
	var scratch model.Pipeline
	convert := transforms.Map(transforms.CreateList(&scratch, []Pair{{}}), c.upsert)
	stages.Annotate(rows.Collection().Producer, stages.StoredVersions{Stream: versions.Collection(), Convert: convert.Collection().Producer})
	return rows
}

// withoutVacantRows returns the input of a table's rows whose selections skip the vacant ones. A further transform would
// make the queries of stored jobs look edited.
func (c conditionalRows) withoutVacantRows(in Input) Input {
	in.wrapsSelections = true
	filterMap := in.filterMap
	in.filterMap = func(fn func(unsafe.Pointer, *Pair) bool, opts ...model.Option) model.PCollection[Pair] {
		return filterMap(func(p unsafe.Pointer, out *Pair) bool { return !c.isDeletion((*Pair)(p).Value) && fn(p, out) }, opts...)
	}
	return in
}
