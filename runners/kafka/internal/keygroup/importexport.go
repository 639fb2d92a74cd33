package keygroup

import (
	"slices"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/runner/blocks"
	"github.com/millrace/millrace/internal/runner/totals"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/runners/kafka/internal/changelog"
)

// This file imports a key group's state from another runner, and exports it to another runner. No records are in flight
// during either operation.

// A SourceProgress is the read progress of a source.
type SourceProgress struct {
	// Left holds the unfinished splits. Known are the IDs of all splits that a growing source has had.
	Left      []source.Split
	Known     []string
	Watermark model.Timestamp
	// LastWatermark is the highest watermark with which a split has ended, or nil; see [engine.LastWatermark].
	LastWatermark *model.Timestamp
}

// An ImportSource is state saved by another runner. Its methods report false for transforms that are new.
type ImportSource interface {
	State(s *plan.Stage, group int) (blocks.ImportedState, bool)
	// Calls returns the state of elements with pending asynchronous calls.
	Calls() blocks.ImportedState
	Reading(s *plan.Stage) (SourceProgress, bool)
	// Written returns the checkpoint number of the sink's last Prepare call.
	Written(sink *model.Node) (uint64, bool)
	Totals() totals.ByTransform
}

// Import returns the initial snapshot of a key group that resumes from another runner's state.
func Import(job *blocks.Job, index int, checkpoint ImportSource) (*Snapshot, error) {
	var e changelog.Entry
	if calls, err := job.PendingCallsOf(checkpoint.Calls(), index); err != nil {
		return nil, err
	} else if calls != nil {
		e.Set("calls", mustEncodeJSON(calls))
	}
	var placed []placement
	for _, planned := range job.Plan.Stages {
		s := &stage{Stage: planned}
		if spec, reads := s.Head.Spec.(engine.SourceSpec); reads {
			if r, ok := checkpoint.Reading(planned); ok {
				p := placement{spec, firstKeyGroup(spec, placed, job.Groups), len(r.Left)}
				placed = append(placed, p)
				importSourceProgress(&e, s, p, r, index, job.Groups)
			}
		} else if sink, _ := bufferedSinkOf(planned); sink != nil {
			if number, ok := checkpoint.Written(sink); ok {
				e.Set(s.valueName("sink"), mustEncodeJSON(savedSinkState{Written: true, Number: number}))
			}
		} else if from, ok := checkpoint.State(planned, index); ok {
			log, err := job.ImportState(s.ID, index, from)
			if err != nil {
				return nil, err
			}
			e.Set(s.valueName("state"), log)
		}
	}
	importTotals(&e, checkpoint.Totals(), index)
	return &Snapshot{Step: 1, Values: e}, nil
}

func importSourceProgress(e *changelog.Entry, s *stage, p placement, r SourceProgress, index, groups int) {
	saved := savedReaderState{Dealt: true, Watermark: int64(r.Watermark)}
	var assigned []source.Split
	for n, x := range r.Left {
		if p.owner(n, groups) == index {
			assigned = append(assigned, x)
		}
	}
	if index == 0 {
		saved.Listed, saved.Count = true, len(r.Left)
		saved.First = p.first
		for _, id := range r.Known {
			saved.Known = append(saved.Known, []byte(id))
		}
	}
	e.Set(s.valueName("splits"), append(mustEncodeJSON(toStoredSplits(assigned)), '\n'))
	e.Set(s.valueName("reader"), mustEncodeJSON(saved))
	if r.LastWatermark != nil {
		e.Set(s.valueName(lastWatermarkValueName), mustEncodeJSON(int64(*r.LastWatermark)))
	}
}

// takeImportedCalls returns the pending asynchronous calls that Import saved, or nil. It deletes them from the
// changelog in the first commit batch, which also contains their results.
func (g *Group) takeImportedCalls() (calls *blocks.PendingCalls, err error) {
	if err = g.changelog.readValue("calls", &calls); calls != nil {
		delete(g.changelog.lastLoggedValues, "calls")
		g.changelog.entry.Set("calls", nil)
	}
	return calls, err
}

// AreSinksCommitted reports whether the sinks have committed all elements that they have received.
func (g *Group) AreSinksCommitted() bool {
	if g.mustHoldOutput() { // the sinks cannot commit, and the failing row prevents the export
		return true
	}
	return !slices.ContainsFunc(g.stages, func(s *stage) bool {
		return s.sinkBuf != nil && (s.sinkBuf.hasAtLeast(1) || s.sinkBuf.saved.Prepared != nil || !s.sinkBuf.saved.Written)
	})
}

// An ExportTarget receives a key group's state for export to another runner.
type ExportTarget interface {
	// Groups returns the number of key groups that the exported state is divided into.
	Groups() int
	State(s *plan.Stage, of blocks.ExportedState) error
	Reading(s *plan.Stage, r SourceProgress)
	Written(number uint64)
	AddTotals(totals.ByTransform)
}

// Export passes the key group's state to f. The key group must have no in-flight records, and be unchanged since its last
// commit batch.
func (g *Group) Export(f ExportTarget) error {
	f.AddTotals(g.exportTotals())
	for _, s := range g.stages {
		g.host.Enter(s.ID)
		switch r := s.reader; {
		case s.sinkBuf != nil:
			f.Written(s.sinkBuf.saved.Number)
		case r == nil:
			exported, err := s.task.ExportState(f.Groups())
			if err == nil {
				err = f.State(s.Stage, exported)
			}
			if err != nil {
				return err
			}
		case r.saved.Dealt:
			read := SourceProgress{Left: append(fromStoredSplits(r.saved.Left), r.unopenedSplits()...), Watermark: s.outputWatermark.Watermark}
			for _, id := range r.saved.Known {
				read.Known = append(read.Known, string(id))
			}
			if s.lastWatermark > model.MinTimestamp {
				read.LastWatermark = new(s.lastWatermark)
			}
			f.Reading(s.Stage, read)
		}
	}
	return nil
}
