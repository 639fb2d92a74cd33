package streamsql_test

import (
	"context"
	"log/slog"
	"sync/atomic"
	"testing"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/sink"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/streamsql"
	"github.com/millrace/millrace/transforms"
)

// A totalSink adds up its rows, minus their retractions.
type totalSink struct{ total atomic.Int64 }

func (*totalSink) Changelog() (sink.Changelog, string)                            { return sink.Retractions, "" }
func (s *totalSink) Open(context.Context, sink.Shard) (sink.Writer[int64], error) { return s, nil }
func (*totalSink) Prepare(context.Context) ([]byte, error)                        { return nil, nil }
func (*totalSink) Commit(context.Context, []sink.Committable) error               { return nil }
func (*totalSink) Abort(context.Context, []sink.Committable) error                { return nil }
func (*totalSink) Close() error                                                   { return nil }

func (s *totalSink) Write(_ context.Context, n *int64, m *model.Meta) error {
	if m.Pane.Retraction {
		s.total.Add(-*n)
	} else {
		s.total.Add(*n)
	}
	return nil
}

func TestWindowFunctionsOfATableEmitOncePerCheckpoint(t *testing.T) {
	const rows = 1000
	orders := make([]Order, rows)
	for i := range orders {
		orders[i] = Order{ID: i, Cents: 1}
	}
	for _, sql := range []string{
		"SELECT sum(cents) OVER (ORDER BY id) FROM orders",
		"SELECT rank() OVER (ORDER BY id DESC) * min(cents) OVER (PARTITION BY id % 3) FROM orders",
		"SELECT n * m FROM (SELECT count(*) OVER (ORDER BY id) AS n, cents FROM orders), generate_series(1, cents) m",
	} {
		var p model.Pipeline
		table := streamsql.From("orders", transforms.CreateList(&p, orders), streamsql.PrimaryKey("id"))
		var emitted atomic.Int64
		out := new(totalSink)
		transforms.Write(transforms.Map(streamsql.Query[int64](&p, "q", sql, table), func(n int64) int64 {
			emitted.Add(1)
			return n
		}), out, transforms.NetChanges())

		runner := direct.Runner{Parallelism: 1, Logger: slog.New(slog.DiscardHandler), Checkpoints: direct.Checkpoints{Dir: t.TempDir(), Every: time.Hour}}
		if _, err := runner.Run(t.Context(), &p); err != nil {
			t.Fatal(err)
		}
		if out.total.Load() != rows*(rows+1)/2 || emitted.Load() != rows {
			t.Errorf("%s: the sum is %d after %d results and retractions", sql, out.total.Load(), emitted.Load())
		}
	}
}
