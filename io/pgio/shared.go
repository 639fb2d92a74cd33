package pgio

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"

	"github.com/millrace/millrace/io/internal/rowvar"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/transforms"
)

// A Slot is a replication slot that several tables of one database share. Create it with [ShareSlot].
type Slot struct {
	source  *sharedSource
	changes model.PCollection[tableChange]
}

// A tableChange is a change of the table with the given index in sharedSource.tables.
type tableChange struct {
	table  int
	change Change[any] // without Before, which tables do not need
}

// A table's state can be dropped while the slot keeps its position. To detect that, the first reader of a slot stores a
// marker among the rows of each table, in a shard of its own, and each later reader checks the marker.
const markState, checkState Op = "mark", "check"

// ShareSlot reads the tables that [SharedTable] adds, through one replication slot and from one snapshot. Options.Slot
// is required, and Options.Table must be empty.
//
// No checkpoint divides a source transaction or the initial snapshot. On the direct runner, a sink that commits each
// checkpoint atomically therefore always holds the result for some commit of the database. In exchange, an interrupted
// snapshot starts again. See docs/connectors/postgresql.md for the conditions.
//
// A reread covers only the affected table, unless its cause concerns the slot or the publication, or arises within a
// large transaction or a snapshot.
//
// A transaction counts as large from 8,192 changes or 2 MiB. A lost connection within it restarts the job.
//
// State: the LSN, and the catalog version of each table.
func ShareSlot(p *model.Pipeline, o Options, opts ...model.Option) *Slot {
	src := &sharedSource{capture: newSlotCapture(o)}
	src.storesRows = true
	if o.URL == "" || o.Slot == "" || o.Table != "" {
		src.configErr = errors.New("pgio: ShareSlot requires Options.URL and Options.Slot, and no Options.Table; name each table in a call of SharedTable")
	}
	return &Slot{src, transforms.Read(p, src, opts...)}
}

// SharedTable is like [Table] for a table of a shared slot: -> PCollection[KV[K, T]]. The table is named as in SQL. The
// key function must return the row's primary key. A table that an upgrade adds is read at the next start.
//
// An upgrade can add, remove or reorder tables that each have a [model.Name]. The other tables keep their state, but
// emit no change until an added table has been read. The warning that the table "starts without its earlier input" does
// not apply to its rows. A sink that depends on a new table or field keeps its rows until the job has read it, and then
// receives the differences in one commit. Rename a table with [model.FormerName].
//
// State: two copies of each row, and its key during a reread.
func SharedTable[K comparable, T any](s *Slot, table string, key func(T) K, opts ...model.Option) (out model.PCollection[model.KV[K, T]]) {
	p, index, c := s.changes.Pipeline(), len(s.source.tables), &capture{Options: s.source.Options, storesRows: true, slotUse: s.source.slotUse}
	c.Table = table
	c.PartialUpdates = true
	c.sharesSlot = true
	c.newRow = newSharedRow[T]
	var err error
	switch c.fields, err = fieldsOf(reflect.TypeFor[T]()); {
	case table == "" || key == nil:
		err = errors.New("pgio: the table's name and the key function are required")
	case slices.ContainsFunc(s.source.tables, func(other *capture) bool { return other.Table == table }):
		err = fmt.Errorf("pgio: slot %s already has the table %s; call SharedTable once, and use its result several times", c.Slot, table)
	}
	if err != nil {
		return model.Add1[model.KV[K, T]](p, model.Definition{Kind: "pgio.SharedTable", Err: err, Options: opts})
	}
	s.source.tables = append(s.source.tables, c)
	s.describeForScripts(reflect.TypeFor[T]())
	hash := goKeyHasher(key)
	p.InScope(p.ScopeName("pgio.SharedTable", opts), func() {
		changes := transforms.Do(s.changes, func(_ context.Context, e model.Element[tableChange], out transforms.Output[Change[T]]) error {
			if e.Value.table != index {
				return nil
			}
			untyped := &e.Value.change
			typed := Change[T]{Op: untyped.Op, Missing: untyped.Missing, LSN: untyped.LSN}
			if !typed.Op.appliesToAllRows() && typed.Op != markState && typed.Op != checkState {
				typed.Row = untyped.Row.(T)
				typed.KeyHash = hash(typed.Row)
			}
			out.Emit(typed)
			return nil
		}, model.Name("Select "+table)) // lets an upgrade detect that two unnamed tables would restore each other's rows
		out = transforms.UpsertTable(upserts(changes, table, key), 0)
	})
	return out
}

// newSharedRow returns a variable whose Take returns a T instead of a *T, because the row becomes part of an element.
func newSharedRow[T any]() rowvar.Variable {
	row := new(T)
	take := func() any {
		taken := *row
		*row = *new(T)
		return taken
	}
	return rowvar.Variable{Pointer: row, Take: take}
}
