package cli

import (
	"errors"

	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/status"
)

// A StatusAddressError reports that the status server cannot start. The pipeline was not started.
type StatusAddressError struct{ Err error }

func (e StatusAddressError) Error() string { return e.Err.Error() }
func (e StatusAddressError) Unwrap() error { return e.Err }

// StartWithStatusServer starts a job by calling start. If o.Status is set, it first listens on that address, and then
// serves the job's status there until the job ends.
func (o Options) StartWithStatusServer(start func() (runners.Job, error)) (runners.Job, error) {
	if *o.Status == "" {
		return start()
	}
	server, err := status.Listen(*o.Status, *o.StatusAccess)
	if err != nil {
		return nil, StatusAddressError{err}
	}
	job, err := start()
	if err != nil {
		return nil, errors.Join(err, server.Close())
	}
	server.Serve(job)
	log := o.logger()
	log.Info("the status page is being served", "at", server.URL())
	return WithCleanup(job, func() {
		if err := server.Close(); err != nil {
			log.Warn("closing the status server", "error", err)
		}
	}), nil
}

// WithCleanup returns a job that ends only after job has ended and f has returned.
func WithCleanup(job runners.Job, f func()) runners.Job {
	extended := &jobWithCleanup{job, make(chan struct{})}
	go func() {
		defer close(extended.done)
		<-job.Done()
		f()
	}()
	if querier, ok := job.(runners.Querier); ok {
		return querierWithCleanup{extended, querier}
	}
	return extended
}

type jobWithCleanup struct {
	runners.Job
	done chan struct{}
}

type querierWithCleanup struct {
	*jobWithCleanup
	runners.Querier
}

func (j *jobWithCleanup) Done() <-chan struct{} { return j.done }

func (j *jobWithCleanup) Wait() (runners.Report, error) {
	<-j.done
	return j.Job.Wait()
}
