package distributed

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/fnv"
	"net"
	"sync"
	"time"

	"google.golang.org/grpc"

	"github.com/millrace/millrace/internal/rehearsal/protocol"
	"github.com/millrace/millrace/internal/runner/blocks"
	"github.com/millrace/millrace/internal/runner/digests"
	"github.com/millrace/millrace/internal/runner/fnapi"
	"github.com/millrace/millrace/internal/runner/program"
	"github.com/millrace/millrace/internal/util/datawarning"
	"github.com/millrace/millrace/internal/util/outage"
	"github.com/millrace/millrace/model"
)

// workerPool is the worker pool in this process.
type workerPool struct {
	*worker
	address string // address of the pool's service
	server  *grpc.Server
	pool    *fnapi.Pool
}

// startWorkers starts a worker pool, which runs until ctx is done.
func (r *Runner) startWorkers(ctx context.Context, plan *blocks.Job, onFailure func(error)) (*workerPool, error) {
	options, err := r.Security.ServerOptions()
	if err != nil {
		return nil, err
	}
	listener, err := net.Listen("tcp", cmp.Or(r.Listen, "localhost:0"))
	if err != nil {
		return nil, fmt.Errorf("distributed: listening for the portable runner: %w", err)
	}
	w := r.newWorker(ctx, plan)
	w.onFailure = onFailure
	if w.spill != nil { // report an unusable directory before a job depends on it
		if _, err := openScratch(w.spill); err != nil {
			return nil, errors.Join(err, listener.Close())
		}
	}
	ws := &workerPool{
		worker: w, address: listener.Addr().String(), server: grpc.NewServer(options...),
		pool: fnapi.NewPool(w.ctx, fnapi.Options{Handler: w, Security: r.Security, Log: r.Logger.Handler()}),
	}
	ws.pool.Register(ws.server)
	go ws.server.Serve(listener) //nolint:errcheck // it ends with Stop
	return ws, nil
}

// advertisedAddress returns the address to advertise for a listener at address. A wildcard host, as in 0.0.0.0:7070, is
// replaced with the local address that routes to the job service.
func advertisedAddress(address, engine string) string {
	host, port, err := net.SplitHostPort(address)
	if err != nil || !net.ParseIP(host).IsUnspecified() {
		return address
	}
	conn, err := net.Dial("udp", engine) // this sends nothing
	if err != nil {
		return address
	}
	defer conn.Close()
	from, _, err := net.SplitHostPort(conn.LocalAddr().String())
	if err != nil {
		return address
	}
	return net.JoinHostPort(from, port)
}

// newWorker returns a worker that executes plan until ctx is done.
func (r *Runner) newWorker(ctx context.Context, plan *blocks.Job) *worker {
	w := &worker{job: plan, unbounded: hasUnboundedSource(plan), watermarkResolution: r.watermarkResolution, maxPendingBytes: maxPendingBytes, now: func() model.Timestamp { return model.TimestampOf(time.Now()) }}
	w.outages = new(outage.Registry)
	w.dataWarnings = datawarning.Of(plan.Plan.Pipeline)
	w.ctx = datawarning.WithRegistry(outage.WithRegistry(ctx, w.outages), w.dataWarnings)
	w.spill = r.newSpillStore()
	w.localLogger = r.Logger
	w.sinkBufferBytes = sinkBufferBytes
	w.program = sync.OnceValue(func() string { return digests.ProgramOf(plan.Plan.Pipeline, program.Identity(ctx)) })
	w.unverified = newUnverifiedResults(plan, r.Logger)
	if len(scriptedStages(plan)) > 0 { // test scripts control processing time and lateness
		w.watermarkResolution, w.scriptedTime, w.now = time.Millisecond, true, func() model.Timestamp { return model.MinTimestamp }
	}
	return w
}

// close waits for the workers to exit. Their context must be done.
func (w *workerPool) close() {
	w.server.Stop()
	w.pool.Wait()
	w.spill.close()
}

// Work serves as a worker for jobs that other processes submit with [Runner.Workers] set. It listens at r.Listen
// until ctx is done. The pipeline p and KeyGroups must match those of the submitted job, including the locations of
// its sources and sinks. Otherwise the job's bundles fail. Values that only Go functions use are not compared, and a
// relative path refers to the worker's directory.
//
// If r.Launch is set, Work runs as the launched worker and returns when the portable runner stops it.
func (r Runner) Work(ctx context.Context, p *model.Pipeline) error {
	if err := protocol.CheckJob(ctx); err != nil {
		return err
	}
	if err := r.applyLaunchSettings(); err != nil {
		return err
	}
	r, plan, err := r.buildPlan(p)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	if r.Launch != nil {
		return r.Launch.runWorker(ctx, r, plan)
	}
	if mode, _ := r.launchMode(); mode != "" {
		return fmt.Errorf("distributed: with -workers %q, the portable runner starts the workers itself; do not use -work", r.Workers)
	}
	health := jobHealth{logger: r.Logger}
	w, err := r.startWorkers(ctx, plan, func(err error) { health.addFailure(time.Now(), err.Error()) })
	if err != nil {
		return err
	}
	r.Logger.Info("waiting for a portable runner", "address", w.address)
	<-ctx.Done()
	w.close()
	return nil
}

// planFingerprint hashes the structure of a plan: its key groups, transform names and element types. File names and
// similar settings are in [jobSettings].
func planFingerprint(job *blocks.Job) string {
	h := fnv.New64a()
	fmt.Fprint(h, job.Groups)
	for _, s := range job.Plan.Stages {
		fmt.Fprintf(h, "\n%s %v:", s.Head.Name, s.Head.Class)
		for _, n := range s.Body {
			fmt.Fprintf(h, " %s", n.Name)
		}
		for _, t := range s.Tails {
			fmt.Fprintf(h, " > %d.%d %v", t.To.ID, t.Port, t.Node.Inputs[t.Port].Type)
		}
	}
	return fmt.Sprintf("%016x", h.Sum64())
}
