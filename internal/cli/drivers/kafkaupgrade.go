package drivers

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/runners/kafka"
	"github.com/millrace/millrace/runners/restart"
)

// This file runs a program's half of the command millrace upgrade.

// PrepareUpgrade runs the half of the old program.
func (b Backend) PrepareUpgrade(ctx context.Context, p *model.Pipeline, dir string) error {
	if err := b.checkUpgrade(p); err != nil {
		return err
	}

	// The old program only records its rows. Its log must not suggest that the results are upgraded.
	offline := b.offlineRunner()
	offline.Logger = slog.New(warningsOnly{offline.Logger.Handler()})
	return b.options.kafkaRunner().PrepareUpgrade(ctx, p, dir, offlineRun(offline, p))
}

// CompleteUpgrade runs the half of the new program.
func (b Backend) CompleteUpgrade(ctx context.Context, p *model.Pipeline, dir string) error {
	if err := b.checkUpgrade(p); err != nil {
		return err
	}
	offline := b.offlineRunner()
	worker := b.options.kafkaRunner()
	offline.Checkpoints.AllowPartial = worker.AllowPartial

	// A table that is read again still has the rows that the workers have quarantined.
	offline.QuarantineAfter = worker.QuarantineAfter
	if worker.QuarantineAfter > 1 {
		offline.Restart = restart.FixedDelay{Attempts: worker.QuarantineAfter - 1, Delay: time.Second}
	}
	return worker.CompleteUpgrade(ctx, p, dir, offlineRun(offline, p))
}

func (b Backend) checkUpgrade(p *model.Pipeline) error {
	if _, ok := b.drivers[b.name()].(*kafkaDriver); !ok {
		return errors.New("millrace upgrade is for the Kafka runner, because the direct runner rebuilds when it starts; give each program the flags of its workers, including -runner=kafka")
	}
	_, err := b.open(p)
	return err
}

// offlineRunner returns the direct runner that works on the saved state of an application.
func (b Backend) offlineRunner() direct.Runner {
	worker := b.options.kafkaRunner()
	return direct.Runner{
		Parallelism: 1, // key groups can be restored only from tasks that have the same watermark
		Logger:      worker.Logger,
		Checkpoints: direct.Checkpoints{Memory: worker.StateMemory, AllowDropped: worker.AllowDropped, AllowChangedIO: worker.AllowChangedIO},
	}
}

func offlineRun(r direct.Runner, p *model.Pipeline) kafka.OfflineRun {
	return func(ctx context.Context, stateDir string) error {
		r.Checkpoints.Dir = stateDir
		return r.Upgrade(ctx, p)
	}
}

// warningsOnly is a handler that omits the records below [slog.LevelWarn].
type warningsOnly struct{ slog.Handler }

func (h warningsOnly) Enabled(ctx context.Context, level slog.Level) bool {
	return level >= slog.LevelWarn && h.Handler.Enabled(ctx, level)
}
