// Package quota divides limits that apply to a whole job, such as a number of concurrent calls, among its processes.
//
// A runner passes the same [Share], in the context, to all tasks of a stage in one process. The share is not divided
// among those tasks, so a single busy task can use the whole share.
package quota

import (
	"context"
	"slices"
	"sync"
)

// A Share is one process's fraction of the limits of a stage. It is safe for concurrent use.
type Share struct {
	mu          sync.Mutex
	taskWeights []float64 // by task
	fraction    float64
	pools       map[string]*Pool
}

// NewShare returns a share for a stage that has the given number of tasks in all processes.
func NewShare(tasks int) *Share {
	s := &Share{taskWeights: make([]float64, tasks), pools: map[string]*Pool{}}
	s.SetWeight(0, 0)
	return s
}

type contextKey struct{}

// WithShare returns a context that carries s.
func WithShare(ctx context.Context, s *Share) context.Context {
	return context.WithValue(ctx, contextKey{}, s)
}

// ShareFromContext returns the share in ctx, or nil.
func ShareFromContext(ctx context.Context) *Share {
	s, _ := ctx.Value(contextKey{}).(*Share)
	return s
}

// SetWeight sets the fraction of the job-wide limits that a task adds to this process's share. The weight is 0 for a task
// that is idle or runs in another process.
func (s *Share) SetWeight(task int, weight float64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.taskWeights[task] = weight
	sum := 0.0
	for _, w := range s.taskWeights {
		sum += w
	}
	s.fraction = min(1, max(sum, 1/float64(len(s.taskWeights)))) // keep at least one task's share, because an idle task may receive input at any time
	for _, p := range s.pools {
		p.admitWaiting()
	}
}

// Fraction returns the process's fraction of each limit. It is positive, and at most 1.
func (s *Share) Fraction() float64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.fraction
}

// DesiredBatchSize returns the number of input elements that a task should process at once so that every [Pool] of s is
// fully used. It returns 0 if s has no pools.
func (s *Share) DesiredBatchSize() (elements int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, p := range s.pools {
		elements = max(elements, max(1, 2*p.localLimit()/(p.busyTasks+1))*p.batchSize)
	}
	return elements
}

// A Pool limits the concurrent calls of one transform. It admits callers in the order of their arrival.
type Pool struct {
	share                  *Share
	globalLimit, batchSize int
	activeCalls, busyTasks int
	waiters                []chan struct{}
}

// Pool returns the pool of the named transform. The limit argument is the transform's maximum number of concurrent
// calls across all processes, and batch is the number of elements per call.
func (s *Share) Pool(name string, limit, batch int) *Pool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.pools[name] == nil {
		s.pools[name] = &Pool{share: s, globalLimit: limit, batchSize: min(batch, 1<<20)}
	}
	return s.pools[name]
}

func (p *Pool) localLimit() int {
	const roundingError = 1e-6 // tolerance for rounding in the sum of the weights
	return max(1, int(float64(p.globalLimit)*p.share.fraction+roundingError))
}

func (p *Pool) admitWaiting() {
	for ; len(p.waiters) > 0 && p.activeCalls < p.localLimit(); p.waiters = p.waiters[1:] {
		p.activeCalls++
		close(p.waiters[0])
	}
}

// AddBusyTasks changes the number of tasks that have calls outstanding.
func (p *Pool) AddBusyTasks(n int) {
	p.share.mu.Lock()
	defer p.share.mu.Unlock()
	p.busyTasks += n
}

// Acquire waits for a permit to make one call. Unless it returns an error, the caller must call [Pool.Release].
func (p *Pool) Acquire(ctx context.Context) error {
	mu, admitted := &p.share.mu, make(chan struct{})
	mu.Lock()
	p.waiters = append(p.waiters, admitted)
	p.admitWaiting()
	mu.Unlock()
	select {
	case <-admitted:
		return nil
	case <-ctx.Done():
	}
	mu.Lock()
	defer mu.Unlock()
	if i := slices.Index(p.waiters, admitted); i >= 0 {
		p.waiters = slices.Delete(p.waiters, i, i+1)
	} else {
		p.activeCalls--
		p.admitWaiting()
	}
	return context.Cause(ctx)
}

// Release returns the permit obtained by Acquire.
func (p *Pool) Release() {
	p.share.mu.Lock()
	defer p.share.mu.Unlock()
	p.activeCalls--
	p.admitWaiting()
}
