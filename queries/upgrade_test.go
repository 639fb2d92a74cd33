package queries_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/queries"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/transforms"
)

// A prefixSource reads the numbers below its available field, then waits or, if final is set, ends. It is also its own
// reader.
type prefixSource struct {
	available, next int
	final           bool
}

func (*prefixSource) Bounded() bool { return true }
func (*prefixSource) Splits(context.Context, int) ([]source.Split, error) {
	return []source.Split{new(prefixSource).Position()}, nil
}
func (r *prefixSource) Position() source.Split {
	return source.Split{ID: "all", Position: []byte{byte(r.next)}}
}
func (*prefixSource) Watermark() model.Timestamp { return 0 }
func (*prefixSource) Progress() source.Progress  { return source.Progress{} }
func (*prefixSource) Close() error               { return nil }

func (r *prefixSource) Open(_ context.Context, s source.Split) (source.Reader[int], error) {
	return &prefixSource{r.available, int(s.Position[0]), r.final}, nil
}

func (r *prefixSource) Read(_ context.Context, _ int, emit func(*int, model.Timestamp)) (source.Status, error) {
	if r.next == r.available {
		return source.Status{Done: r.final, ResumeAfter: time.Millisecond}, nil
	}
	i := r.next
	r.next++
	emit(&i, model.Timestamp(i/3)) // three rows share each timestamp
	return source.Status{}, nil
}

func TestRowsPublishedBeforeAnUpgradeAreRebuilt(t *testing.T) {
	const none = 0
	moves := []model.KV[string, int]{
		{Key: "ann", Value: 1}, {Key: "bob", Value: 2}, {Key: "eve", Value: 2}, {Key: "joe", Value: 3}, // before the upgrade
		{Key: "ann", Value: none}, {Key: "eve", Value: none}, {Key: "joe", Value: 3}, {Key: "joe", Value: 4},
	}
	dir := t.TempDir()
	run := func(version string, input *prefixSource) (queries.Table[int, string], runners.Job, error) {
		var p model.Pipeline
		stop := make(chan struct{})
		seats := transforms.Table(transforms.Map(transforms.Read(&p, source.Source[int](input)), func(i int) model.KV[string, int] {
			if i == 3 {
				close(stop)
			}
			return moves[i]
		}))
		taken := transforms.Filter(seats, func(kv model.KV[string, int]) bool { return kv.Value != none })
		table := queries.Publish(transforms.Map(taken, func(kv model.KV[string, int]) model.KV[int, string] {
			return model.KVOf(kv.Value, fmt.Sprint(kv.Key, version))
		}), "seats")
		job := direct.Runner{Parallelism: 1, Logger: silent, Stop: stop, Checkpoints: direct.Checkpoints{Dir: dir, Every: time.Hour}}.Start(t.Context(), &p)
		_, err := job.Wait()
		return table, job, err
	}
	if _, _, err := run("@1", &prefixSource{available: 4}); !errors.Is(err, runners.ErrStopped) {
		t.Fatal(err)
	}
	table, job, err := run("@2", &prefixSource{available: len(moves), final: true})
	if err != nil {
		t.Fatal(err)
	}
	want(t, "the rows", formatPage(table.First(t.Context(), job, 0)), "2=bob@2 4=joe@2")
}
