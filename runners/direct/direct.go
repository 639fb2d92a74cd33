package direct

import (
	"context"
	"errors"
	"log/slog"
	"runtime"
	"sync"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/restart"
	"github.com/millrace/millrace/transforms"
)

// A Runner runs pipelines in this process. The zero Runner is ready to use.
type Runner struct {
	// Parallelism is the number of tasks per stage, and of worker goroutines; 0 means GOMAXPROCS. Results do not
	// depend on it.
	Parallelism int
	// SourceBatch is the maximum number of elements that a task reads each time it is scheduled; 0 means 4096. A task
	// reads fewer if user code is slow. A bounded source emits its watermark after this many elements or 200 ms, so a
	// smaller value gives more frequent watermarks at a higher cost.
	SourceBatch int
	// Closing Stop stops the job gracefully. Sources stop reading, the job processes the elements already read, and
	// Run returns [runners.ErrStopped]. Open windows do not fire. Sinks commit, unless a bounded input was only
	// partly read: that output is discarded, because it could be mistaken for the complete result.
	Stop <-chan struct{}
	// StopTimeout, if not 0, limits the duration of a stop. When it expires, the job ends with [ErrStopTimeout] as
	// if killed, and the next start repeats the work since the last checkpoint. User code that ignores its context's
	// cancellation is abandoned, and keeps the state directory locked until it returns.
	//
	// With a state directory, a stop waits for asynchronous calls in progress for half of StopTimeout, or for 5 s if
	// StopTimeout is 0. The next start repeats the calls that take longer.
	StopTimeout time.Duration
	// SkipBacklog makes a drain by [runners.Job.StopWithSavepoint] end the input at once. By default, a drain first
	// reads the input that exists when it is requested. If the last line of a followed file is unterminated, the drain
	// waits up to the source's Follow.Settle for the rest of the line, and then ends without an incomplete line.
	SkipBacklog bool
	// Progress, if set, is called every ProgressEvery (0 means a second), and once at the end.
	Progress      func(runners.Report)
	ProgressEvery time.Duration
	// Logger receives the job's log, such as warnings about stalled watermarks and dropped elements. Nil means
	// slog.Default.
	Logger *slog.Logger
	// Checkpoints configures fault tolerance. With checkpoints, Stop takes a final one, from which the next start
	// resumes.
	Checkpoints Checkpoints
	// Restart is the restart strategy, and requires checkpoints. Nil means [restart.None]: the first failure ends
	// the job.
	Restart restart.Strategy
	// QuarantineAfter is the number of times that user code may fail on one element before the job skips the element; 0
	// means never. It requires checkpoints, and a Restart that allows QuarantineAfter-1 restarts. Each quarantined
	// element is written once, as a line of JSON, to a file in QuarantineDir. An empty QuarantineDir means the
	// subdirectory "set-aside" of the state directory. See docs/operations/bad-rows.md.
	//
	// A record has these fields:
	//
	//   - transform, line, when: where and when the failure occurred.
	//   - error, panic, failures: the last error, whether it was a panic, and the number of failures.
	//   - element, text: the element as JSON, and as text if JSON cannot represent it.
	//   - key, timestamp, window: the element's metadata.
	//   - source, split, position, next: the element's origin, omitted downstream of a shuffle or Async.
	//   - id, effect: for a row that a destination rejects, a unique ID and the effect on the destination.
	//
	// Failures are counted in memory, so an element that crashes the process is never quarantined. A row that a
	// destination rejects is quarantined at its first failure. Quarantine does not apply to:
	//
	//   - errors wrapped in transforms.NoDeadLetter, and context cancellation;
	//   - failures in checkpoints, timers, pane firings or Flush, and in sources outside the event time function;
	//   - sink errors that are not permanent, except for rejected rows;
	//   - failures in joins, in MatchPattern, and in aggregations or sinks with retracting input;
	//   - failures on the retraction of an element that was processed successfully;
	//   - failures on an element that user code mutates, or that differs between attempts.
	QuarantineAfter int
	QuarantineDir   string
	// Debug enables sampling and the tracing of a key.
	Debug Debug

	stopsBeforeReading bool                                          // set by Upgrade
	readClock          func() (wall time.Time, passed time.Duration) // for tests; nil means the machine's clock
}

// Run runs p with the zero Runner.
func Run(ctx context.Context, p *model.Pipeline) error {
	_, err := Runner{}.Run(ctx, p)
	return err
}

// Run runs p until its sources end, ctx is done, or the job fails. It reports construction errors before it starts
// anything. The report is valid even if there is an error.
func (r Runner) Run(ctx context.Context, p *model.Pipeline) (runners.Report, error) {
	if r.StopTimeout > 0 { // the job must not hang the caller's goroutine
		return r.Start(ctx, p).Wait()
	}
	j := newJob(r)
	j.run(ctx, p)
	return j.Wait()
}

// Start is like Run, but returns immediately. The job also implements [runners.Querier].
func (r Runner) Start(ctx context.Context, p *model.Pipeline) runners.Job {
	j := newJob(r)
	ctx, j.cancel = context.WithCancelCause(ctx)
	j.mergeStopSignals()
	go j.run(ctx, p)
	return j
}

// withDefaults validates r and applies its defaults.
func (r Runner) withDefaults() (Runner, error) {
	if r.Parallelism < 0 {
		return r, errors.New("direct: Parallelism is negative; it must be at least 1, or 0 for the number of cores")
	}
	if r.StopTimeout < 0 {
		return r, errors.New("direct: StopTimeout is negative; use 0 for no timeout")
	}
	r.Parallelism = positiveOrDefault(r.Parallelism, runtime.GOMAXPROCS(0))
	r.SourceBatch = positiveOrDefault(r.SourceBatch, 4096)
	r.ProgressEvery = positiveOrDefault(r.ProgressEvery, time.Second)
	r.Logger = r.logger()
	if r.Restart == nil {
		r.Restart = restart.None{}
	}
	if err := r.checkRestartStrategy(); err != nil {
		return r, err
	}
	return r, r.checkQuarantine()
}

func (r Runner) logger() *slog.Logger {
	if r.Logger == nil {
		return slog.Default()
	}
	return r.Logger
}

// Collect runs the pipeline of c and returns the elements of c, in no
// particular order. All of them are held in memory.
func Collect[T any](ctx context.Context, c model.PCollection[T]) ([]T, error) {
	var mu sync.Mutex
	var out []T
	transforms.ForEachElement(c, func(_ context.Context, e model.Element[T]) error {
		mu.Lock()
		defer mu.Unlock()
		out = append(out, e.Value)
		return nil
	})
	if err := Run(ctx, c.Pipeline()); err != nil {
		return nil, err
	}
	return out, nil
}
