package status

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/runners"
)

// A clock is all that the package knows of time. Tests bring their own.
type clock struct {
	now func() time.Time
	// ticks says when to ask for a report.
	ticks func() <-chan time.Time
	// How long a viewer may take for an event, and a job for a query.
	viewerPatience, queryPatience time.Duration
}

var systemClock = clock{
	now:            time.Now,
	ticks:          func() <-chan time.Time { return time.Tick(time.Second) },
	viewerPatience: 10 * time.Second,
	queryPatience:  5 * time.Second,
}

// A moment is a report with all that viewers get of it. It never changes.
type moment struct {
	at     time.Time
	report runners.Report
	// event encodes once for all viewers, and not at all if there is none.
	event func() []byte
	// outdated is closed when there is a newer moment.
	outdated chan struct{}
}

// A watcher asks a job for its reports. Only its goroutine makes moments, and touches the history.
type watcher struct {
	clock   clock
	program program
	history history
	job     atomic.Pointer[runners.Job]
	latest  atomic.Pointer[moment]

	started chan struct{}
	// close cancels closing. Then the goroutine takes a last look, and closed is done.
	closing, closed       context.Context
	beginClose, markClose context.CancelFunc
}

func newWatcher(c clock) *watcher {
	w := &watcher{clock: c, program: thisProgram(), started: make(chan struct{})}
	w.closing, w.beginClose = context.WithCancel(context.Background())
	w.closed, w.markClose = context.WithCancel(context.Background())
	w.look()
	go w.run()
	return w
}

func (w *watcher) start(job runners.Job) {
	if job == nil || !w.job.CompareAndSwap(nil, &job) {
		panic("status: a server shows one job, which is not nil; call Listen again for another")
	}
	close(w.started)
}

// report asks the job now.
func (w *watcher) report() runners.Report {
	if job := w.job.Load(); job != nil {
		return (*job).Report()
	}
	return runners.Report{State: runners.Starting}
}

func (w *watcher) run() {
	defer w.markClose()
	ticks, started := w.clock.ticks(), w.started
	var done <-chan struct{}
	for {
		select {
		case <-ticks:
		case <-started:
			started, done = nil, (*w.job.Load()).Done()
		case <-done:
			done = nil
		case <-w.closing.Done():
			if w.jobEnded() {
				w.look() // so that the page says how the run has ended
			}
			return
		}
		w.look()
	}
}

func (w *watcher) jobEnded() bool {
	job := w.job.Load()
	if job == nil {
		return false
	}
	select {
	case <-(*job).Done():
		return true
	default:
		return false
	}
}

func (w *watcher) look() {
	report := w.report()
	now := w.clock.now()
	if w.job.Load() != nil {
		w.history.add(now, report)
	}
	past := w.history.summary(now)
	m := &moment{at: now, report: report, outdated: make(chan struct{})}
	m.event = sync.OnceValue(func() []byte { return newView(w.program, report, past).event() })
	if before := w.latest.Swap(m); before != nil {
		close(before.outdated)
	}
}

// close does not wait long for a job that hangs in Report. The goroutine then ends when Report returns.
func (w *watcher) close() {
	w.beginClose()
	select {
	case <-w.closed.Done():
	case <-time.After(2 * time.Second):
		w.markClose()
	}
}
