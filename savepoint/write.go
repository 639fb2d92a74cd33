package savepoint

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/state/checkpoint"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/coder"
	"github.com/millrace/millrace/model/sink"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/transforms"
)

// A Target describes the savepoint that [Write] or [UpdateAccumulators] creates.
type Target struct {
	// Dir is the new state directory, which must not contain state yet. Start the job with it as -restore or
	// -state-dir.
	Dir string
	// From supplies the state of all other transforms, the watermarks, the source positions and the sinks' prepared
	// output. If it is nil, the job starts from the beginning of its input.
	From *Savepoint
	// Transform is the name of the transform whose state is replaced or added.
	Transform string
	// Now is the processing time at which Write builds the state, from which timers and expiries count. The default is the
	// current time.
	Now time.Time
}

func (t Target) now() time.Time {
	if t.Now.IsZero() {
		return time.Now()
	}
	return t.Now
}

// Write creates a savepoint in which one transform has the state that results from the elements of c.
//
// The build function receives the elements of c, with their timestamps and in the global window. It must apply a keyed
// transform whose name is Target.Transform. That transform must have the same kind, windowing strategy and state types
// as in the job that will restore the savepoint. It may be the job's own aggregation, or a DoKeyed that only sets the
// job's state cells. If Target.From already contains the transform, DoKeyed, ParDoKeyed and CoParDoKeyed are
// interchangeable.
//
// The transform starts with empty state and processes all elements. Its watermark then advances to the value saved for
// it in Target.From. Windows and timers before that watermark fire, and their output is discarded. State that expires
// before that watermark is dropped. An element without a timestamp gets the watermark as its timestamp.
// Processing-time timers do not fire; those that are due fire when the job starts.
//
// A key of an aggregation whose accumulators are unchanged keeps its trigger state, pane counts and retractions. Write
// fails if accumulators from [ReadAccumulators] cannot return to their own sliding windows or sessions, or if a change
// would invalidate the retractions that a downstream transform expects. [UpdateAccumulators] supports both cases.
//
// If the transform is a table, the direct runner rebuilds the table's consumers when it restores the savepoint.
//
// The pipeline must be bounded and run without a state directory. The savepoint is created when the pipeline succeeds.
// Temporary files, including a copy of Target.From, are kept in the parent directory of Target.Dir.
func Write[T any](c model.PCollection[T], to Target, build func(model.PCollection[T]), opts ...model.Option) {
	s := &stateSink[T]{target: to, pipeline: c.Pipeline(), build: build, roundTrip: readsStateOf(c.Pipeline(), to.Transform)}
	s.elementCoder, s.err = coder.For[T]()
	transforms.Write(c, sink.Sink[T](s), opts...)
}

// A stateSink writes its input to a temporary file. On commit, it runs the user's transform over that file as a
// separate job, so that the engine produces the state. It then moves that state into a copy of the original savepoint.
type stateSink[T any] struct {
	target       Target
	pipeline     *model.Pipeline
	build        func(model.PCollection[T])
	elementCoder *coder.Coder[T]
	roundTrip    bool // the pipeline reads the saved state of the target transform
	err          error
}

func (s *stateSink[T]) Shards() int    { return 1 }
func (s *stateSink[T]) String() string { return "savepoint " + s.target.Dir }

func (s *stateSink[T]) Validate() error {
	switch {
	case s.err != nil:
		return fmt.Errorf("the elements cannot be encoded: %w", s.err)
	case s.target.Dir == "" || s.target.Transform == "":
		return errors.New("the savepoint.Target needs a Dir and a Transform")
	case s.build == nil:
		return errors.New("the build function is nil")
	}
	_, err := s.target.watermark()
	return err
}

// watermark returns the transform's watermark in the original savepoint, or an error if its state cannot be replaced.
func (t Target) watermark() (model.Timestamp, error) {
	if t.From == nil {
		return model.MinTimestamp, nil
	}
	stage, known := t.From.c.Stage(t.Transform)
	switch m := t.From.c.Manifest; {
	case m.Finished || m.Draining:
		return 0, fmt.Errorf("the input of %s has ended or was drained, so no job can resume from it; use an earlier checkpoint", t.From.Path())
	case !known:
		return model.MinTimestamp, nil
	case len(stage.Midway) > 0:
		return 0, fmt.Errorf("%s was taken while windows or timers of %q were firing; resume the job and take a named savepoint", t.From.Path(), t.Transform)
	case slices.ContainsFunc(stage.Tasks, func(w model.Timestamp) bool { return w != stage.Watermark }):
		return 0, fmt.Errorf("in %s, the tasks of %q are at different watermarks; resume the job with -parallelism 1 and take a savepoint", t.From.Path(), t.Transform)
	}
	return stage.Watermark, nil
}

func (s *stateSink[T]) Open(_ context.Context, shard sink.Shard) (sink.Writer[T], error) {
	if shard.Owner != "" { // with checkpoints enabled, each checkpoint would commit only part of the input
		return nil, errors.New("savepoint.Write cannot run with checkpoints; run this pipeline on the direct runner without -state-dir")
	}
	for _, n := range s.pipeline.Nodes() {
		if slices.ContainsFunc(n.Outputs, func(c *model.Collection) bool { return c.Unbounded }) {
			return nil, fmt.Errorf("savepoint.Write needs a bounded pipeline, but %s is unbounded", n.Name)
		}
	}
	dir, err := s.target.createWorkDir()
	if err != nil {
		return nil, err
	}
	return newSpoolWriter(dir, s.elementCoder)
}

// createWorkDir checks that t.Dir can be created, and creates a temporary directory beside it.
func (t Target) createWorkDir() (string, error) {
	if err := checkpoint.CheckCopyDestination(vfs.Default, t.Dir); err != nil {
		return "", err
	}
	dir, err := filepath.Abs(t.Dir)
	if err == nil {
		err = os.MkdirAll(filepath.Dir(dir), 0o755)
	}
	if err == nil {
		dir, err = os.MkdirTemp(filepath.Dir(dir), filepath.Base(dir)+".tmp")
	}
	return dir, err
}

func (s *stateSink[T]) Abort(_ context.Context, prepared []sink.Committable) (err error) {
	for _, p := range prepared {
		err = errors.Join(err, os.RemoveAll(string(p.Data)))
	}
	return err
}

func (s *stateSink[T]) Commit(ctx context.Context, prepared []sink.Committable) (err error) {
	if len(prepared) == 0 {
		return nil
	}
	defer func() { err = errors.Join(err, s.Abort(ctx, prepared)) }()
	work := string(prepared[0].Data)
	watermark, err := s.target.watermark()
	if err != nil {
		return err
	}
	src := &spoolSource[T]{dir: work, elementCoder: s.elementCoder, watermark: watermark, allElementsRead: make(chan struct{})}
	var p model.Pipeline
	s.build(transforms.Read(&p, source.Source[T](src), model.Name("savepoint input")))
	if err := p.Err(); err != nil {
		return fmt.Errorf("building the state of %q: %w", s.target.Transform, err)
	}
	i := slices.IndexFunc(p.Nodes(), func(n *model.Node) bool { return n.Name == s.target.Transform })
	if i < 0 {
		return fmt.Errorf("the build function added no transform named %q; name it with model.Name", s.target.Transform)
	}
	frozen := engine.WithFrozenClock(ctx, engine.FrozenClock{Now: model.TimestampOf(s.target.now()), KeepsTimers: true})
	built, err := runJobUntilInputRead(frozen, &p, filepath.Join(work, "built"), src.allElementsRead)
	if err != nil {
		return fmt.Errorf("building the state of %q: %w", s.target.Transform, err)
	}
	r := replacement{Target: s.target, node: p.Nodes()[i], roundTrip: s.roundTrip}
	return r.assembleSavepoint(ctx, built, filepath.Join(work, "assembled"))
}

var discardLogger = slog.New(slog.DiscardHandler)

// savepointName is the name of every savepoint that Write creates.
const savepointName = "written"

// runJobUntilInputRead runs p until the channel argument is closed, which signals that all input has been read. It then
// stops the job with a savepoint and returns the savepoint's path.
func runJobUntilInputRead(ctx context.Context, p *model.Pipeline, dir string, read <-chan struct{}) (path string, err error) {
	job := direct.Runner{Logger: discardLogger, Checkpoints: direct.Checkpoints{Dir: dir, Retain: 1}}.Start(ctx, p)
	select {
	case <-read:
		if path, err = job.StopWithSavepoint(ctx, savepointName, false); err != nil {
			job.Stop()
		}
	case <-job.Done():
	}
	if _, ended := job.Wait(); path == "" {
		return "", errors.Join(err, cmp.Or(ended, errors.New("the job ended without a savepoint")))
	}
	return path, err
}
