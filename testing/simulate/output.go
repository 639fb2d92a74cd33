package simulate

import (
	"context"
	"fmt"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/millrace/millrace/internal/engine/sinkwriter"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/coder"
	"github.com/millrace/millrace/model/sink"
)

// A Result is an element that a sink has committed.
type Result[T any] struct {
	Value     T
	Timestamp model.Timestamp
	Window    model.Window
	Pane      model.Pane
}

// An OutputOption controls how an [Output] is compared with that of the fault-free job.
type OutputOption[T any] func(*outputSink[T])

// Output writes c to a two-phase-commit sink on the simulated disk: PCollection[T] -> nothing. After the simulation,
// the committed elements, net of retractions, are compared with those of a fault-free job by value, timestamp,
// window and count. Elements must have a coder. Sort any unordered parts of an element, such as the values of a
// group.
//
// If panes fire early without retractions, the results depend on timing; use [Latest] or [Reduce]. For a table, use
// [Rows].
//
//go:noinline
func Output[T any](c model.PCollection[T], opts ...OutputOption[T]) {
	s := &outputSink[T]{reduce: netResults[T], files: new(outputFiles)}
	for _, o := range opts {
		o(s)
	}
	var err error
	if s.coder, err = coder.For[Result[T]](); err != nil {
		err = fmt.Errorf("simulate.Output needs to encode its elements: %w", err)
	}
	n := c.Pipeline().Add(model.Definition{
		Kind: "Output", Class: model.Fused, Inputs: []model.Input{c}, Err: err,
		Spec: &outputSpec{sinkwriter.NewWriteSpec[T](s), s},
	})
	if n != nil {
		s.files.name = n.Name
	}
}

// Latest compares only the elements of the last pane of each window and key. Use it for accumulating panes if the
// earlier panes depend on timing.
func Latest[T any](key func(T) string) OutputOption[T] {
	return Reduce(func(results []Result[T]) (lines []string) {
		latest := map[string][]Result[T]{}
		for _, r := range results {
			k := fmt.Sprint(r.Window, " ", key(r.Value))
			switch last := latest[k]; {
			case len(last) == 0 || last[0].Pane.Index < r.Pane.Index:
				latest[k] = []Result[T]{r}
			case last[0].Pane.Index == r.Pane.Index:
				latest[k] = append(last, r)
			}
		}
		for k, last := range latest {
			for _, r := range last {
				lines = append(lines, fmt.Sprint(k, ": ", r.Value))
			}
		}
		return lines
	})
}

// Reduce calls f to convert the results to lines of text, and compares those lines in any order. The results passed to
// f are ordered only within a key. Use Reduce if only part of the output, or an aggregate of it, is independent of
// timing.
func Reduce[T any](f func(results []Result[T]) []string) OutputOption[T] {
	return func(s *outputSink[T]) { s.reduce = f }
}

// Rows compares the final rows of a table, such as the output of transforms.Table. Timestamps are ignored, because a
// row has the timestamp of the last element to arrive, which depends on timing. A retraction must still match the
// retracted row exactly, except with [Upgrade], because a rebuild gives the rows new panes and timestamps.
func Rows[T any](s *outputSink[T]) {
	s.isTable = true
	s.reduce = func(results []Result[T]) []string {
		return applyRetractions(results, func(r Result[T]) (line, details string) {
			return fmt.Sprintf("%v in %v", r.Value, r.Window), fmt.Sprintf(" as pane %d at %v", r.Pane.Index, r.Timestamp)
		})
	}
}

// netResults returns each result as often as it was emitted, minus its retractions.
func netResults[T any](results []Result[T]) []string {
	return applyRetractions(results, func(r Result[T]) (line, details string) {
		return fmt.Sprintf("%v at %v in %v", r.Value, r.Timestamp, r.Window), ""
	})
}

// applyRetractions returns one line per result that was not retracted. A retraction cancels a result only if the text
// function returns the same line and details for both.
//
//go:noinline
func applyRetractions[T any](results []Result[T], text func(Result[T]) (line, details string)) []string {
	count := resultCounts{}
	for _, r := range results {
		line, details := text(r)
		count.add(resultKey{line, details}, r.Pane.Retraction)
	}
	return count.lines()
}

type resultKey struct{ line, details string }

// resultCounts holds the number of times each result was emitted, minus its retractions.
type resultCounts map[resultKey]int

func (count resultCounts) add(s resultKey, retraction bool) {
	if retraction {
		count[s]--
	} else {
		count[s]++
	}
}

//go:noinline
func (count resultCounts) lines() (lines []string) {
	for s, n := range count {
		for range n {
			lines = append(lines, s.line)
		}
		for range -n {
			lines = append(lines, "retracted but never emitted: "+s.line+s.details)
		}
	}
	return lines
}

// An outputSpec is the spec of an Output node. The simulation uses it to find the sink.
type outputSpec struct {
	*sinkwriter.WriteSpec
	sink committedOutput
}

// A committedOutput returns the committed results at the end of a simulation.
type committedOutput interface {
	committedResults(fs vfs.FS, upgrades bool) (name string, lines []string, err error)
}

func (s *outputSpec) output() committedOutput { return s.sink }

// An outputSink writes each prepared batch to a file and commits it by renaming the file.
type outputSink[T any] struct {
	files  *outputFiles
	coder  *coder.Coder[Result[T]]
	reduce func([]Result[T]) []string
	// isTable is set by [Rows].
	isTable bool
}

// Open implements [sink.Sink].
func (s *outputSink[T]) Open(ctx context.Context, shard sink.Shard) (sink.Writer[T], error) {
	to, err := s.files.open(ctx, shard)
	if to == nil {
		return nil, err
	}
	return &outputWriter[T]{s.coder, to}, err
}

// Commit implements [sink.Sink].
func (s *outputSink[T]) Commit(ctx context.Context, list []sink.Committable) error {
	return s.files.commit(ctx, list)
}

// Abort implements [sink.Sink].
func (s *outputSink[T]) Abort(ctx context.Context, list []sink.Committable) error {
	return s.files.abort(ctx, list)
}

// committedResults reads the committed results.
func (s *outputSink[T]) committedResults(fs vfs.FS, upgrades bool) (name string, lines []string, err error) {
	var results []Result[T]
	err = s.files.forEachResult(fs, func(encoded []byte) error {
		var r Result[T]
		_, err := s.coder.Decode(encoded, &r)
		if s.isTable && upgrades {
			r.Pane.Index, r.Timestamp = 0, 0
		}
		results = append(results, r)
		return err
	})
	if err == nil {
		lines = sorted(s.reduce(results))
	}
	return s.files.name, lines, err
}

//go:noinline
func sorted(lines []string) []string {
	slices.Sort(lines)
	return lines
}

// An outputWriter writes one shard of an outputSink.
type outputWriter[T any] struct {
	coder *coder.Coder[Result[T]]
	files *shardFiles
}

// Write implements [sink.Writer].
func (w *outputWriter[T]) Write(_ context.Context, v *T, m *model.Meta) error {
	return w.files.add(w.coder.Append(w.files.encodeBuf[:0], &Result[T]{*v, m.Timestamp, m.Window, m.Pane}))
}

// Prepare implements [sink.Writer].
func (w *outputWriter[T]) Prepare(context.Context) ([]byte, error) { return w.files.prepare() }

// Close implements [sink.Writer].
func (w *outputWriter[T]) Close() error { return nil }
