package direct_test

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/sink"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/runners/restart"
	"github.com/millrace/millrace/transforms"
)

// Output that disappears before it is committed is lost. No restart, later checkpoint or later process treats it as
// committed, until the operator allows that.
func TestOutputMissingBeforeCommitIsLost(t *testing.T) {
	for name, c := range map[string]struct {
		commit, tolerate int
		todo             string
	}{
		"at an intermediate checkpoint":      {2, 0, "remove /state/checkpoints/000000000002 and start from checkpoint 1,"},
		"with checkpoint failures tolerated": {2, 5, "remove /state/checkpoints/000000000002 and start from checkpoint 1,"},
		"at the final checkpoint":            {4, 0, "remove /state/checkpoints/000000000004 and start from checkpoint 3,"},
		"at the first checkpoint":            {1, 0, "The state directory has none"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				fs, out, commits := vfs.NewMem(), &book{}, 0
				out.onCommit = func() error {
					if commits++; commits >= c.commit {
						return &sink.MissingOutputError{Things: []string{"part 7"}}
					}
					return nil
				}
				r := checkpointingRunner(fs)
				r.Restart, r.Checkpoints.Tolerate = restart.Default(), c.tolerate
				for start := range 3 {
					_, err := r.Run(t.Context(), copyPipeline(&counter{n: 35, pause: 100 * time.Millisecond}, nil, out))
					if !errors.As(err, new(*sink.MissingOutputError)) || !strings.Contains(err.Error(), c.todo) {
						t.Fatalf("start %d returned %v", start, err)
					}
					if commits != c.commit+start {
						t.Fatalf("start %d had the sink commit %d times", start, commits-c.commit)
					}
				}
				log := newCapturingLogger()
				r.Logger, r.Checkpoints.AllowDropped = log.Logger, true
				out.onCommit = func() error {
					if commits++; commits == c.commit+3 {
						return &sink.MissingOutputError{Things: []string{"part 7"}}
					}
					return nil
				}
				if _, err := r.Run(t.Context(), copyPipeline(&counter{n: 35, pause: 100 * time.Millisecond}, nil, out)); err != nil {
					t.Fatal(err)
				}
				if log.count("committed and then consumed") != 1 {
					t.Errorf("unexpected log:\n%s", log.lines.String())
				}
			})
		})
	}
}

// If one sink has lost output, consumers may still remove the committed output of another.
func TestOnlyLostOutputIsMissing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fs, log := vfs.NewMem(), newCapturingLogger()
		kept, lost := &book{}, &book{}
		gone := &sink.MissingOutputError{Things: []string{"part 7"}}
		lost.onCommit = func() error { return gone }
		run := func() error {
			var p model.Pipeline
			in := transforms.Read(&p, source.Source[int](&counter{n: 15, pause: 100 * time.Millisecond}))
			transforms.Write(in, kept, model.Name("Kept"))
			transforms.Write(in, lost, model.Name("Lost"))
			r := checkpointingRunner(fs)
			r.Logger = log.Logger
			_, err := r.Run(t.Context(), &p)
			return err
		}
		if err := run(); !errors.Is(err, gone) {
			t.Fatal(err)
		}
		// Consumers have removed the committed output of one sink. The missing output of the other sink reappears.
		kept.onCommit, lost.onCommit = func() error { kept.onCommit = nil; return gone }, nil
		if err := run(); err != nil {
			t.Fatal(err)
		}
		if log.count("committed and then consumed") != 1 || log.count("sink=Kept") != 1 {
			t.Errorf("unexpected log:\n%s", log.lines.String())
		}
		lost.want(t, 15)
	})
}

// A temporarilyMissingError error reports that output is temporarily missing.
type temporarilyMissingError struct{ error }

func (m temporarilyMissingError) Unwrap() error { return m.error }
func (temporarilyMissingError) Misplaced()      {}

// Output that a sink may find later is neither committed nor lost.
func TestOutputThatMayBeFoundLater(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fs, out := vfs.NewMem(), &book{}
		run := func() error {
			_, err := checkpointingRunner(fs).Run(t.Context(), copyPipeline(&counter{n: 15, pause: 100 * time.Millisecond}, nil, out))
			return err
		}
		out.onCommit = func() error {
			return temporarilyMissingError{&sink.MissingOutputError{Things: []string{"part 7"}, Lost: true}}
		}
		for range 2 {
			if err := run(); !errors.As(err, new(temporarilyMissingError)) || strings.Contains(err.Error(), "removed before it was committed") {
				t.Fatalf("the job returned %v", err)
			}
		}
		out.onCommit = nil
		if err := run(); err != nil {
			t.Fatal(err)
		}
		out.want(t, 15)
	})
}
