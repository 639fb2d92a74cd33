// Package savepoint reads the keyed state in a checkpoint or savepoint as a PCollection, and writes a new savepoint
// from a PCollection. Use it to analyze, bootstrap or repair state, like Flink's State Processor API.
//
// [ReadKeyed] reads the state cells and timers of a DoFn, and [ReadAccumulators] the accumulators of an aggregation.
// [Write] replaces the state of one transform. They run in an ordinary bounded pipeline on the direct runner.
// [UpdateAccumulators] repairs an aggregation without a pipeline. See docs/operations/inspecting-state.md.
//
// Invariant: the original checkpoint is never modified.
package savepoint

import (
	"errors"
	"fmt"

	"github.com/millrace/millrace/internal/state/inspect"
)

// A Savepoint is an open checkpoint or savepoint. It remains readable if a running job deletes the checkpoint. It is
// safe for concurrent use.
type Savepoint struct{ c *inspect.Checkpoint }

// Open opens the checkpoint or savepoint at path. If path is a state directory, Open uses the newest checkpoint, and
// fails if that checkpoint is corrupt. Close the Savepoint after the pipelines that use it have ended.
func Open(path string) (*Savepoint, error) {
	c, err := inspect.Open(path)
	if err != nil {
		return nil, err
	}
	if len(c.Skipped) > 0 {
		return nil, errors.Join(fmt.Errorf("the newest checkpoint, %s, is corrupt: %w; to use an older one, open %s", c.Skipped[0].Path, c.Skipped[0].Err, c.Path), c.Close())
	}
	return &Savepoint{c}, nil
}

// Path returns the checkpoint's directory.
func (s *Savepoint) Path() string { return s.c.Path }

// Close releases the checkpoint's files.
func (s *Savepoint) Close() error { return s.c.Close() }
