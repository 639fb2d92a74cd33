package pgio

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/transforms"
)

type textChange = Change[[]sql.NullString]

// A memberSource is the source of one table of a [SlotGroup]. It can fall back to a slot of its own.
// It implements the interfaces of package sourcegroup.
type memberSource struct {
	*capture
	alone            *cdcSource[[]sql.NullString] // reads the table through a slot of its own
	group            *SlotGroup
	index            int // in group.members
	sharing          Sharing
	namesPublication bool // Options.Publication was set

	// predecessor is the position of the source that this one replaces, or nil. Dropped has those of all dropped sources.
	predecessor *memberPosition
	dropped     []memberPosition
}

// A memberPosition is the stored form of a member's progress. With a slot of its own, that is a plain position.
type memberPosition struct {
	position
	// SharedSlot is the name of the group's slot, or "" if the table has its own.
	SharedSlot string `json:"shared_slot,omitempty"`
	// Unread is set instead of all other fields until the group has read the table.
	Unread bool `json:"unread,omitempty"`
}

func (p memberPosition) toSplit() source.Split {
	b, _ := json.Marshal(p) // cannot fail for these field types
	return source.Split{ID: "slot", Position: b}
}

func parseMemberPosition(s source.Split) (p memberPosition, err error) {
	if err := json.Unmarshal(s.Position, &p); err != nil || p.LSN == 0 && !p.Unread {
		return p, fmt.Errorf("invalid position %q", s.Position)
	}
	return p, nil
}

func (m *memberSource) read(p *model.Pipeline) model.PCollection[textChange] {
	return transforms.Read(p, source.Source[textChange](m))
}

// BeginAttempt replaces the attempt once for each member, which is harmless because none has used it yet.
func (m *memberSource) BeginAttempt(resumable bool) {
	m.group.attempt.Store(newGroupAttempt(m.group.members, resumable))
}

func (m *memberSource) EndAttempt() {
	if a := m.group.attempt.Swap(nil); a != nil {
		a.stop()
	}
}

func (m *memberSource) Hold() bool    { return m.group.attempt.Load().hold(m.index) }
func (m *memberSource) Release() bool { return m.group.attempt.Load().release(m.index) }

func (m *memberSource) NeedsSnapshot(saved []source.Split) bool {
	return saved == nil && m.sharing != ShareNever
}

// sharingAttempt returns nil if the table must have a slot of its own.
func (m *memberSource) sharingAttempt() *groupAttempt {
	a := m.group.attempt.Load()
	if a == nil || a.resumable && m.sharing == ShareNever {
		return nil
	}
	return a
}

// Splits only checks the declaration of a table that shares the slot. The group creates the slot once it knows all tables.
func (m *memberSource) Splits(ctx context.Context, hint int) ([]source.Split, error) {
	a := m.sharingAttempt()
	if a == nil {
		return m.alone.Splits(ctx, hint)
	}
	db, err := m.connect(ctx, false)
	if err != nil {
		return nil, m.wrapError(err)
	}
	defer db.close()
	if _, err := m.describeTable(ctx, db); err != nil {
		return nil, m.wrapError(m.failOnDoubt(err))
	}
	a.expectSnapshot()
	return []source.Split{memberPosition{Unread: true}.toSplit()}, nil
}

func (m *memberSource) Open(ctx context.Context, split source.Split) (source.Reader[textChange], error) {
	r, err := m.openUnchecked(ctx, split)
	if err != nil || m.checkTexts == nil {
		return r, err
	}
	return &checkingReader{Reader: r, check: m.checkTexts}, nil
}

// errOwnSlot leaves the choice to the user, because a move leaves a slot behind, which retains WAL until it is dropped.
var errOwnSlot = errors.New("the table has a replication slot of its own, so results can show part of a transaction; " +
	"to move it to the job's shared slot, add share_slot = true to the table; to keep its slot, add share_slot = false")

func (m *memberSource) openUnchecked(ctx context.Context, split source.Split) (source.Reader[textChange], error) {
	p, err := parseMemberPosition(split)
	if err != nil {
		return nil, m.wrapError(err)
	}
	if m.group.attempt.Load() != nil {
		m.ReleaseDropped(ctx)
	}
	a := m.sharingAttempt()
	hasOwnSlot := p.SharedSlot == "" && !p.Unread
	if a != nil && (!hasOwnSlot || m.sharing == ShareAlways) {
		return a.join(ctx, m.index, p), nil
	}

	switch {
	case a != nil:
		return nil, transforms.Permanent(m.wrapError(errOwnSlot))
	case p.Unread:
		own, err := m.alone.Splits(ctx, 1)
		if err != nil {
			return nil, err
		}
		split = own[0]
	case !hasOwnSlot:
		m.rereadNow(ctx, &p.position, &doubt{reason: "the table leaves the shared slot " + p.SharedSlot + "; drop that slot once no table uses it"})
		split = p.position.toSplit()
	}
	if a := m.group.attempt.Load(); a != nil {
		a.stayOutside(ctx)
	}
	return m.alone.Open(ctx, split)
}

func (m *memberSource) Acknowledge(ctx context.Context, left []source.Split) error {
	for _, split := range left {
		p, err := parseMemberPosition(split)
		switch a := m.group.attempt.Load(); {
		case err != nil:
			err = m.wrapError(err)
		case p.SharedSlot == "" && !p.Unread:
			err = m.capture.Acknowledge(ctx, []source.Split{split})
		case a != nil:
			err = a.acknowledge(ctx, p)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// A memberReader emits the changes that its group hands to one table.
type memberReader struct {
	attempt *groupAttempt
	index   int
	state   memberState // after the emitted changes
	spare   []timedChange
	// backlogMark is the number of the reader's request to mark the backlog.
	backlogMark int
}

// Read ignores the limit, because a barrier must follow all changes that the member has received.
func (r *memberReader) Read(_ context.Context, _ int, emit func(*textChange, model.Timestamp)) (source.Status, error) {
	changes, state, err := r.attempt.take(r.index, r.spare)
	if err != nil {
		return source.Status{}, err
	}
	for i := range changes {
		emit(&changes[i].textChange, changes[i].at)
	}
	r.state = state
	clear(changes)
	r.spare = changes[:0]
	if len(changes) > 0 {
		return source.Status{}, nil
	}
	return source.Status{ResumeAfter: standbyStatusInterval}, nil
}

func (r *memberReader) WakeBy(wake func())         { r.attempt.setWake(r.index, wake) }
func (r *memberReader) Position() source.Split     { return r.state.position.toSplit() }
func (r *memberReader) Watermark() model.Timestamp { return r.state.position.Time }
func (r *memberReader) Progress() source.Progress  { return r.state.progress }

// CaughtUp implements [source.CaughtUp]. A member also waits while the group reads another table, which must not count
// as the end of its initial load.
func (r *memberReader) CaughtUp() (time.Duration, bool) {
	if r.state.endSeenAt.IsZero() {
		return 0, false
	}
	return time.Since(r.state.endSeenAt), true
}

func (r *memberReader) MarkBacklog(context.Context) error {
	r.backlogMark = r.attempt.requestBacklogMark()
	return nil
}

func (r *memberReader) BacklogRead() bool { return r.state.backlogRead >= r.backlogMark }

// Close does nothing, because the other members may still need the stream.
func (r *memberReader) Close() error { return nil }
