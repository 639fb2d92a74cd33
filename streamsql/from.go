package streamsql

import (
	"errors"
	"reflect"
	"slices"
	"time"
	"unsafe"

	"github.com/millrace/millrace/internal/sql/expr"
	"github.com/millrace/millrace/internal/sql/plan"
	"github.com/millrace/millrace/internal/sql/script"
	"github.com/millrace/millrace/internal/sql/syntax"
	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/internal/util/lists"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/windowing"
)

// A TableOption describes the table of [From].
type TableOption func(*tableOptions)

type tableOptions struct {
	eventTime string
	key       []string
}

// EventTime declares the column that holds the event time, which must be a time.Time or a [model.Timestamp]. Windows and
// joins on that column emit final results as the source's watermark advances. Without it, they treat the column like any
// other: their results update, or wait for the end of a bounded input.
func EventTime(column string) TableOption { return func(o *tableOptions) { o.eventTime = column } }

// PrimaryKey declares the columns that identify a row. In a collection without retractions, each element then replaces
// the row of its key, as in [transforms.Table]. FOR SYSTEM_TIME AS OF needs a primary key.
func PrimaryKey(columns ...string) TableOption { return func(o *tableOptions) { o.key = columns } }

// From makes a collection available to a query as a table. A collection with retractions is an updating table, and any
// other is an append-only stream. Its windows are ignored.
func From[T any](name string, c model.PCollection[T], opts ...TableOption) Option {
	return func(s *script.Session) {
		s.AddTable(syntax.Pos{}, tableOf(name, reflect.TypeFor[T](), c, opts, func(name string, columns []expr.Eval, at *field) plan.Input {
			c := c
			if w := c.Collection().Windowing; w.Strategy.Windows != nil && w.TakenBack == nil {
				c = transforms.Window(c, model.WindowingStrategy{Windows: windowing.Global{}}, model.Name(name+"/window"))
			}
			if at != nil {
				offset, isTime := at.offset, at.goType == timeType
				c = transforms.WithTimestamps(c, func(v T) model.Timestamp { // reading through at.read would move v to the heap
					if p := unsafe.Add(unsafe.Pointer(&v), offset); isTime {
						return model.TimestampOf(*(*time.Time)(p))
					} else {
						return *(*model.Timestamp)(p)
					}
				}, model.Name(name+"/event time"))
			}
			return plan.InputOf(c, columns)
		}))
	}
}

// tableOf is the part of From that is not generic. The last argument of open is the event-time field, if it is needed.
func tableOf(name string, t reflect.Type, c model.Input, opts []TableOption, open func(name string, columns []expr.Eval, at *field) plan.Input) *plan.Table {
	var o tableOptions
	for _, opt := range opts {
		opt(&o)
	}
	table := &plan.Table{Name: name}
	fields := columnsOf(t, table)
	var names []string
	var columns []expr.Eval
	for _, f := range fields {
		names = append(names, f.name)
		columns = append(columns, f.eval())
		table.Columns = append(table.Columns, value.Field{Name: f.name, Type: f.typ})
	}
	find := func(column string) int {
		i := slices.IndexFunc(fields, func(f field) bool { return f.matches(column) })
		if i < 0 {
			fail("table %s has no column %s%s", name, column, syntax.Suggest(column, names))
		}
		return i
	}
	for _, column := range o.key {
		table.Key = append(table.Key, find(column))
	}
	at := -1
	if o.eventTime != "" {
		if at = find(o.eventTime); fields[at].goType != timeType && fields[at].goType != timestampType {
			fail("the event time %s has type %v; make it a time.Time or a model.Timestamp", fields[at].path, fields[at].goType)
		}
		table.EventTime = names[at]
	}
	openFields := func(name string, at *field) plan.Input {
		input := open(name, columns, at)
		input.Fields = lists.Map(fields, field.plain)
		return input
	}
	var timed *plan.Input // assigns the timestamps once for all uses
	table.Open = func(p *model.Pipeline, use plan.Use) (plan.Input, error) {
		switch collection := c.Collection(); {
		case collection == nil:
			return plan.Input{}, plan.ErrReported
		case collection.Windowing.Several != nil:
			return plan.Input{}, errors.New("the collection has several panes per result, and each would be a row; set its Panes to model.Retracting, or apply transforms.EachPane")
		case p != c.Pipeline():
			return standIn(p, collection, columns), nil
		case at >= 0 && use.Needed[at] && collection.Windowing.TakenBack == nil:
			if timed == nil {
				timed = new(openFields(use.Name, &fields[at]))
			}
			return *timed, nil
		}
		return openFields(use.Name, nil), nil
	}
	return table
}

// columnsOf returns the fields that the columns of a table read. If the key and the value of a KV have a field of the
// same name, it records that in the table, and adds an implicit column for each.
func columnsOf(t reflect.Type, table *plan.Table) (columns []field) {
	indexOf := func(name string) int {
		return slices.IndexFunc(columns, func(f field) bool { return f.name == name })
	}
	var repeated []field
	for _, f := range fieldsOf(t) {
		if indexOf(f.name) < 0 {
			columns = append(columns, f)
		} else {
			repeated = append(repeated, f)
		}
	}

	addImplicit := func(prefix string, f field) int {
		f.name = prefix + f.name
		for indexOf(f.name) >= 0 {
			f.name = prefix + f.name
		}
		columns = append(columns, f)
		table.Implicit++
		return len(columns) - 1
	}
	for _, f := range repeated {
		a := plan.Ambiguity{Column: indexOf(f.name)}
		a.First = addImplicit("key_", columns[a.Column])
		a.Second = addImplicit("value_", f)
		table.Ambiguous = append(table.Ambiguous, a)
	}
	return columns
}

// standIn returns an input of p that is planned like a collection of another pipeline. It is for [Explain], and fails
// the job if it is read.
func standIn(p *model.Pipeline, like *model.Collection, columns []expr.Eval) plan.Input {
	instants := source.Periodic{Interval: time.Second}
	if !like.Unbounded {
		instants.Start, instants.End = time.Unix(0, 0), time.Unix(1, 0)
	}
	rows := transforms.Map(transforms.PeriodicImpulse(p, instants), func(model.Timestamp) plan.Pair {
		value.Fail("a table of the query belongs to another pipeline; pass that pipeline to streamsql.Query")
		return plan.Pair{}
	})
	if like.Windowing.TakenBack != nil {
		rows = transforms.Table(rows)
	}
	return plan.InputOf(rows, columns)
}
