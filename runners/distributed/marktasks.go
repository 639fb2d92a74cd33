package distributed

import (
	"fmt"
	"slices"

	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/runner/blocks"
	"github.com/millrace/millrace/model"
)

// This file receives and sends the marks of a stage's key groups.

// A taskMarks is the markRecord of an open task.
type taskMarks struct {
	markRecord
	byFeed  [][]markStatus // the values of Received; nil for a feed without marks
	isDirty bool
}

// feedName identifies a feed across edits, which may change its index.
func feedName(f plan.StageInput) string { return fmt.Sprint(f.Port, " ", f.From.Head.Name) }

// restoreMarks passes the saved marks to a task that has just been opened.
func (b *keyedBundle) restoreMarks(g int, t *keyGroupTask) error {
	s := b.w.job.Plan.Stages[b.Stage]
	isTracked := func(f plan.StageInput) bool { return b.marks.tracks(s, f.Port) }
	if !b.marks.sendsMarks(b.Stage) && !slices.ContainsFunc(s.Feeds, isTracked) {
		return nil
	}
	notes, err := b.bundle.readNotes(b.transformID, g)
	if err != nil {
		return err
	}
	attempt := b.attemptOf(b.bundle)
	saved, err := decodeMarkRecord(notes, attempt)
	if err != nil {
		return err
	}

	hasRestarted := saved.Attempt != attempt
	t.marks = &taskMarks{
		markRecord: markRecord{Attempt: attempt, Sent: saved.Sent, Received: map[string][]markStatus{}},
		byFeed:     make([][]markStatus, len(s.Feeds)),
	}
	for feed, f := range slices.Backward(s.Feeds) { // side inputs first, since the main input may need them
		if !isTracked(f) {
			continue
		}
		t.marks.byFeed[feed] = slices.Repeat([]markStatus{initialMarkStatus}, b.w.job.Groups)
		t.marks.Received[feedName(f)] = t.marks.byFeed[feed]

		isUnbounded := b.marks.isUnboundedFeed(f)
		statuses := saved.Received[feedName(f)]
		if statuses == nil && !isUnbounded && hasMissedRelay(notes, feed, t.isNew) {
			statuses = slices.Repeat([]markStatus{{int64(model.MinTimestamp), true}}, b.w.job.Groups)
		}
		for group, status := range statuses {
			if hasRestarted && isUnbounded && status.Watermark < int64(finalSourceWatermark) {
				status.Loaded = false
			}
			if err := t.applyMark(mark{feed, group, status}); err != nil {
				return err
			}
		}
	}
	t.marks.isDirty = hasRestarted
	return nil
}

// hasMissedRelay reports whether the mark of a bounded feed that is not in the markRecord will never arrive.
func hasMissedRelay(notes []string, feed int, isNewTask bool) bool {
	switch {
	case len(notes) == 0:
		return !isNewTask
	case notes[0] == loadPending:
		return slices.Contains(notes, string(mark{feed: feed, group: allGroups}.encode()[:markSenderBytes]))
	}
	return true
}

func (t *keyGroupTask) receiveMark(encoded []byte) error {
	m, err := decodeMark(encoded)
	if err != nil {
		return err
	}
	if t.marks == nil || m.feed >= len(t.marks.byFeed) {
		return errCorruptMark
	}
	return t.applyMark(m)
}

func (t *keyGroupTask) applyMark(m mark) error {
	statuses := t.marks.byFeed[m.feed]
	for group, before := range statuses {
		now := before.merge(m.markStatus)
		if m.group != group && m.group != allGroups || now == before {
			continue
		}
		statuses[group] = now
		t.marks.isDirty = true
		if err := t.ProcessUpstreamWatermark(m.feed, group, blocks.Mark{Watermark: model.Timestamp(now.Watermark), Loaded: now.Loaded}); err != nil {
			return err
		}
	}
	return nil
}

// hasLoaded reports whether the task has emitted the results of its initial load.
func (t *keyGroupTask) hasLoaded() bool {
	for _, statuses := range t.marks.byFeed {
		if slices.ContainsFunc(statuses, func(s markStatus) bool { return !s.Loaded }) {
			return false
		}
	}
	return t.OutputWatermarkStatus().Loaded || !t.EngineTask().LoadStatus().HasWaitingElements
}

// sendAndSaveMarks ends a task's bundle, whose output must have been sent.
func (b *keyedBundle) sendAndSaveMarks(g int, t *keyGroupTask, watermark model.Timestamp) error {
	m := t.marks
	if m == nil {
		return nil
	}
	now := m.Sent.merge(markStatus{int64(watermark), t.hasLoaded()})
	if now != m.Sent && b.marks.sendsMarks(b.Stage) {
		if err := b.bundle.sendMarks(b.marks, b.outs, b.Stage, g, m.Sent, now); err != nil {
			return err
		}
		m.Sent = now
		m.isDirty = true
	}
	if !m.isDirty {
		return nil
	}
	m.isDirty = false
	return b.bundle.saveMarkRecord(b.transformID, g, m.markRecord)
}
