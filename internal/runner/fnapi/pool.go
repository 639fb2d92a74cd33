package fnapi

import (
	"context"
	"log/slog"
	"sync"

	fnpb "github.com/apache/beam/sdks/v2/go/pkg/beam/model/fnexecution_v1"
	"google.golang.org/grpc"
)

// A Pool starts workers in this process on a runner's request. It implements Beam's external environment. Create one
// with [NewPool].
type Pool struct {
	fnpb.UnimplementedBeamFnExternalWorkerPoolServer

	ctx     context.Context
	options Options // shared by all workers, except for IDs and endpoints

	mu               sync.Mutex
	workers          map[workerKey]*pooledWorker
	controlEndpoints map[string]string // control endpoint by worker ID; "" if the ID was used with several endpoints
	running          sync.WaitGroup
}

// A workerKey identifies a worker. The ID alone is not unique, because each runner process, such as a Flink
// TaskManager, numbers its workers independently.
type workerKey struct{ id, controlEndpoint string }

type pooledWorker struct {
	stop context.CancelFunc
	done chan struct{}
}

// NewPool returns a pool whose workers use the options o and stop when ctx is done.
func NewPool(ctx context.Context, o Options) *Pool {
	return &Pool{ctx: ctx, options: o, workers: map[workerKey]*pooledWorker{}, controlEndpoints: map[string]string{}}
}

// Register registers the pool's service with s.
func (p *Pool) Register(s *grpc.Server) { fnpb.RegisterBeamFnExternalWorkerPoolServer(s, p) }

// StartWorker starts a worker on a runner's request. It replaces any worker with the same ID and address.
func (p *Pool) StartWorker(ctx context.Context, r *fnpb.StartWorkerRequest) (*fnpb.StartWorkerResponse, error) {
	o := p.options
	o.ID, o.runnerHost = r.GetWorkerId(), callerHost(ctx)
	o.Control, o.Logging = o.resolveEndpoint(r.GetControlEndpoint().GetUrl()), r.GetLoggingEndpoint().GetUrl()
	wctx, stop := context.WithCancel(p.ctx)
	w := &pooledWorker{stop: stop, done: make(chan struct{})}
	key := workerKey{o.ID, o.Control}
	p.mu.Lock()
	before := p.workers[key]
	p.workers[key] = w
	if at, ok := p.controlEndpoints[o.ID]; ok && at != o.Control {
		p.controlEndpoints[o.ID] = ""
	} else {
		p.controlEndpoints[o.ID] = o.Control
	}
	p.mu.Unlock()
	p.running.Go(func() {
		defer close(w.done)
		defer stop()
		if before != nil {
			before.stop()
			<-before.done
		}
		if at := r.GetProvisionEndpoint().GetUrl(); at != "" {
			_, _ = o.Provision(wctx, at) // ignore errors, because provisioning only supplies the optional status endpoint
		}
		err := Run(wctx, o)
		if err != nil && o.Log != nil {
			slog.New(o.Log).Error("worker ended", "worker", o.ID, "error", err)
		}
		p.mu.Lock()
		defer p.mu.Unlock()
		if p.workers[key] == w {
			delete(p.workers, key)
		}
	})
	return &fnpb.StartWorkerResponse{}, nil
}

// StopWorker stops a worker on a runner's request, and waits for it to exit. The request carries only a worker ID,
// which is ambiguous if several runner processes have used that ID. In that case StopWorker does nothing, and the
// worker exits when its control stream closes.
func (p *Pool) StopWorker(ctx context.Context, r *fnpb.StopWorkerRequest) (*fnpb.StopWorkerResponse, error) {
	p.mu.Lock()
	w := p.workers[workerKey{r.GetWorkerId(), p.controlEndpoints[r.GetWorkerId()]}]
	p.mu.Unlock()
	if w != nil {
		w.stop()
		select {
		case <-w.done:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	return &fnpb.StopWorkerResponse{}, nil
}

// Wait blocks until all workers have exited.
func (p *Pool) Wait() { p.running.Wait() }
