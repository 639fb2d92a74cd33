package kafka

import (
	"cmp"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/runner/diagnostics"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/kafka/internal/keygroup"
)

// sessionStats holds the statistics that a session keeps in addition to those of its groupWorkers.
type sessionStats struct {
	peakResidentBytes       int64                            // the largest spillable state in any report
	releasedCounts          map[*model.Node]engine.Counts    // counts of released key groups
	finalStageStatuses      [][]keygroup.StageStatus         // stage statuses of the key groups owned at the session's end
	droppedByStage          map[int][]runners.DroppedElement // by stage
	releasedStageReports    map[int]runners.StageReport      // sums over released key groups
	lastTransactionDuration time.Duration
	lastTransactionAt       time.Time
}

func (f *sessionStats) addReleasedKeyGroup(u *groupWorker, last bool) {
	statuses := u.stats
	if last {
		f.finalStageStatuses = append(f.finalStageStatuses, statuses)
		return
	}
	if f.releasedCounts == nil {
		f.releasedCounts, f.releasedStageReports = map[*model.Node]engine.Counts{}, map[int]runners.StageReport{}
	}
	for id, l := range statuses {
		busy, _, _ := u.timeMeter.stageTimes(id, time.Time{})
		f.releasedStageReports[id] = runners.StageReport{Elements: f.releasedStageReports[id].Elements + l.Elements, Busy: f.releasedStageReports[id].Busy + busy}
		for n, c := range l.Counts {
			c.Waiting, c.Rows = 0, 0 // these counts move to the next owner
			// The key group's next owner restores the totals of dropped elements, so subtract them here to avoid counting
			// them twice.
			c.DroppedRestored, c.WindowlessRestored = -c.Dropped, -c.Windowless
			c.Add(f.releasedCounts[n])
			f.releasedCounts[n] = c
		}
	}
}

func (f *sessionStats) recordDroppedElements(pl *plan.Plan, statuses []keygroup.StageStatus) {
	for id, l := range statuses {
		if l.Dropped == nil {
			continue
		}
		if f.droppedByStage == nil {
			f.droppedByStage = map[int][]runners.DroppedElement{}
		}
		f.droppedByStage[id] = diagnostics.RecordDroppedElements(f.droppedByStage[id], pl.Stages[id].Head, l.Dropped)
	}
}

// statusSnapshot returns a snapshot of the session.
func (s *session) statusSnapshot(now time.Time) diagnostics.Observation {
	pl := s.blocks.Plan
	m := &runners.MemberReport{App: s.App, Name: s.name, Of: s.KeyGroups, Steps: s.transactionCount.Load(), Paused: !s.flow.canRead()}
	r := runners.Report{State: runners.Starting, Now: now, Elapsed: now.Sub(s.startedAt), Endless: diagnostics.HasUnboundedSource(pl.Pipeline), Member: m, Guarantees: deliveryGuarantees(s.job.pipeline)}
	if id := s.memberID.Load(); id != nil && *id != "" { // a worker without key groups is healthy
		r.State = runners.Running
	}
	units := s.ownedGroupWorkers()
	s.mu.Lock()
	defer s.mu.Unlock()
	m.LastStep, m.LastStepAt, m.Standbys = s.stats.lastTransactionDuration, s.stats.lastTransactionAt, s.standbyReports()
	units = slices.DeleteFunc(units, func(u *groupWorker) bool { return s.workers[u.index] != u }) // released meanwhile
	groups := slices.Clone(s.stats.finalStageStatuses)
	for _, u := range units {
		m.KeyGroups = append(m.KeyGroups, runners.KeyGroupReport{Group: u.index, Restoring: !u.isOpen, Restored: u.restoredBytes.Load(), Local: u.localStoreBytes.Load(), LogBytes: u.changelogBytes, Lag: u.fetchQueue.oldestRecordAge(now), Backlog: u.backlog(), BacklogPartial: u.isBacklogPartial()})
		groups = append(groups, u.stats)
	}
	groups = slices.DeleteFunc(groups, func(statuses []keygroup.StageStatus) bool { return statuses == nil })
	diagnostics.AddCounts(&r, pl.Pipeline, func(n *model.Node) engine.Counts {
		sum := s.stats.releasedCounts[n]
		for _, statuses := range groups {
			for _, l := range statuses {
				sum.Add(l.Counts[n])
			}
		}
		return sum
	})
	for _, st := range pl.Stages {
		addStageReport(&r, st, groups, s.stats.releasedStageReports[st.ID])
		r.LastDropped = append(r.LastDropped, s.stats.droppedByStage[st.ID]...)
	}
	if p := &r.Checkpoints.Paging; s.memory != nil {
		s.stats.peakResidentBytes = max(s.stats.peakResidentBytes, p.Resident)
		p.Budget, p.Most = s.memory.Bytes, s.stats.peakResidentBytes
	}
	tasks := s.taskStatuses(&r, units)
	return diagnostics.Observation{Report: r, Tasks: tasks, Holder: s.watermarkHoldCause}
}

// receivedWatermark returns the lowest watermark received from a stage's active key groups, or MinTimestamp.
func receivedWatermark(st *plan.Stage, groups [][]keygroup.StageStatus) model.Timestamp {
	lowest := model.MaxTimestamp
	for _, statuses := range groups[:min(1, len(groups))] {
		for _, m := range statuses[st.ID].Others {
			if !m.Idle {
				lowest = min(lowest, m.Watermark)
			}
		}
	}
	if lowest == model.MaxTimestamp {
		return model.MinTimestamp
	}
	return lowest
}

// addStageReport adds a stage to r, and sets the watermark in the report of the stage's head transform.
func addStageReport(r *runners.Report, st *plan.Stage, groups [][]keygroup.StageStatus, released runners.StageReport) {
	stage := runners.StageReport{Transforms: []string{st.Head.Name}, Line: st.Head.Site.String(), Tasks: len(groups), Watermark: model.MaxTimestamp, Elements: released.Elements, Busy: released.Busy}
	for _, n := range st.Body {
		stage.Transforms = append(stage.Transforms, n.Name)
	}
	src, idle, highest := new(runners.SourceReport), len(groups) == 0, model.MinTimestamp
	if i := slices.IndexFunc(r.Sources, func(s runners.SourceReport) bool { return s.Name == st.Head.Name }); i >= 0 {
		src = &r.Sources[i]
	}
	for _, statuses := range groups {
		l := statuses[st.ID]
		switch {
		case l.Watermark == model.MaxTimestamp:
			stage.Ended++
		case l.Idle:
			idle, highest = true, max(highest, l.Watermark)
		default:
			stage.Watermark = min(stage.Watermark, l.Watermark)
		}
		stage.Elements += l.Elements
		p := &r.Checkpoints.Paging
		p.Evicted, p.Loaded, p.Compressed, p.Resident = p.Evicted+l.Spill.Evicted, p.Loaded+l.Spill.Loaded, p.Compressed+l.Spill.Compressed, p.Resident+l.Spill.Resident
		src.Done, src.Total, src.Waiting = src.Done+l.Done, src.Total+l.Total, src.Waiting+l.Waiting
		for _, x := range l.Splits {
			src.Splits = append(src.Splits, runners.SplitReport{ID: x.ID, Done: x.Done, Total: x.Total, Watermark: x.Watermark, Idle: x.Idle, Elements: x.Read})
		}
	}
	if idle && stage.Watermark == model.MaxTimestamp {
		highest = max(highest, receivedWatermark(st, groups))
		stage.Watermark = highest
	}
	slices.SortFunc(src.Splits, func(a, b runners.SplitReport) int { return cmp.Or(len(a.ID)-len(b.ID), cmp.Compare(a.ID, b.ID)) })
	r.Stages, src.Watermark = append(r.Stages, stage), stage.Watermark
	for i := range r.Tables {
		if table := engine.QueryableTableInfoOf(st.Head); table != nil && table.Table == r.Tables[i].Name {
			r.Tables[i].Watermark = stage.Watermark
		}
	}
	for i := range r.Groupings {
		if r.Groupings[i].Name == st.Head.Name {
			r.Groupings[i].Watermark = stage.Watermark
		}
	}
}
