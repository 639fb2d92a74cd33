package direct

import (
	"context"
	"errors"
	"log/slog"
	"runtime"
	"sync"
	"time"

	"github.com/millrace/millrace/internal/drive"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/transforms"
)

// A Runner runs pipelines in this process. The zero Runner is ready to use.
type Runner struct {
	// Parallelism is how many tasks each stage has, and how many workers step them; 0 means
	// the number of cores that Go may use. Results do not depend on it.
	Parallelism int
	// SourceBatch is how many elements a task reads in one step at most; 0 means 4096. Where
	// user code is slow, a step reads fewer. A bounded source sends its watermark after this
	// many elements, or 200 ms: a smaller number makes it finer, and costs more.
	SourceBatch int
	// Stop ends the run gracefully when it is closed. Sources stop reading, the run processes
	// what they have read, and Run returns ErrStopped. Open windows do not fire. Sinks commit,
	// unless a bounded input was cut short: its partial result could pass for the whole, and
	// is discarded.
	Stop <-chan struct{}
	// Progress, if set, is called every ProgressEvery (0 means a second), and once at the end.
	Progress      func(runners.Report)
	ProgressEvery time.Duration
	// Logger receives messages about the run. They say, for example, that windows do not fire
	// because the watermark does not move, and what was dropped. Nil means slog.Default.
	Logger *slog.Logger
	// Checkpoints configures how the run survives the end of its process. With them, Stop
	// takes a last checkpoint, and the next run goes on from there.
	Checkpoints Checkpoints
	// Restart says what happens after a failure; it needs checkpoints. Nil means NoRestart:
	// the first failure ends the run.
	Restart Restart

	job   *job                                          // made by Start, or nil
	clock *drive.Clock                                  // set by Run
	read  func() (wall time.Time, passed time.Duration) // for tests; nil means the machine's clock
}

// ErrStopped is [runners.ErrStopped].
var ErrStopped = runners.ErrStopped

// Run runs p with the zero Runner.
func Run(ctx context.Context, p *model.Pipeline) error {
	_, err := Runner{}.Run(ctx, p)
	return err
}

// Run runs p until its sources end, ctx is done, or something fails. It reports
// construction mistakes before it starts anything. The report is valid after an error, too.
func (r Runner) Run(ctx context.Context, p *model.Pipeline) (runners.Report, error) {
	if r.Parallelism < 0 {
		return runners.Report{State: runners.Failed}, errors.New("direct: Parallelism is negative; it must be at least 1, or 0 for the number of cores")
	}
	if r.Parallelism == 0 {
		r.Parallelism = runtime.GOMAXPROCS(0)
	}
	if r.SourceBatch <= 0 {
		r.SourceBatch = 4096
	}
	if r.ProgressEvery <= 0 {
		r.ProgressEvery = time.Second
	}
	if r.Logger == nil {
		r.Logger = slog.Default()
	}
	if r.Restart == nil {
		r.Restart = NoRestart{}
	}
	if err := r.checkRestart(); err != nil {
		return runners.Report{State: runners.Failed}, err
	}
	pl, err := plan.New(p)
	if err != nil {
		return runners.Report{State: runners.Failed}, err
	}
	if r.Checkpoints.ships, err = r.openShipping(ctx); err != nil {
		return runners.Report{State: runners.Failed}, err
	}
	if r.Checkpoints.Restore != "" {
		err = r.restore(ctx, pl)
	}
	if err != nil {
		return runners.Report{State: runners.Failed}, errors.Join(err, r.Checkpoints.ships.close())
	}
	report, err := r.runAttempts(ctx, pl)
	if closing := r.Checkpoints.ships.close(); closing != nil {
		r.Logger.Warn("closing the object store", "failure", closing)
	}
	return report, err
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
	transforms.ForEachElement(c, func(_ context.Context, e transforms.Element[T]) error {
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
