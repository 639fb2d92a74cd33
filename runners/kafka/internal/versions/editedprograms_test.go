package versions_test

import (
	"context"
	"time"
	"unsafe"

	"github.com/millrace/millrace/internal/sinkcontract/mirror"
	"github.com/millrace/millrace/internal/sql/expr"
	sqlplan "github.com/millrace/millrace/internal/sql/plan"
	"github.com/millrace/millrace/internal/sql/script"
	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/internal/util/lists"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/sink"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/streamsql"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/windowing"
)

// This file has the parts from which the programs are built. No element passes through them.

type (
	row     = model.KV[int64, int64]
	rows    = model.PCollection[row]
	program func(*model.Pipeline)
)

// A topic is an unbounded source.
type topic struct {
	source.Source[row]
	name string
}

func (topic) Bounded() bool      { return false }
func (t topic) Describe() string { return "topic " + t.name }

// A capture is a source that starts by reading a whole table.
type capture struct{ topic }

func (capture) NeedsSnapshot(saved []source.Split) bool { return saved == nil }

// A database is a sink that takes upserts. It is a mirror if it has a key.
type database struct {
	sink.Sink[row]
	table, key string
}

func (d database) Describe() string                               { return "table " + d.table }
func (database) Changelog() (sink.Changelog, string)              { return sink.Upserts, "" }
func (database) AppendKey(dst []byte, _ *row) []byte              { return dst }
func (database) Commit(context.Context, []sink.Committable) error { return nil }

func (database) Open(context.Context, sink.Shard) (sink.Writer[row], error) { return idleWriter{}, nil }

func (d database) MirrorDestination() *mirror.Destination {
	if d.key == "" {
		return nil
	}
	return &mirror.Destination{Location: d.Describe(), Key: []string{d.key}}
}

type idleWriter struct{ sink.Writer[row] }

func (idleWriter) Prepare(context.Context) ([]byte, error) { return nil, nil }
func (idleWriter) Close() error                            { return nil }

// A step adds transforms to a collection.
type step func(rows) rows

// stream returns a program that applies steps to a stream, one after another.
func stream(steps ...step) program {
	return func(p *model.Pipeline) {
		chain(steps...)(transforms.Read(p, topic{name: "events"}, model.Name("events")))
	}
}

// table is like stream, for a table of that stream.
func table(steps ...step) program {
	store := func(c rows) rows { return transforms.Table(c, model.Name("orders")) }
	return stream(store, chain(steps...))
}

func chain(steps ...step) step {
	return func(c rows) rows {
		for _, s := range steps {
			c = s(c)
		}
		return c
	}
}

// branch applies steps to a collection, and continues with that collection.
func branch(steps ...step) step {
	return func(c rows) rows {
		chain(steps...)(c)
		return c
	}
}

func double(r row) row { return model.KVOf(r.Key, 2*r.Value) }
func triple(r row) row { return model.KVOf(r.Key, 3*r.Value) }

func apply(fn func(row) row, opts ...model.Option) step {
	return func(c rows) rows { return transforms.Map(c, fn, opts...) }
}

func sumAs(opts ...model.Option) step {
	return func(c rows) rows { return transforms.CombinePerKey(c, transforms.Sum, opts...) }
}

var sum = sumAs(model.Name("total"))

func count(c rows) rows {
	return transforms.CombinePerKey(c, transforms.Counting[int64], model.Name("total"))
}

func forEach(name string) step {
	return func(c rows) rows {
		transforms.ForEachElement(c, func(context.Context, model.Element[row]) error { return nil }, model.Name(name), model.WithRetractions())
		return c
	}
}

// looksUp stores a stream in a table, and applies a stateful function that has that table as each of its side inputs.
func looksUp(sides int) step {
	return func(c rows) rows {
		prices := transforms.Table(c, model.Name("prices"))
		opts := []model.Option{model.Name("lookup")}
		for range sides {
			opts = append(opts, transforms.WithSide(transforms.AsMap(prices)))
		}
		return transforms.DoKeyed(c, nil, func(context.Context, *transforms.Keyed[int64, int64], transforms.Output[row]) error { return nil }, opts...)
	}
}

func windows(size, lateness time.Duration, panes model.PaneMode) step {
	return func(c rows) rows {
		return transforms.Window(c, model.WindowingStrategy{Windows: windowing.Fixed{Size: size}, Lateness: lateness, Panes: panes})
	}
}

var (
	hourly     = windows(time.Hour, time.Minute, model.Accumulating)
	retracting = windows(time.Hour, time.Minute, model.Retracting)
)

func write(table, key string) step {
	return func(c rows) rows {
		transforms.Write(c, database{table: table, key: key}, model.Name("out"))
		return c
	}
}

// declarations declares the streams a and b, the tables t and u, and the sinks out and other.
const declarations = `
CREATE TABLE a (id bigint, shop text, cents bigint, at timestamptz, WATERMARK FOR at AS at) WITH (connector = 'topic');
CREATE TABLE b (id bigint, shop text, cents bigint, at timestamptz, WATERMARK FOR at AS at) WITH (connector = 'topic');
CREATE TABLE t (id bigint PRIMARY KEY, shop text, cents bigint, at timestamptz, WATERMARK FOR at AS at) WITH (connector = 'topic');
CREATE TABLE u (id bigint PRIMARY KEY, shop text) WITH (connector = 'topic');
CREATE TABLE out (n bigint) WITH (connector = 'topic');
CREATE TABLE other (n bigint) WITH (connector = 'topic');
`

// sqlScript returns a program that runs statements after the declarations.
func sqlScript(statements string, opts ...streamsql.Option) program {
	return func(p *model.Pipeline) {
		streamsql.Script(p, declarations+statements, append(opts, connectors, streamsql.AllowUnboundedState())...)
	}
}

func insert(query string, opts ...streamsql.Option) program {
	return sqlScript("INSERT INTO out "+query, opts...)
}

func connectors(s *script.Session) {
	null := func(value.Field) expr.Eval { return func(unsafe.Pointer) value.Value { return value.Null } }
	add := func(name string, open func(topic) source.Source[row]) {
		s.Connectors[name] = &script.Connector{
			Name: name,
			Read: func(p *model.Pipeline, t *script.Table, name string, _ []bool) (sqlplan.Input, error) {
				c := transforms.Read(p, open(topic{name: t.Name}), t.SourceName(name))
				return sqlplan.InputOf(c, lists.Map(t.Columns, null)), nil
			},
			Write: func(t *script.Table, out script.Output) error {
				c := transforms.Map(out.Rows, toRow, model.Name(out.Name+"/encode"))
				transforms.Write(c, database{table: t.Name}, model.Name(out.Name))
				return nil
			},
		}
	}
	add("topic", func(t topic) source.Source[row] { return t })
	add("capture", func(t topic) source.Source[row] { return capture{t} })
}

func toRow(sqlplan.Pair) row { return row{} }
