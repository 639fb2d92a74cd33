package scheduler

import (
	"cmp"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/runner/diagnostics"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/runners"
)

// This file provides statistics about the tasks. Callers get copies of plain data, and never access a task.

// A stepStats is a task's status after a scheduling step. The worker fills it in and then passes it to the scheduler.
type stepStats struct {
	counts       []nodeCounts
	watermark    model.Timestamp
	awaitsSplits bool // the task has no split until its source discovers more
	status       engine.TaskStatus
	read         readProgress
	memory       spillStats
}

type nodeCounts struct {
	node   *model.Node
	counts engine.Counts
}

// A readProgress is the progress of a task's readers.
type readProgress struct {
	source.Progress
	splits []engine.SplitProgress
}

// spillStats holds a task's spilling statistics, which are zero if it cannot spill.
type spillStats struct{ compressed, evicted, loaded, resident, budget int64 }

// taskStats holds the statistics that the scheduler keeps per task, for reports.
type taskStats struct {
	last, spare *stepStats   // last is nil before the task's first scheduling step
	restored    []nodeCounts // counters from the checkpoint, reported until the first scheduling step
	rows        int64
	busy        time.Duration
	began       time.Time // start of the current or last scheduling step
	// The longest checkpoint pause in one step, and the longest barrier alignment.
	pause, alignment time.Duration
	overBudgetCount  int64 // times that the task exceeded its memory budget
	largeGroupCount  int64 // times that the task blocked until a large group could spill

	// For hot-key detection: the element count at the last check, and the decayed count of recent elements.
	checkedRows int64
	recentRows  float64
	sample      bool // sample keys in the task's next scheduling step
	topKey      *mostFrequentKey
}

// nextStepStats returns a stepStats for the next step to fill. Two buffers alternate, so steps do not allocate.
func (b *taskStats) nextStepStats() *stepStats {
	if b.spare == nil {
		return &stepStats{}
	}
	return b.spare
}

// recordStep adds the measurements of a step.
func (b *taskStats) recordStep(r *stepResult) {
	if r.err != nil && b.last != nil {
		r.stats.read, r.stats.status = b.last.read, b.last.status // a failed scheduling step leaves these two fields stale
	}
	b.last, b.spare = r.stats, b.last
	b.rows += r.measured.rows
	b.pause, b.alignment = max(b.pause, r.measured.pause), max(b.alignment, r.measured.alignment)
	if r.measured.topKey != nil {
		b.sample, b.topKey = false, r.measured.topKey
	}
}

func (b *taskStats) waitingElements(n *model.Node) int64 {
	counts := b.restored
	if b.last != nil {
		counts = b.last.counts
	}
	for _, c := range counts {
		if c.node == n {
			return c.counts.Waiting
		}
	}
	return 0
}

// A StatsSnapshot is a snapshot of the statistics of all tasks.
type StatsSnapshot struct {
	Counts  map[*model.Node]engine.Counts
	Stages  []runners.StageReport // by ID
	Edges   []runners.EdgeReport
	Sources map[string]runners.SourceReport // by source name; the name, element count and watermark are not filled in
	// Checkpoints holds the tasks' statistics on spilling, checkpoint pauses and barrier alignment.
	Checkpoints runners.CheckpointReport
	Dropped     []runners.DroppedElement
	Tasks       [][]diagnostics.TaskSnapshot // by stage ID
}

// Stats aggregates the latest statistics of the tasks.
func (s *Scheduler) Stats() StatsSnapshot {
	s.mu.Lock()
	defer s.mu.Unlock()
	v := StatsSnapshot{Counts: map[*model.Node]engine.Counts{}, Sources: map[string]runners.SourceReport{}}
	v.Checkpoints.Paging.Budget, v.Checkpoints.Paging.Most = s.memory.total, s.memory.peak
	for _, t := range s.tasks {
		v.addTaskStats(&t.stats)
	}
	if c := s.pending; c != nil {
		v.Checkpoints.UnderWay, v.Checkpoints.WaitsFor = c.Begun, s.describeUnacknowledgedStagesLocked(c)
	}
	now := time.Now()
	for _, st := range s.stages {
		v.Stages, v.Tasks = append(v.Stages, s.stageReport(st)), append(v.Tasks, s.taskStatuses(st, now))
		v.Dropped = append(v.Dropped, st.dropped...)
		for to, elements := range st.sent {
			if slices.Contains(st.downstream, s.stages[to]) {
				v.Edges = append(v.Edges, runners.EdgeReport{From: st.ID, To: to, Elements: elements})
			}
		}
		if st.splits != nil {
			v.Sources[st.Head.Name] = st.sourceReport()
		}
	}
	return v
}

func (v *StatsSnapshot) addTaskStats(b *taskStats) {
	if b.last == nil {
		v.addNodeCounts(b.restored)
		return
	}
	v.addNodeCounts(b.last.counts)
	c, m := &v.Checkpoints, b.last.memory
	c.LongestPause, c.LongestAlignment = max(c.LongestPause, b.pause), max(c.LongestAlignment, b.alignment)
	c.Paging.Compressed += m.compressed
	c.Paging.Evicted += m.evicted
	c.Paging.Loaded += m.loaded
	c.Paging.Resident += m.resident
	c.Paging.Over += b.overBudgetCount
}

func (v *StatsSnapshot) addNodeCounts(counts []nodeCounts) {
	for _, c := range counts {
		sum := v.Counts[c.node]
		sum.Add(c.counts)
		v.Counts[c.node] = sum
	}
}

func (s *Scheduler) stageReport(st *stage) runners.StageReport {
	rep := runners.StageReport{Transforms: st.transformNames(), Line: st.Head.Site.String(), Tasks: len(st.tasks), Watermark: model.MaxTimestamp, HotKey: st.hotKey}
	awaiting, highest := 0, model.MinTimestamp // the number of idle tasks, and their highest watermark
	for _, t := range st.tasks {
		switch {
		case t.finished:
			rep.Ended++
		case t.state == idle && (s.hasWork(t) && s.isBackpressured(t) || !t.parked && s.isPausedForSideInputs(t)):
			rep.Blocked++
		}
		rep.Queued += t.mailbox.elementCount()
		rep.Busy += t.stats.busy
		rep.Elements += t.stats.rows
		switch a := t.stats.last; {
		case a == nil:
			rep.Watermark = model.MinTimestamp
		case a.awaitsSplits || a.status.Idle:
			awaiting++
			highest = max(highest, a.watermark)
		default:
			rep.Watermark = min(rep.Watermark, a.watermark)
		}
	}
	if awaiting > 0 && rep.Watermark == model.MaxTimestamp {
		rep.Watermark = highest
	}
	return rep
}

// transformNames lists the first transform of st and the transforms fused with it.
func (st *stage) transformNames() []string {
	names := []string{st.Head.Name}
	for _, n := range st.Body {
		names = append(names, n.Name)
	}
	return names
}

func (st *stage) sourceReport() (rep runners.SourceReport) {
	rep.Total, rep.Waiting = st.splits.UnassignedSize()
	for _, t := range st.tasks {
		if t.stats.last == nil {
			continue
		}
		read := t.stats.last.read
		rep.Done += read.Done
		rep.Total += read.Total
		for _, x := range read.splits {
			rep.Splits = append(rep.Splits, runners.SplitReport{ID: x.ID, Done: x.Done, Total: x.Total, Watermark: x.Watermark, Idle: x.Idle, Elements: x.Read})
		}
	}
	slices.SortStableFunc(rep.Splits, func(a, b runners.SplitReport) int { // natural order: orders-2 before orders-10
		return cmp.Or(cmp.Compare(len(a.ID), len(b.ID)), cmp.Compare(a.ID, b.ID))
	})
	return rep
}

// taskStatuses returns the status of each task of st.
func (s *Scheduler) taskStatuses(st *stage, now time.Time) []diagnostics.TaskSnapshot {
	tasks := make([]diagnostics.TaskSnapshot, len(st.tasks))
	for i, t := range st.tasks {
		x := diagnostics.TaskSnapshot{Busy: t.stats.busy, Ended: t.finished, Out: model.MinTimestamp}
		x.TaskStatus = engine.TaskStatus{In: model.MinTimestamp, Held: model.MaxTimestamp, Due: model.MaxTimestamp}
		if a := t.stats.last; a != nil {
			x.TaskStatus, x.Out = a.status, a.watermark
			x.Idle = x.Idle || a.awaitsSplits
		}
		if t.state == running && s.timeBounded {
			x.InStep = now.Sub(t.stats.began)
		}
		tasks[i] = x
	}
	return tasks
}
