package direct_test

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/sink"
	"github.com/millrace/millrace/runners/direct"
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

func TestAnAggregateEmitsOncePerCheckpointUnlessEachVersionIsObserved(t *testing.T) {
	type row = model.KV[int64, int64]
	const rows = 100
	const everyVersion = 2*rows - 1
	for name, c := range map[string]struct {
		consume func(model.PCollection[int64])
		want    int64
	}{
		"only net changes":  {func(model.PCollection[int64]) {}, 1},
		"another aggregate": {func(c model.PCollection[int64]) { transforms.CombineGlobally(c, transforms.Sum[int64]) }, 1},
		"a plain sink":      {func(c model.PCollection[int64]) { transforms.Write(c, new(totalSink)) }, everyVersion},
		"a function of panes": {func(c model.PCollection[int64]) {
			transforms.MapElement(c, func(e model.Element[int64]) int64 { return e.Pane.Index })
		}, everyVersion},
		"the latest row": {func(c model.PCollection[int64]) {
			transforms.LatestRow(transforms.KeyBy(c, func(int64) int64 { return 0 }))
		}, everyVersion},
		"a changelog": {func(c model.PCollection[int64]) {
			transforms.ForEach(transforms.Changes(c), func(transforms.Change[int64]) {})
		}, everyVersion},
	} {
		t.Run(name, func(t *testing.T) {
			var p model.Pipeline
			table := transforms.Table(transforms.Map((&numbers{n: rows}).read(&p), func(n int) row { return model.KVOf(int64(n), int64(1)) }))
			var emitted atomic.Int64
			sums := transforms.Map(transforms.CombineGlobally(transforms.Values(table), transforms.Sum[int64]), func(sum int64) int64 {
				emitted.Add(1)
				return sum
			})
			out := new(totalSink)
			transforms.Write(sums, out, transforms.NetChanges())
			c.consume(sums)

			r := direct.Runner{Parallelism: 1, Logger: quietLogger, Checkpoints: direct.Checkpoints{Dir: "state", Every: time.Hour}.On(vfs.NewMem())}
			if _, err := r.Run(t.Context(), &p); err != nil {
				t.Fatal(err)
			}
			if out.total.Load() != rows || emitted.Load() != c.want {
				t.Errorf("the sum is %d after %d results and retractions, want %d after %d", out.total.Load(), emitted.Load(), rows, c.want)
			}
		})
	}
}
