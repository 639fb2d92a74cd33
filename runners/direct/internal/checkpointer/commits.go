package checkpointer

import (
	"encoding/binary"
	"errors"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/runner/env"
	"github.com/millrace/millrace/internal/state/checkpoint"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/sink"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/direct/internal/scheduler"
)

// This file tracks commit progress and state sizes, for reports only.

// CommitTracker tracks how much of a job's output is committed. It spans attempts, so it can report a commit that hangs
// before the next attempt's tasks exist. Report is safe for concurrent use.
type CommitTracker struct {
	host               env.Host
	checkpointInterval time.Duration // 0 without a state directory

	mu                   sync.Mutex
	latestCheckpointID   uint64
	latestCheckpointTime time.Time
	sinks                []runners.CommitReport
	watermarks           map[string]model.Timestamp // each sink's watermark at the newest checkpoint
	latency              runners.Histogram
}

// latencyBounds are the bucket bounds of the commit latency histogram. They span the usual checkpoint intervals.
var latencyBounds = []time.Duration{
	10 * time.Millisecond, 25 * time.Millisecond, 50 * time.Millisecond, 100 * time.Millisecond, 250 * time.Millisecond, 500 * time.Millisecond,
	time.Second, 2500 * time.Millisecond, 5 * time.Second, 10 * time.Second, 15 * time.Second, 30 * time.Second,
	time.Minute, 2 * time.Minute, 5 * time.Minute, 15 * time.Minute, time.Hour,
}

func (c *CommitTracker) initSinkReports(cfg Config) {
	if cfg.Dir == "" {
		return
	}
	c.host, c.checkpointInterval = cfg.Host, cfg.Every
	c.latency.Counts = make([]int64, len(latencyBounds)+1)
	for _, n := range cfg.Plan.Pipeline.Nodes() {
		if _, isSink := n.Spec.(engine.SinkSpec); isSink {
			c.sinks = append(c.sinks, runners.CommitReport{Sink: n.Name, Complete: model.MinTimestamp})
		}
	}
}

// recordDurableCheckpoint records m as the newest checkpoint. A sink that has no prepared output in m immediately
// counts as committed up to its watermark.
func (c *CommitTracker) recordDurableCheckpoint(m *checkpoint.Manifest, watermarks map[string]model.Timestamp) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.latestCheckpointID, c.latestCheckpointTime, c.watermarks = m.ID, m.Created, watermarks
	for i, s := range c.sinks {
		if !slices.ContainsFunc(m.Sinks, func(prepared checkpoint.Sink) bool { return prepared.Name == s.Sink }) {
			c.sinks[i].Committed, c.sinks[i].Complete = m.Created, watermarks[s.Sink]
		}
	}
}

// recordRestoreCommitted records that all sinks have committed the restored checkpoint.
func (c *CommitTracker) recordRestoreCommitted() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for i := range c.sinks {
		s := &c.sinks[i]
		if s.Complete = c.watermarks[s.Sink]; s.Committed.Before(c.latestCheckpointTime) {
			s.Committed = c.latestCheckpointTime
		}
	}
}

func (c *CommitTracker) recordCommitStart(name string) {
	c.updateSinkReport(name, func(s *runners.CommitReport) { s.Committing = c.host.Now() })
}

func (c *CommitTracker) recordCommitProgress(name string) {
	c.updateSinkReport(name, func(s *runners.CommitReport) { s.Progressed = c.host.Now() })
}

func (c *CommitTracker) recordCommitEnd(name string) {
	c.updateSinkReport(name, func(s *runners.CommitReport) {
		s.Committing = time.Time{}
		s.Progressed = time.Time{}
	})
}

func (c *CommitTracker) recordCommitResult(name string, err error) {
	c.updateSinkReport(name, func(s *runners.CommitReport) {
		if err == nil || errors.As(err, new(*sink.MissingOutputError)) {
			s.Committed, s.Complete = c.host.Now(), c.watermarks[name]
		}
	})
}

func (c *CommitTracker) updateSinkReport(name string, f func(*runners.CommitReport)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	f(&c.sinks[slices.IndexFunc(c.sinks, func(s runners.CommitReport) bool { return s.Sink == name })])
}

// recordCommitLatency records the time from reading to commit for a set of input elements. It is called once all sinks
// have committed the results of those elements.
func (c *CommitTracker) recordCommitLatency(arrivals scheduler.ReadTimeLog) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, a := range arrivals {
		elapsed := time.Since(a.At)
		i, _ := slices.BinarySearch(latencyBounds, elapsed)
		c.latency.Counts[i] += a.Elements
		c.latency.Seconds += elapsed.Seconds() * float64(a.Elements)
	}
}

// Report adds the commits, and the newest checkpoint, to r.
func (c *CommitTracker) Report(r *runners.Report) {
	if c.checkpointInterval == 0 {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	cp := &r.Checkpoints
	cp.Newest, cp.At, cp.Every = c.latestCheckpointID, c.latestCheckpointTime, c.checkpointInterval
	r.Commits = slices.Clone(c.sinks)
	r.Latency = &runners.Histogram{Bounds: slices.Clone(latencyBounds), Counts: slices.Clone(c.latency.Counts), Seconds: c.latency.Seconds}
	for _, s := range c.sinks {
		if !s.Committing.IsZero() {
			cp.UnderWay, cp.WaitsFor = s.Committing, "the commit of "+s.Sink
		}
	}
}

// sinkWatermarks returns each sink's watermark at checkpoint x, by the same rule as for a task's input.
func (d *directorySaver) sinkWatermarks(x *scheduler.PendingCheckpoint) map[string]model.Timestamp {
	return d.minWatermarkBySink(func(s *plan.Stage) model.Timestamp {
		lowest, highestIdle, limit := model.MaxTimestamp, model.MaxTimestamp, model.MaxTimestamp
		for _, p := range x.Stages[s.ID].Tasks {
			if !p.Idle {
				lowest = min(lowest, p.Out)
				continue
			}
			limit = min(limit, max(p.Out, p.IdleUntil))
			if highestIdle == model.MaxTimestamp || p.Out > highestIdle {
				highestIdle = p.Out
			}
		}
		if lowest == model.MaxTimestamp {
			lowest = highestIdle
		}
		return min(lowest, limit)
	})
}

// restoredSinkWatermarks is like sinkWatermarks, for the restored checkpoint.
func (d *directorySaver) restoredSinkWatermarks() map[string]model.Timestamp {
	return d.minWatermarkBySink(func(s *plan.Stage) model.Timestamp { return d.restorePlan.Progress(s).Out })
}

// minWatermarkBySink returns, for each sink, the lowest watermark of the stages that contain it.
func (d *directorySaver) minWatermarkBySink(watermarkOf func(*plan.Stage) model.Timestamp) map[string]model.Timestamp {
	watermarks := map[string]model.Timestamp{}
	for _, s := range d.Plan.Stages {
		for _, n := range s.Body {
			if _, isSink := n.Spec.(engine.SinkSpec); !isSink {
				continue
			}
			if previous, seen := watermarks[n.Name]; !seen || watermarkOf(s) < previous {
				watermarks[n.Name] = watermarkOf(s)
			}
		}
	}
	return watermarks
}

func (d *directorySaver) Sizes() []int64 {
	sizes := make([]int64, len(d.Plan.Stages))
	for _, cell := range d.cells { // d.cells does not change while the tasks run
		owner := cell.Name[:max(0, strings.LastIndexByte(cell.Name, '/'))]
		stage := slices.IndexFunc(d.Plan.Stages, func(s *plan.Stage) bool { return s.Head.Name == owner })
		if stage < 0 {
			continue // this state holds only pending asynchronous calls, and its size is negligible
		}
		start := binary.BigEndian.AppendUint32(nil, cell.ID)
		bytes, known := d.store.EstimateRangeSize(start, binary.BigEndian.AppendUint32(nil, cell.ID+1))
		if !known {
			return nil
		}
		sizes[stage] += bytes
	}
	return sizes
}
