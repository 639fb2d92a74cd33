package keygroup

import (
	"fmt"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/model"
)

// This file holds back the output of all sinks while an SQL expression fails on a row, so that no sink commits a result that
// lacks the row. The key groups keep committing their state, because the row's retraction may depend on that.
//
// A stage's output is lacking if the stage has a failing row, or if its input is lacking. That status travels with the
// watermarks, which follow the elements, so it is cleared only after the corrected results have reached the sinks. It is
// set by a notice that precedes the elements.

// A completeness is the part of a [watermarkStatus] that says whether a stage's output lacks a row.
type completeness uint8

const (
	unstated completeness = iota // the status leaves the completeness as it was
	complete
	lacking
)

// heldRecordsValueName names an optional value in the changelog, which has the results of [SinkRecords.Take].
const heldRecordsValueName = "held"

// heldOutputWarningDelay is longer than any single row may fail.
const heldOutputWarningDelay = 2 * time.Minute

// SinkRecords has the records of the sinks that write in the runner's transactions.
type SinkRecords interface {
	// Take removes the records that were collected for the next transaction, and returns their encoding.
	Take() ([]byte, error)
	// PutBack inserts concatenated results of Take before the collected records.
	PutBack(encoded []byte) error
}

// heldOutput is the state of a key group's hold on its sinks.
type heldOutput struct {
	isHeld   bool
	records  []byte
	warnFrom model.Timestamp
}

func (s *stage) isLackingAnywhere() bool {
	return slices.ContainsFunc(s.watermarksByKeyGroup, func(m watermarkStatus) bool { return m.completeness == lacking })
}

// completenessOf returns the status of the output that a stage produces now. Sources and sinks have none.
func (g *Group) completenessOf(s *stage) completeness {
	if s.reader != nil || s.task == nil {
		return unstated
	}
	isInputLacking := func(f plan.StageInput) bool { return g.stages[f.From.ID].isLackingAnywhere() }
	if g.failing.HasRows(s.ID) || slices.ContainsFunc(s.Feeds, isInputLacking) {
		return lacking
	}
	return complete
}

// announceLackingOutput is called before a stage sends elements.
func (g *Group) announceLackingOutput(s *stage) {
	if s.lastBroadcastWatermark.completeness == lacking || g.completenessOf(s) != lacking {
		return
	}
	notice := initialWatermarkStatus
	notice.completeness = lacking
	for to := range g.plan.Groups { // a broadcast would follow the elements of its transaction
		g.sendFrame(to, frame{watermarkFrame, s.ID, g.index, appendWatermarkStatuses(nil, notice)})
	}
	s.lastBroadcastWatermark = notice
}

// mustAnnounceCompleteness reports whether the status of a stage must be sent even if no other key group consumes its output.
func (g *Group) mustAnnounceCompleteness(s *stage) bool {
	announced := s.lastBroadcastWatermark.completeness
	if announced == unstated { // by this owner
		announced = s.watermarksByKeyGroup[g.index].completeness
	}
	return (announced == lacking) != (s.outputWatermark.completeness == lacking)
}

// mustHoldOutput reports whether the results of the application may lack a row.
func (g *Group) mustHoldOutput() bool {
	return slices.ContainsFunc(g.stages, func(s *stage) bool { return s.isLackingAnywhere() || g.failing.HasRows(s.ID) })
}

// holdOrReleaseRecords is called after all stages have finished their bundles.
func (g *Group) holdOrReleaseRecords() error {
	h := &g.held
	wasHeld := h.isHeld
	h.isHeld = g.mustHoldOutput()
	if !h.isHeld {
		return g.releaseRecords()
	}

	if !wasHeld {
		h.warnFrom = g.now.Add(heldOutputWarningDelay)
	}
	if g.now >= h.warnFrom && g.index == 0 {
		h.warnFrom = g.now.Add(heldOutputWarningDelay)
		g.plan.Log.Warn("no results are committed, because at every moment an SQL expression fails on some row", "to do", heldOutputAdvice)
	}

	if g.host.SinkRecords != nil {
		records, err := g.host.SinkRecords.Take()
		if err != nil {
			return err
		}
		h.records = append(h.records, records...)
		g.changelog.entry.Append(heldRecordsValueName, records)
	}

	// A full buffer pauses the sources, so the correction would never be read.
	isFull := len(h.records) >= maxSinkBufferBytes || g.isSinkBufferFull()
	if isFull && !g.host.ReadsNoInput {
		return fmt.Errorf("key group %d has held back %d MiB of results while an SQL expression fails on a row, and can hold no more; %s",
			g.index, maxSinkBufferBytes>>20, heldOutputAdvice)
	}
	return nil
}

const heldOutputAdvice = "make the expression accept every row, as with nullif or try_cast, or add SET on_error = 'skip'; then run millrace upgrade, with -quarantine-after 1 for the old program"

func (g *Group) releaseRecords() error {
	if len(g.held.records) == 0 {
		return nil
	}
	if err := g.host.SinkRecords.PutBack(g.held.records); err != nil {
		return MarkPermanent(err)
	}
	g.held.records = nil
	g.changelog.entry.Set(heldRecordsValueName, nil)
	return nil
}
