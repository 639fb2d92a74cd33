package scheduler

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/runner/diagnostics"
	"github.com/millrace/millrace/internal/runner/env"
	"github.com/millrace/millrace/internal/runner/poison"
	"github.com/millrace/millrace/internal/sourcecontract/sourcegroup"
	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners/direct/internal/splits"
)

// This file builds and closes the tasks. No worker goroutine runs during either operation, so the caller has exclusive
// access to the tasks.

// A Config configures a Scheduler.
type Config struct {
	// Context is handed to user code. The scheduler calls Cancel with the first failure.
	Context context.Context
	Cancel  context.CancelCauseFunc
	Plan    *plan.Plan
	// Parallelism is the number of workers, and the number of tasks per stage.
	Parallelism int
	// SourceBatch is the maximum number of elements that a task reads in one scheduling step.
	SourceBatch int
	// BlockCacheBytes is the part of the memory budget that the state database needs only once state is read from disk.
	BlockCacheBytes int64
	// Stop is a channel that is closed before Scheduler.Stop is called. Once it is closed, a job driven by a test script
	// no longer skips processing time ahead.
	Stop  <-chan struct{}
	Host  env.Host
	Clock *env.Clock
	Log   *slog.Logger
	Rules *poison.Rules // nil if quarantine is disabled
	// Inspector is nil unless elements are sampled or traced.
	Inspector engine.Inspector
	// GroupMembers has the sources that take part in the protocol of package sourcegroup.
	GroupMembers map[*model.Node]sourcegroup.Member
	// OnFirstRead, if set, is called with the name of a source after the first successful read of each of its tasks.
	OnFirstRead func(transform string)
}

// An InitialStateProvider supplies the initial splits and state of tasks.
type InitialStateProvider interface {
	// Splits returns the split assigner for the source at the head of stage s.
	Splits(s *plan.Stage) (*splits.Assigner, error)
	// NewTask adds a state store to cfg and creates the task. The SpillConfig is nil if the state never spills.
	NewTask(cfg engine.Config) (*engine.Task, *backend.SpillConfig, error)
}

// New returns a scheduler without tasks. The caller then calls Build, Open, Start, RunTasks, FinalCheckpoint and Close.
func New(cfg Config) *Scheduler {
	s := &Scheduler{cfg: cfg, now: model.MinTimestamp, scriptTargetTime: model.MinTimestamp, timerAt: model.MaxTimestamp}
	s.cond.L, s.checkpointNeeded = &s.mu, make(chan struct{}, 1)
	s.stepEnded.L = &s.mu
	for _, planned := range cfg.Plan.Stages {
		st := &stage{Stage: planned, priority: planned.ID, pprofLabels: diagnostics.ProfileLabels(planned), elementsSentByStage: make([]int64, len(cfg.Plan.Stages))}
		if spec, ok := planned.Head.Spec.(engine.SourceSpec); ok {
			st.priority = sourcePriority
			st.bounded, st.isScriptedSource = spec.Bounded(), spec.Lockstep()
		}
		st.elementCost.costsPerBatch = cfg.Inspector == nil && engine.CostsPerBatch(planned.Head)
		st.elementCost.initEstimate()
		s.scriptedTime = s.scriptedTime || st.isScriptedSource
		s.stages = append(s.stages, st)
	}
	s.stepsTimeLimited = cfg.Host.Driver == nil && !s.scriptedTime
	return s
}

// Build creates the tasks.
func (s *Scheduler) Build(from InitialStateProvider) (err error) {
	pools := exchangeBatchPools{}
	for _, st := range s.stages {
		if st.Head.Class == model.Source {
			if st.splits, err = from.Splits(st.Stage); err != nil {
				return err
			}
		}
		board := newSideInputPeerProgress(s.cfg.Parallelism)
		for i := range s.cfg.Parallelism {
			s.allocateCacheLinePadding(st)
			t := &task{lock: newTaskLock(), index: i, stepsTimeLimited: s.stepsTimeLimited, splits: st.splits, bounded: st.bounded, maxElementsPerStep: s.cfg.SourceBatch, readersPadded: s.cfg.Parallelism > 1}
			t.groupMember = s.cfg.GroupMembers[st.Head]
			t.onFirstRead = s.cfg.OnFirstRead
			ts := &taskState{stage: st, index: i, task: t, wakeAt: model.MaxTimestamp}
			cfg := s.taskConfig(ts)
			cfg.Pool = pools.poolFor
			t.Task, t.spillConfig, err = from.NewTask(cfg)
			if t.Task != nil { // register the task even after an error, so that it is closed
				st.tasks = append(st.tasks, ts)
				s.tasks = append(s.tasks, ts)
			}
			if err != nil {
				return err
			}
			if d := t.Store(); d != nil {
				d.SetPeers(&taskPeers{stageProgress: board, taskIndex: i})
			}
		}
	}
	return nil
}

func (s *Scheduler) taskConfig(t *taskState) engine.Config {
	cfg := engine.Config{
		Context:           s.cfg.Context,
		Stage:             t.stage.Stage,
		Index:             t.index,
		Of:                s.cfg.Parallelism,
		KeyGroups:         backend.DefaultKeyGroups,
		BatchSize:         s.cfg.Host.Limits.Batch,
		Outbox:            s.cfg.Host.Limits.Mailbox * s.cfg.Parallelism,
		Overflow:          func() error { return s.deliverOverflow(t) },
		BatchesInMemory:   true,
		OwnsSplits:        true,
		Observe:           t.task.recordEngineEvent,
		Inspector:         s.cfg.Inspector,
		Wake:              func() { s.wakeSourceTask(t) },
		TracksInitialLoad: !s.scriptedTime,
		PoisonFilter:      s.cfg.Rules.NewTaskFilter(),
		DescribeRejection: s.cfg.Rules.RejectionDescriber(),
	}
	cfg.After, cfg.Random = s.cfg.Host.SimulatedFuncs(t.stage.ID, t.index)
	if s.stepsTimeLimited {
		cfg.BatchLimit = func(stage int) int { return int(s.stages[stage].elementCost.batchLimit.Load()) }
		cfg.StepTooLong = func() bool { return time.Since(t.task.stepStartedAt) >= maxUninterruptedStepTime }
	}
	if !s.scriptedTime {
		cfg.Ready = func() { s.wakeForAsyncResults(t) }
	}
	return cfg
}

// allocateCacheLinePadding allocates padding to prevent false sharing between the tasks of st.
func (s *Scheduler) allocateCacheLinePadding(st *stage) {
	if s.cfg.Parallelism > 1 {
		st.paddings = append(st.paddings, newCacheLinePadding())
	}
}

// Open opens the tasks' sinks.
func (s *Scheduler) Open() error {
	for _, t := range s.tasks {
		s.allocateCacheLinePadding(t.stage)
		if err := t.task.Begin(); err != nil {
			return err
		}
	}
	return nil
}

// Close closes the tasks. It returns any prepared sink output that no [TaskSnapshot] contains.
func (s *Scheduler) Close() (left []engine.PreparedOutput, err error) {
	var errs []error
	for _, t := range s.tasks {
		errs = append(errs, t.task.Close())
		left = append(left, t.task.finalPreparedOutput...)
		if part := t.task.pendingSnapshot; part != nil {
			left = append(left, part.Prepared...)
		}
	}
	return left, errors.Join(errs...)
}

// linkStages records the edges between stages.
func (s *Scheduler) linkStages() {
	for _, st := range s.stages {
		for _, tail := range st.Tails {
			if to := s.stages[tail.To.ID]; !slices.Contains(st.downstream, to) {
				st.downstream = append(st.downstream, to)
				to.upstream = append(to.upstream, st)
			}
		}
	}
	for _, st := range slices.Backward(s.stages) { // the stages are in topological order
		seen := map[*stage]bool{}
		for _, d := range st.downstream {
			for _, b := range append([]*stage{d}, d.descendants...) {
				if !seen[b] {
					seen[b] = true
					st.descendants = append(st.descendants, b)
				}
			}
		}
	}
	s.linkJoinedSources()
	s.linkIdlePeers()
	s.linkSideInputs()
}

// exchangeBatchPools has a pool of batches for each port of an exchange. All tasks share it.
type exchangeBatchPools map[exchangePort]*batchPool

type exchangePort struct {
	node  *model.Node
	index int
}

type batchPool struct{ sync.Pool }

func (p exchangeBatchPools) poolFor(n *model.Node, index int) engine.Pool {
	k := exchangePort{n, index}
	if p[k] == nil {
		p[k] = &batchPool{}
	}
	return p[k]
}
