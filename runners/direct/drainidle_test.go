package direct_test

import (
	"context"
	"log/slog"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/transforms"
)

// splitDiscoverySource is a source that could gain splits, so tasks without a split wait for one.
type splitDiscoverySource struct{ source.Source[int64] }

func (splitDiscoverySource) RefreshEvery() time.Duration { return time.Hour }

func (splitDiscoverySource) NewSplits(context.Context, func(string) bool) ([]source.Split, error) {
	return nil, nil
}

// The drain is requested during startup, while some tasks without a split are still running their first scheduling
// step.
func TestADrainEndsAlthoughTasksHaveNoSplits(t *testing.T) {
	for range thorough.Size(5, 30) {
		var p model.Pipeline
		transforms.ForEach(transforms.Read(&p, splitDiscoverySource{source.Sequence{Unbounded: true, Count: 1, Per: time.Second}}), func(int64) {})
		r := direct.Runner{Parallelism: 64, Checkpoints: direct.Checkpoints{Dir: t.TempDir(), Every: time.Millisecond}, Logger: slog.New(slog.DiscardHandler)}
		job := r.Start(t.Context(), &p)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		_, err := job.StopWithSavepoint(ctx, "", true)
		if cancel(); err != nil {
			t.Fatal(err)
		}
		<-job.Done()
	}
}
