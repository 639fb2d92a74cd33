package direct

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/internal/drive"
	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/engine/cells"
	"github.com/millrace/millrace/internal/fit"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/reports"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/sink"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/runners"
)

// A run is one execution of a plan.
type run struct {
	ctx    context.Context
	cancel context.CancelCauseFunc
	caller context.Context // parent of ctx
	cfg    Runner
	plan   *plan.Plan
	stages []*stage
	pools  map[poolKey]*batchPool
	sched  *scheduler
	start  time.Time
	saves  *checkpoints // nil if all state is in memory only
	host   drive.Host
	// began says that the run got so far that its failure may be an accident.
	began bool
	// stopped says that the run ended as it was asked to.
	stopped  bool
	restarts runners.RestartReport // before this run
	lastID   uint64                // of the checkpoints before this run
	// guarantees are the guarantees of the sinks.
	guarantees []runners.Guarantee
	warnings   *reports.Warnings
}

// A stage is a stage of the plan, with its tasks.
type stage struct {
	*plan.Stage
	tasks  []*task
	splits *splits // of a source
	rank   int     // the highest is stepped first
	batch  int     // elements a source task reads in a step, at most
	pace   pace
	full   int // how many of its tasks' mailboxes are full; the scheduler's
	// overfed is how many of its tasks have taken more elements than they have room for; the scheduler's.
	overfed int
	// holding is how many of its tasks hold back as many messages as they may, behind a barrier.
	holding  int
	spacings []spacing     // between its tasks
	busy     time.Duration // time that its tasks spent in steps; the scheduler's, like sent
	sent     []int64       // elements sent to each stage
}

// A task is an engine task with its mailbox. All but the engine task belongs to the
// scheduler.
type task struct {
	*engine.Task
	stage   *stage
	index   int
	mailbox mailbox
	state   taskState
	// parked says that a source has nothing to read until it is woken.
	parked      bool
	timer       drive.Timer     // that wakes it
	resumeAfter time.Duration   // set by the step
	woken       bool            // a reader has had elements again since the step began
	settles     bool            // a pending operator has had results since the step began
	onlySettled bool            // a source's task that only took such results; set by the step
	starved     bool            // a source that has nothing to read until others share, or it gets more splits; set by the step
	exhausted   bool            // a source that has read all splits that it has; set by the step
	sated       bool            // as of its last step, it has no room for more elements
	overfed     bool            // it took messages all the same, and has had no room since
	satedAt     time.Time       // when rested was last raised, if it is sated
	rested      time.Duration   // time without room that its pace does not have yet
	hungry      bool            // starved as of its last step
	looks       bool            // at the beginning of a split; set by the step
	cut         bool            // a source that was stopped before its end; set by the step
	measured    source.Progress // of a source; set by the step
	said        time.Time       // when it last sent its watermark because that was old; the step's
	lockstep    bool
	taken       []engine.Message // in the step
	finished    bool
	wakeAt      model.Timestamp // processing time at which it is to be woken
	paced       bool            // its steps are bounded by time
	work        work            // of the step
	arrivals    arrivals
	counts      []nodeCounts
	progress    taskProgress
	prepared    []engine.Prepared
	march       march // of a source
	// besideReaders lies before and after the readers of a source. Takes is how often it was made anew.
	besideReaders [2]spacing
	takes         int

	// Of a run with checkpoints:
	store    *cells.Store
	paging   *cells.Paging
	settling *settling
	frozen   uint64               // the checkpoint that the cells belong to; 0 once it is durable
	paged    runners.PagingReport // as of its last step
	crowded  bool                 // it has no room left, as of its last step
	over     bool                 // it takes more memory than it may, as of its last step
	toCross  uint64               // the barrier that a task is to cross which gets none by messages
	crossed  bool                 // it has crossed the one under way
	part     *part                // its part of that checkpoint, until it is saved
	saving   bool                 // it has cells to save
	saved    bool                 // part is complete; set by the step
	holding  bool                 // it holds back as much as it may

	// In nanoseconds: the longest time that it spent on a checkpoint in one step, and the
	// longest from a barrier's first arrival to its last.
	pause, alignment atomic.Int64
}

type taskState uint8

const (
	idle taskState = iota
	queued
	running
)

type poolKey struct {
	node *model.Node
	port int
}

// A batchPool is an engine.Pool that tasks share.
type batchPool struct{ sync.Pool }

func (p *batchPool) Put(b any) { p.Pool.Put(b) }
func (p *batchPool) Get() any  { return p.Pool.Get() }

func newRun(caller context.Context, cfg Runner, pl *plan.Plan) *run {
	r := &run{caller: caller, cfg: cfg, plan: pl, pools: map[poolKey]*batchPool{}, host: hostOf(caller)}
	r.ctx, r.cancel = context.WithCancelCause(caller)
	r.start = r.host.Now()
	if r.cfg.clock == nil {
		r.cfg.clock = drive.NewClock(r.host, cfg.read, cfg.logger())
	}
	for _, s := range pl.Stages {
		rank := s.ID
		if s.Head.Class == model.Source {
			rank = -1 // sources come last and take turns, so that none is read alone
		}
		st := &stage{Stage: s, rank: rank, batch: cfg.SourceBatch, sent: make([]int64, len(pl.Stages))}
		st.pace.begin()
		r.stages = append(r.stages, st)
	}
	r.sched = newScheduler(r)
	r.warnings = reports.NewWarnings(pl.Pipeline, cfg.logger())
	return r
}

// bounded reports whether s reads a source that has an end.
func (s *stage) bounded() bool {
	spec, ok := s.Head.Spec.(engine.SourceSpec)
	return ok && spec.Bounded()
}

func (r *run) pool(n *model.Node, port int) engine.Pool {
	k := poolKey{n, port}
	p, ok := r.pools[k]
	if !ok {
		p = &batchPool{}
		r.pools[k] = p
	}
	return p
}

// run executes the plan once, and leaves nothing behind.
func (r *run) run() (runners.Report, error) {
	err := context.Cause(r.ctx)
	if err == nil && r.cfg.Checkpoints.Dir != "" {
		r.saves, err = openCheckpoints(r)
	}
	if err == nil && r.saves != nil {
		r.began = r.saves.fit.From != nil
		if ended, cerr := r.saves.resume(); ended || cerr != nil {
			r.stopped = cerr == ErrStopped
			return r.ended(also(cerr, r.saves.close(cerr)))
		}
	}
	if err == nil {
		err = r.build()
	}
	if err == nil {
		r.began = true
		err = r.work()
	}
	if err == nil && r.saves != nil {
		err = r.saves.end()
	}
	r.stopped = err == ErrStopped // itself: user code may fail with one that another run returned
	var processed map[*stage][]source.Split
	if r.saves == nil {
		processed = r.processed()
	}
	err = also(err, r.closeTasks())
	if r.saves == nil {
		commit := err == nil || err == ErrStopped && !r.sched.cutShort
		err = r.settle(err, commit)
		if commit && (err == nil || err == ErrStopped) {
			for s, splits := range processed {
				r.acknowledge(context.WithoutCancel(r.ctx), s, splits)
			}
		}
	} else {
		if err != nil {
			err = r.settle(err, false)
		}
		err = also(err, r.saves.close(err))
	}
	return r.ended(err)
}

// ended returns the last report of a run that ended with err, and shows it.
func (r *run) ended(err error) (runners.Report, error) {
	report := r.report()
	report.State = stateAfter(err)
	if perr := r.show(report); perr != nil {
		err = also(err, perr)
		report.State = stateAfter(err)
	}
	return report, err
}

// also returns the error of a run that ended with err, and then failed with more while it
// ended. ErrStopped is left out then: what its callers take for a graceful stop was none.
func also(err, more error) error {
	switch {
	case more == nil:
		return err
	case err == nil || err == ErrStopped:
		return more
	}
	return errors.Join(err, more)
}

// build makes the tasks.
func (r *run) build() error {
	paced, scripted := r.paced(), r.scripted()
	var fits *fit.Fit
	if r.saves != nil {
		fits = r.saves.fit
	}
	var room func(stage int) int
	if paced {
		room = func(stage int) int { return int(r.stages[stage].pace.room.Load()) }
	}
	for _, s := range r.stages {
		if spec, ok := s.Head.Spec.(engine.SourceSpec); ok {
			var err error
			if s.splits, err = r.splitsOf(s, spec); err != nil {
				return err
			}
		}
		for i := range r.cfg.Parallelism {
			var store *cells.Store // nil keeps all in memory
			var paging *cells.Paging
			if r.saves != nil {
				store = cells.NewStore(r.saves.cellID, cells.DefaultKeyGroups, i, r.cfg.Parallelism)
				store.Upgrade(r.saves.fit.Schemas)
				store.DueAnew(r.saves.fit.DueAnew)
				paging = r.saves.page(store)
			}
			r.space(s)
			dt := &task{stage: s, index: i, paced: paced, wakeAt: model.MaxTimestamp, lockstep: s.splits != nil && s.splits.lockstep, store: store}
			var ready func()
			if !scripted {
				ready = func() { r.sched.settle(dt) }
			}
			after, random := r.host.Outside(s.ID, i)
			t, err := engine.NewTask(engine.Config{
				Context:      r.ctx,
				Stage:        s.Stage,
				Index:        i,
				Of:           r.cfg.Parallelism,
				KeyGroups:    cells.DefaultKeyGroups,
				BatchSize:    r.host.Limits.Batch,
				Room:         room,
				Observe:      dt.observe,
				Wake:         func() { r.sched.wake(dt) },
				Ready:        ready,
				After:        after,
				Random:       random,
				Loads:        !scripted,
				Store:        store,
				Resumed:      fits.Knows,
				Gone:         fits.Gone,
				FirstPrepare: r.saves.nextPrepare(),
				Owner:        r.saves.owner(),
				Pool:         r.pool,
			})
			if err != nil {
				return err
			}
			dt.Task = t
			s.tasks = append(s.tasks, dt)
			if r.saves != nil {
				dt.paging, dt.settling = paging, &r.saves.settling
				if err := r.saves.savable(dt); err != nil {
					return err
				}
			}
		}
	}
	return r.begin()
}

// space keeps what follows apart from the memory of the stage's other tasks.
func (r *run) space(s *stage) {
	if r.cfg.Parallelism > 1 {
		s.spacings = append(s.spacings, newSpacing())
	}
}

// begin restores the tasks from the checkpoint, if there is one, and opens what they write
// to.
func (r *run) begin() error {
	if r.saves != nil {
		if err := r.saves.restore(); err != nil {
			return err
		}
		r.saves.store.Begin()
	}
	for _, s := range r.stages {
		for _, t := range s.tasks {
			r.space(s)
			if err := t.Begin(); err != nil {
				return err
			}
		}
	}
	r.shareMemory()
	return r.saves.level()
}

// work steps the tasks until all are done.
func (r *run) work() error {
	r.sched.begin()
	r.saves.resumeDrain()
	if r.ctx.Err() != nil { // since the run began to be built
		r.sched.fail(context.Cause(r.ctx))
	}
	defer r.cfg.job.works(r)()
	stopProgress := r.reportProgress()
	defer stopProgress()
	stopTelling := r.tell()
	defer stopTelling()
	stopRefreshing := r.refresh()
	defer stopRefreshing()
	stopWatch := context.AfterFunc(r.ctx, func() { r.sched.fail(context.Cause(r.ctx)) })
	defer stopWatch()
	if r.host.Driver != nil {
		return r.drive()
	}
	if r.saves != nil {
		return r.workSaving()
	}
	if r.cfg.Stop != nil {
		ended := make(chan struct{})
		defer close(ended)
		go func() {
			select {
			case <-r.cfg.Stop:
				r.sched.stop()
			case <-ended:
			}
		}()
	}
	return r.sched.loop(r.cfg.Parallelism)
}

// workSaving does what work does, and takes checkpoints meanwhile.
func (r *run) workSaving() error {
	r.saves.listen()
	done, saved := make(chan struct{}), make(chan error, 1)
	if closed(r.cfg.Stop) {
		last := r.saves.begin() // before anything is read, or the run might come to its end first
		go func() { saved <- r.saves.stop(last, done) }()
	} else {
		first := r.saves.beforeReading()
		go func() { saved <- r.saves.loop(first, done, r.cfg.Stop) }()
	}
	err := r.sched.loop(r.cfg.Parallelism)
	close(done)
	if saveErr := <-saved; err == nil {
		err = saveErr
	}
	return err
}

// splitsOf returns the splits of a source, or those that a checkpoint has left to be read.
func (r *run) splitsOf(s *stage, spec engine.SourceSpec) (*splits, error) {
	if r.saves != nil {
		if src, resumed := r.saves.fit.Source(s.Stage); resumed {
			left, err := moved(s.Head, src.Splits)
			if err != nil {
				return nil, refusal{err}
			}
			sp := dealSplits(nil, spec, r.cfg.Parallelism)
			if !sp.dealBack(left, src) {
				sp = dealSplits(left, spec, r.cfg.Parallelism)
			}
			sp.listed = src.Listed
			r.tellOfPassedOver(s, spec, src.Listed)
			return sp, r.growSince(s, sp, src.Ended)
		}
	}
	listed := r.host.Now()
	sp, err := newSplits(r.ctx, s.Stage, spec, r.cfg.Parallelism)
	if err == nil {
		sp.listed = listed
	}
	return sp, err
}

func (r *run) closeTasks() error {
	var errs []error
	for _, s := range r.stages {
		for _, t := range s.tasks {
			if err := t.Close(); err != nil {
				errs = append(errs, err)
			}
		}
	}
	return errors.Join(errs...)
}

// settle commits what the sinks prepared, or aborts it.
func (r *run) settle(err error, commit bool) error {
	if r.host.Dead() {
		return err
	}
	for _, n := range r.plan.Pipeline.Nodes() {
		spec, ok := n.Spec.(engine.SinkSpec)
		if !ok {
			continue
		}
		prepared := r.preparedBy(n)
		if commit {
			cerr := r.finally(commitLimit, func(ctx context.Context) error {
				return engine.Guarded(func() error { return spec.Commit(ctx, prepared) })
			})
			if cerr != nil {
				err = also(err, fmt.Errorf("%v: %s: committing: %w", n.Site, n.Name, cerr))
				commit = false
			}
			continue
		}
		aerr := r.finally(commitGrace, func(ctx context.Context) error {
			return engine.Guarded(func() error { return spec.Abort(ctx, prepared) })
		})
		if aerr != nil {
			err = also(err, fmt.Errorf("%v: %s: removing what was not committed: %w", n.Site, n.Name, aerr))
		}
	}
	return err
}

// preparedBy lists what the tasks of n's stages prepared, in shard order.
func (r *run) preparedBy(n *model.Node) []sink.Committable {
	out := r.saves.uncommitted(n)
	for _, s := range r.stages {
		for _, t := range s.tasks {
			prepared := t.prepared
			if t.part != nil { // of a checkpoint that failed
				prepared = append(slices.Clip(prepared), t.part.Prepared...)
			}
			for _, p := range prepared {
				if p.Node == n {
					out = append(out, p.Committable)
				}
			}
		}
	}
	return inShardOrder(out)
}
