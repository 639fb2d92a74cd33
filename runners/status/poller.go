package status

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/runners"
)

// A clock is the package's only source of time. Tests replace it.
type clock struct {
	now func() time.Time
	// ticks paces the polling of reports.
	ticks func() <-chan time.Time
	// Timeouts for writing an event to a client, and for a query.
	writeTimeout, queryTimeout time.Duration
}

var systemClock = clock{
	now:          time.Now,
	ticks:        func() <-chan time.Time { return time.Tick(time.Second) },
	writeTimeout: 10 * time.Second,
	queryTimeout: 5 * time.Second,
}

// A reportSnapshot is an immutable report together with its encoding for clients.
type reportSnapshot struct {
	at     time.Time
	report runners.Report
	// serverSentEvent returns the snapshot encoded as a server-sent event. It encodes on first use, and all clients share the
	// result.
	serverSentEvent func() []byte
	// superseded is closed when there is a newer snapshot.
	superseded chan struct{}
}

// A reportPoller polls a job's reports. Only its goroutine creates snapshots and accesses the history.
type reportPoller struct {
	clock   clock
	process processInfo
	history sampleHistory
	job     atomic.Pointer[runners.Job]
	latest  atomic.Pointer[reportSnapshot]

	started chan struct{}
	// closing is done once close has been called. closed is done once the polling goroutine has made its final poll.
	closing, closed        context.Context
	beginClose, markClosed context.CancelFunc
}

func newReportPoller(c clock) *reportPoller {
	w := &reportPoller{clock: c, process: currentProcessInfo(), started: make(chan struct{})}
	w.closing, w.beginClose = context.WithCancel(context.Background())
	w.closed, w.markClosed = context.WithCancel(context.Background())
	w.poll()
	go w.run()
	return w
}

func (w *reportPoller) start(job runners.Job) {
	if job == nil || !w.job.CompareAndSwap(nil, &job) {
		panic("status: a server needs exactly one non-nil job; call Listen again for another job")
	}
	close(w.started)
}

// report returns the job's current report.
func (w *reportPoller) report() runners.Report {
	if job := w.job.Load(); job != nil {
		return (*job).Report()
	}
	return runners.Report{State: runners.Starting}
}

func (w *reportPoller) run() {
	defer w.markClosed()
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
			if w.hasJobEnded() {
				w.poll() // so that the page shows the final state
			}
			return
		}
		w.poll()
	}
}

func (w *reportPoller) hasJobEnded() bool {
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

func (w *reportPoller) poll() {
	report := w.report()
	now := w.clock.now()
	if w.job.Load() != nil {
		w.history.add(now, report)
	}
	summary := w.history.summary(now)
	m := &reportSnapshot{at: now, report: report, superseded: make(chan struct{})}
	m.serverSentEvent = sync.OnceValue(func() []byte { return newPageView(w.process, report, summary).encodeEvent() })
	if before := w.latest.Swap(m); before != nil {
		close(before.superseded)
	}
}

// close stops the poller. If the job hangs in Report, close times out, and the goroutine exits when Report returns.
func (w *reportPoller) close() {
	w.beginClose()
	select {
	case <-w.closed.Done():
	case <-time.After(2 * time.Second):
		w.markClosed()
	}
}
