package distributed

import (
	"context"
	"errors"
	"strings"
	"sync"
	"time"
)

// lostWorkerMessage is all that Flink reports about a worker that has died.
const lostWorkerMessage = "client cancelled"

// explainLostWorker adds a remedy to the first line of a failure that the end of a worker has caused.
func explainLostWorker(text string) string {
	return strings.Replace(text, lostWorkerMessage, lostWorkerMessage+" (a worker has ended or lost its connection; "+
		"if it ran out of memory, set or lower -state-memory, or give it more)", 1)
}

// bundleFailures holds the errors of the most recent failed bundles in this process. One failure makes the portable runner
// abort other bundles, which then fail too, so only the runner can identify the root cause.
type bundleFailures struct {
	mu   sync.Mutex
	list []error
}

const maxKeptFailures = 64

func (f *bundleFailures) add(err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if len(f.list) == maxKeptFailures {
		f.list = append(f.list[:0], f.list[1:]...)
	}
	f.list = append(f.list, err)
}

// recordFailure records the error of a bundle. If ctx is done, the error only results from stopping the worker.
func (w *worker) recordFailure(ctx context.Context, err error) {
	w.failures.add(err)
	if w.onFailure != nil && ctx.Err() == nil {
		w.onFailure(err)
	}
}

// onWorkerFailure handles a failed bundle of the job's own workers.
func (j *job) onWorkerFailure(err error) {
	if errors.Is(err, errNotRestored) || errors.Is(err, errRefused) { // a restart would not help
		j.cancel(err)
	} else if j.runner.Flink == "" && hasUnboundedSource(j.plan) { // otherwise Flink or the job service reports the root cause
		j.health.addFailure(time.Now(), err.Error())
	}
}

// prismStalledMessage is Prism's error for a job that cannot progress. After a failed bundle, it may replace the bundle's error.
const prismStalledMessage = "nothing in progress and no refreshes"

// findReportedFailure returns the bundle error that has caused the runner's error message, or nil if there
// is none.
func (f *bundleFailures) findReportedFailure(problem string) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if len(f.list) > 0 && strings.Contains(problem, prismStalledMessage) { // Prism retries no bundle, so the first failure is the cause
		return f.list[0]
	}
	for i := len(f.list) - 1; i >= 0; i-- {
		first, _, _ := strings.Cut(f.list[i].Error(), "\n")
		if strings.Contains(problem, first) {
			return f.list[i]
		}
	}
	return nil
}
