package localdb

import (
	"log/slog"

	"github.com/millrace/millrace/internal/runner/blocks"
	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/internal/state/checkpoint"
)

// A Budget is a worker's memory for state, in bytes. Tasks get 3/8 of it, and the database 1/8. The remainder is for
// changes on their way to the state logs.
type Budget int64

// DatabaseBytes returns the value for [Options.MemoryBytes].
func (b Budget) DatabaseBytes() int64 { return int64(b) / 8 }

// BatchSize returns the value for [blocks.Job.BatchSize]. Each pair of sending and receiving key groups buffers one batch.
func (b Budget) BatchSize(job *blocks.Job) int {
	perPair := int64(b) / int64(job.Groups*job.Groups)
	return int(min(max(perPair>>12, 32), int64(job.BatchSize)))
}

// NewPool returns the share of the tasks.
func (b Budget) NewPool(logger *slog.Logger) *blocks.MemoryPool {
	return &blocks.MemoryPool{
		Bytes:       int64(b) / 8 * 3,
		Allocate:    checkpoint.Allocate,
		OnThrashing: func(transform string) { logger.Warn(backend.ThrashingWarning, "transform", transform) },
	}
}
