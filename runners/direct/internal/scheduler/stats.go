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
	readProgress readProgress
	spill        spillStats

	bufferedOutputBytes int64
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
type spillStats struct {
	compressed, evicted, loaded, residentBytes, budgetBytes int64
	hasThrashed                                             bool
}

// taskStats holds the statistics that the scheduler keeps per task, for reports.
type taskStats struct {
	lastStep, spareBuffer *stepStats   // lastStep is nil before the task's first scheduling step
	restoredCounts        []nodeCounts // counters from the checkpoint, reported until the first scheduling step
	elementCount          int64
	busyTime              time.Duration
	stepStartedAt         time.Time // start of the current or last scheduling step
	// A step that waits for downstream tasks is not stuck in its own code (overflow.go).
	isBlockedInStep bool
	unblockedAt     time.Time
	// The longest checkpoint pause in one step, and the longest barrier alignment.
	maxCheckpointPause, maxAlignmentTime time.Duration
	overBudgetCount                      int64 // times that the task exceeded its memory budget
	largeGroupWaitCount                  int64 // times that the task blocked until a large group could spill

	// For hot-key detection: the element count at the last check, and the decayed count of recent elements.
	elementsAtLastCheck int64
	recentElements      float64
	sampleKeys          bool // sample keys in the task's next scheduling step
	topKey              *mostFrequentKey
}

// nextStepStats returns a stepStats for the next step to fill. Two buffers alternate, so steps do not allocate.
func (b *taskStats) nextStepStats() *stepStats {
	if b.spareBuffer == nil {
		return &stepStats{}
	}
	return b.spareBuffer
}

// recordStep adds the measurements of a step.
func (b *taskStats) recordStep(r *stepResult) {
	if r.err != nil && b.lastStep != nil {
		r.stats.readProgress, r.stats.status = b.lastStep.readProgress, b.lastStep.status // a failed scheduling step leaves these two fields stale
	}
	b.lastStep, b.spareBuffer = r.stats, b.lastStep
	b.elementCount += r.measurements.elementCount
	b.maxCheckpointPause, b.maxAlignmentTime = max(b.maxCheckpointPause, r.measurements.checkpointPause), max(b.maxAlignmentTime, r.measurements.alignmentTime)
	if r.measurements.topKey != nil {
		b.sampleKeys, b.topKey = false, r.measurements.topKey
	}
}

func (b *taskStats) waitingElements(n *model.Node) int64 {
	counts := b.restoredCounts
	if b.lastStep != nil {
		counts = b.lastStep.counts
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
	v.Checkpoints.Paging.Budget, v.Checkpoints.Paging.Most = s.memory.totalBytes(), s.memory.peakResidentBytes
	for _, t := range s.tasks {
		v.addTaskStats(&t.stats)
	}
	if c := s.pendingCheckpoint; c != nil {
		v.Checkpoints.UnderWay, v.Checkpoints.WaitsFor = c.Begun, s.describeUnacknowledgedStagesLocked(c)
	}
	now := time.Now()
	for _, st := range s.stages {
		v.Stages, v.Tasks = append(v.Stages, s.stageReport(st)), append(v.Tasks, s.taskStatuses(st, now))
		v.Dropped = append(v.Dropped, st.droppedElements...)
		for to, elements := range st.elementsSentByStage {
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
	if b.lastStep == nil {
		v.addNodeCounts(b.restoredCounts)
		return
	}
	v.addNodeCounts(b.lastStep.counts)
	c, m := &v.Checkpoints, b.lastStep.spill
	c.LongestPause, c.LongestAlignment = max(c.LongestPause, b.maxCheckpointPause), max(c.LongestAlignment, b.maxAlignmentTime)
	c.Paging.Compressed += m.compressed
	c.Paging.Evicted += m.evicted
	c.Paging.Loaded += m.loaded
	c.Paging.Resident += m.residentBytes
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
		rep.Busy += t.stats.busyTime
		rep.Elements += t.stats.elementCount
		switch a := t.stats.lastStep; {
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
		if t.stats.lastStep == nil {
			continue
		}
		read := t.stats.lastStep.readProgress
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
		x := diagnostics.TaskSnapshot{Busy: t.stats.busyTime, Ended: t.finished, Out: model.MinTimestamp}
		x.TaskStatus = engine.TaskStatus{In: model.MinTimestamp, Held: model.MaxTimestamp, Due: model.MaxTimestamp}
		if a := t.stats.lastStep; a != nil {
			x.TaskStatus, x.Out = a.status, a.watermark
			x.Idle = x.Idle || a.awaitsSplits
		}
		if t.state == running && s.stepsTimeLimited && !t.stats.isBlockedInStep {
			x.InStep = min(now.Sub(t.stats.stepStartedAt), now.Sub(t.stats.unblockedAt))
		}
		tasks[i] = x
	}
	return tasks
}
