package pgio

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/util/ctxlog"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/transforms"
)

// A groupStream reads the slot of a [SlotGroup] with a sharedReader, and publishes the changes by table.
type groupStream struct {
	attempt *groupAttempt
	tables  []*groupTable // the members that use the slot
	reader  *sharedReader
	// pendingCount is the number of unpublished changes, and backlogMark the last request that the reader has handled.
	pendingCount, backlogMark int
}

// A groupTable is the stream's part of a member.
type groupTable struct {
	*memberSource
	pending []timedChange
	state   memberState // after the pending changes
	// hasRows is set once the table has had a complete snapshot.
	hasRows bool
}

// run reads until ctx is cancelled or an error occurs.
func (s *groupStream) run(ctx context.Context) error {
	slot, err := s.chooseSlot()
	if err != nil {
		return transforms.Permanent(err)
	}
	if !s.attempt.resumable {
		remove, err := makeTemporary(ctx, slot, s.tables)
		if err != nil {
			return slot.wrapError(err)
		}
		defer remove()
	}
	if err := s.openReader(ctx, slot); err != nil {
		return err
	}
	defer s.reader.Close()
	s.attempt.slot.Store(slot)

	for ctx.Err() == nil {
		if err := s.readTransactions(ctx); err != nil {
			return err
		}
	}
	return ctx.Err()
}

// chooseSlot returns the capture of the slot that the tables already share. If there is none, or a table has left the group
// with that slot, it is the first table's.
func (s *groupStream) chooseSlot() (*capture, error) {
	first := slices.MinFunc(s.tables, func(a, b *groupTable) int { return cmp.Compare(a.Slot, b.Slot) })
	o := first.Options
	if former := s.formerSharedSlot(); former != "" && !s.isTakenOutside(former) {
		o.Slot = former
	}
	if !first.namesPublication {
		o.Publication = o.Slot
	}
	o.Table = ""
	o.Reread = ""

	if s.isTakenOutside(o.Slot) {
		return nil, first.wrapError(errors.New("a table that does not share the job's slot has a slot with the same name; give one of the two another slot"))
	}
	slot := newSlotCapture(o)
	slot.storesRows = true
	return slot, nil
}

// isTakenOutside reports whether a member that does not share the group's slot has a slot with the given name.
func (s *groupStream) isTakenOutside(slot string) bool {
	return slices.ContainsFunc(s.attempt.sources, func(m *memberSource) bool {
		return m.Slot == slot && !slices.ContainsFunc(s.tables, func(t *groupTable) bool { return t.memberSource == m })
	})
}

// firstOnSharedSlot returns a table whose position is in a shared slot, or nil.
func (s *groupStream) firstOnSharedSlot() *groupTable {
	for _, t := range s.tables {
		if t.state.position.SharedSlot != "" {
			return t
		}
	}
	return nil
}

func (s *groupStream) openReader(ctx context.Context, slot *capture) error {
	src := &sharedSource{capture: slot}
	for _, t := range s.tables {
		c := *t.capture
		c.Slot = slot.Slot
		c.Publication = slot.Publication
		c.slotUse = slot.slotUse
		c.sharesSlot = true
		src.tables = append(src.tables, &c)
		t.hasRows = !t.state.position.Unread
	}
	positions, err := s.startPositions(ctx, src)
	if err != nil {
		return err
	}
	s.warnOfFormerSlots(ctx, slot.Slot)
	s.unpublishRemovedTables(ctx, src)
	s.reader = src.newReader(positions, false)
	s.reader.WakeBy(s.attempt.wake)
	return nil
}

// startPositions returns the position of each table in the shared slot. A table that is new to that slot is read again.
func (s *groupStream) startPositions(ctx context.Context, src *sharedSource) ([]position, error) {
	lead := s.firstOnSharedSlot()
	if i := slices.IndexFunc(s.tables, func(t *groupTable) bool { return t.hasRows }); lead == nil && i >= 0 {
		lead = s.tables[i]
	}
	if lead == nil {
		return s.createSlot(ctx, src)
	}

	var positions []position
	for i, t := range s.tables {
		stored := t.state.position
		p := stored.position
		if stored.SharedSlot != src.Slot {
			p = lead.state.position.forAnotherTable()
			p.RereadAt = p.LSN
			p.Time = max(p.Time, stored.Time)
			p.Reread = t.Reread
			p.HashesGoKeys = stored.HashesGoKeys || stored.Unread
			s.logJoining(ctx, t, src.Slot)
		}
		if c := src.tables[i]; c.rereadIsRequested(p) {
			c.rereadNow(ctx, &p, rereadRequested)
		}
		positions = append(positions, p)
	}
	return positions, nil
}

func (s *groupStream) createSlot(ctx context.Context, src *sharedSource) ([]position, error) {
	positions, err := src.createPublicationAndSlot(ctx, nil, src.tables...)
	if err != nil && !isTransient(err) {
		err = transforms.Permanent(src.failOnDoubt(err))
	}
	for i := range positions {
		positions[i].HashesGoKeys = true
	}
	return positions, src.wrapError(err)
}

func (s *groupStream) logJoining(ctx context.Context, t *groupTable, shared string) {
	log := ctxlog.FromContext(ctx)
	former := cmp.Or(t.state.position.SharedSlot, t.Slot)
	if !t.hasRows || former == shared || s.isTakenOutside(former) {
		log.Info("reading a table that is new to the shared slot", "table", t.Table, "slot", shared)
		return
	}
	t.warnOfMove(ctx, former, shared)
}

func (t *groupTable) warnOfMove(ctx context.Context, former, shared string) {
	ctxlog.FromContext(ctx).Warn("the table moves to the shared slot, and is read again", "table", t.Table, "slot", shared,
		"to do", fmt.Sprintf("after the next checkpoint, run SELECT pg_drop_replication_slot('%s'), because the former slot retains WAL", former))
}

// readTransactions publishes the next whole transactions, or waits for some.
func (s *groupStream) readTransactions(ctx context.Context) error {
	r := s.reader
	if mark := int(s.attempt.backlogMarks.Load()); mark > s.backlogMark {
		s.backlogMark = mark
		if err := r.MarkBacklog(ctx); err != nil {
			return err
		}
	}
	status, err := r.Read(ctx, maxBatchRows, s.addChange)
	if err != nil {
		return err
	}
	if !r.pos.Streaming { // the connection has failed before the first row
		return nil
	}

	var endSeenAt time.Time
	if now := time.Now(); status.ResumeAfter > 0 {
		if ago, known := r.CaughtUp(); known {
			endSeenAt = now.Add(-ago)
		}
	}
	progress := r.Progress()
	for i, t := range s.tables {
		t.state.position = memberPosition{position: r.positions[i], SharedSlot: r.Slot}
		t.state.progress = progress
		t.state.endSeenAt = endSeenAt
		t.hasRows = true
		if r.BacklogRead() {
			t.state.backlogRead = s.backlogMark
		}
	}
	s.publish(true)

	// Nothing is ever read again from a temporary slot, so it need not retain WAL.
	if stream := r.streamConfirmation.Load(); stream != nil && !s.attempt.resumable {
		stream.advance(r.pos)
	}
	if status.ResumeAfter > 0 {
		select {
		case <-s.attempt.wakeStream:
		case <-ctx.Done():
		case <-time.After(status.ResumeAfter):
		}
	}
	return nil
}

func (s *groupStream) addChange(c *tableChange, at model.Timestamp) {
	t := s.tables[c.table]
	typed := textChange{Op: c.change.Op, Missing: c.change.Missing, LSN: c.change.LSN, KeyHash: c.change.KeyHash}
	switch {
	case typed.Op == markState || typed.Op == checkState: // a member's position is dropped together with its rows
		return
	case typed.Op == endReread:
		t.hasRows = true
	case typed.Op == rereadRow && !t.hasRows: // as in a first snapshot, the rows are also valid for earlier events
		at = 0
	}
	if !typed.Op.appliesToAllRows() {
		typed.Row = moveRow[[]sql.NullString](c.change.Row)
		if stored := t.state.position; t.alone.hashGoKey != nil && (stored.HashesGoKeys || stored.Unread) {
			typed.KeyHash = t.alone.hashGoKey(typed.Row)
		}
	}
	t.pending = append(t.pending, timedChange{typed, at})
	s.pendingCount++
	if s.pendingCount >= 2*maxQueuedChanges {
		s.publishPart()
	}
}

// publishPart publishes the beginning of a snapshot or of a large transaction, to bound memory.
func (s *groupStream) publishPart() {
	progress := s.reader.Progress()
	progress.Done = min(progress.Done, progress.Total-1) // without a lag, the tables would count as loaded
	for _, t := range s.tables {
		t.state.progress = progress
		t.state.endSeenAt = time.Time{}
	}
	s.publish(false)
}

func (s *groupStream) publish(betweenTransactions bool) {
	s.attempt.publish(s.tables, betweenTransactions)
	s.pendingCount = 0
}
