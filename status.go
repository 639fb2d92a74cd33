package millrace

import (
	"context"
	"errors"
	"log/slog"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/status"
)

// This file serves a job at Options.Status.

// An addressError says that the status cannot be served. The pipeline was not started.
type addressError struct{ error }

func (e addressError) Unwrap() error { return e.error }

// startServed starts p, and serves it until it has ended.
func (o Options) startServed(ctx context.Context, p *model.Pipeline) (runners.Job, error) {
	if o.Work {
		return nil, addressError{errors.New("-status: a process that works for others has no status of its own; ask the one that submits the job")}
	}
	server, err := status.Listen(o.Status, o.StatusAccess)
	if err != nil {
		return nil, addressError{err}
	}
	job, err := o.start(ctx, p)
	if err != nil {
		return nil, errors.Join(err, server.Close())
	}
	log := o.Logger
	if log == nil {
		log = slog.Default()
	}
	server.Serve(job)
	log.Info("the status is served", "at", server.URL())
	served := &servedJob{job, make(chan struct{})}
	go func() {
		defer close(served.done)
		<-job.Done()
		if err := server.Close(); err != nil {
			log.Warn("closing the status server", "error", err)
		}
	}()
	if querier, ok := job.(runners.Querier); ok {
		return servedQuerier{served, querier}, nil
	}
	return served, nil
}

// A servedJob has ended only when its address is free for the next one.
type servedJob struct {
	runners.Job
	done chan struct{}
}

type servedQuerier struct {
	*servedJob
	runners.Querier
}

func (j *servedJob) Done() <-chan struct{} { return j.done }

func (j *servedJob) Wait() (runners.Report, error) {
	<-j.done
	return j.Job.Wait()
}
