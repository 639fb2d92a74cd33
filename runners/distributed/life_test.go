package distributed

import (
	"cmp"
	"context"
	"flag"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	pipepb "github.com/apache/beam/sdks/v2/go/pkg/beam/model/pipeline_v1"

	"github.com/millrace/millrace/internal/runner/fnapi"
	"github.com/millrace/millrace/internal/testutil/fnengine"
	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/testing/runnertest"
)

var (
	lives       = flag.Int("lives", 0, "run the lives of all recipes, and of this `number` of generated pipelines (default a quick subset)")
	lifeSeed    = flag.Uint64("life-seed", 0, "the `seed` of the first generated pipeline, and of the recipes' input")
	lifeTimeout = flag.Duration("life-timeout", 0, "how long a life waits for the results of one step (default 2m)")
)

func TestLivesOnAFakePortableRunner(t *testing.T) {
	thorough.SkipUnlessEnabled(t, "starts each job five times")
	runnertest.CheckLives(t, runnertest.LifeConfig{
		Open: func(t *testing.T) runnertest.StartFunc {
			return (&simulatedCluster{t: t, luck: rand.New(rand.NewPCG(*lifeSeed, 3))}).start
		},
		Quick: *lives == 0, Generated: max(*lives, 1), Seed: *lifeSeed, Timeout: *lifeTimeout,
	})
}

// A simulatedCluster runs successive jobs on the fake portable runner, with Flink's behavior. Each bundle is durable there,
// so a kill has the same effect as a stop: it loses the workers' memory and their outstanding finalizations.
type simulatedCluster struct {
	t    *testing.T
	luck *rand.Rand
	last *fnengine.Job
}

func (c *simulatedCluster) start(ctx context.Context, d runnertest.Deployment) ([]runners.Job, error) {
	r, plan, err := Runner{KeyGroups: 3, CheckpointEvery: time.Second, Logger: d.Logger}.buildPlan(d.Build())
	if err != nil {
		return nil, err
	}
	handle := &simulatedJob{done: make(chan struct{})}
	job := &fnengine.Job{
		Engine: fnengine.New(), Luck: c.luck, Workers: d.Parallelism, Flink: true, Steady: true, Calm: 100, Savepoint: c.last,
		Pipeline: translate(plan, &pipepb.Environment{}, r.CheckpointEvery, 0, transformPayload{Flink: true, Restored: c.last != nil}),
		Until:    func() bool { return handle.isStopped.Load() || ctx.Err() != nil },
	}
	c.last = job

	// The workers must outlive the job, which waits for their responses.
	workerCtx, stopWorkers := context.WithCancel(context.WithoutCancel(ctx))
	var workers sync.WaitGroup
	job.Start = func(id string) {
		w := r.newWorker(workerCtx, plan)
		w.now = func() model.Timestamp { return timestampFromMillis(job.Now()) }
		workers.Go(func() {
			if err := fnapi.Run(workerCtx, fnapi.Options{ID: id, Control: fnengine.Address, Handler: w, Dial: job.Engine.Dial}); err != nil {
				c.t.Errorf("worker %s: %v", id, err)
			}
		})
	}
	go func() {
		defer close(handle.done)
		handle.err = cmp.Or(job.Run(), runners.ErrStopped)
		stopWorkers()
		workers.Wait()
		job.Engine.Close()
		for _, v := range job.Engine.Violations() {
			c.t.Error("protocol violation:", v)
		}
	}()
	return []runners.Job{handle}, nil
}

// A simulatedJob has the methods that a life calls.
type simulatedJob struct {
	runners.Job
	isStopped atomic.Bool
	done      chan struct{}
	err       error
}

func (j *simulatedJob) Stop()                 { j.isStopped.Store(true) }
func (j *simulatedJob) Done() <-chan struct{} { return j.done }

func (j *simulatedJob) Wait() (runners.Report, error) {
	<-j.done
	return runners.Report{}, j.err
}
