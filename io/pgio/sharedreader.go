package pgio

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/jackc/pglogrepl"

	"github.com/millrace/millrace/internal/util/ctxlog"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
)

// A sharedReader is the reader of a sharedSource. The embedded reader has the first table's position, except that its
// RereadAt is set if that of any table is.
type sharedReader struct {
	reader
	source      *sharedSource
	positions   []position
	marked      bool // see sharedPosition
	started     bool
	lastEmitted model.Timestamp
}

// Read exceeds the limit, and waits for the server, as far as is needed to reach a boundary.
func (r *sharedReader) Read(ctx context.Context, limit int, emit func(*tableChange, model.Timestamp)) (source.Status, error) {
	// A checkpoint before the snapshot of a table would commit results without its rows.
	atBoundary := r.pos.Streaming
	if !r.started {
		r.emitStateMarkers(emit)
		atBoundary = r.pos.isComplete()
	}
	var element tableChange
	for n := 0; n < limit || !atBoundary; {
		if r.session == nil {
			positions := slices.Clone(r.positions)
			r.startSession(ctx, r.source.tables[0], func(ctx context.Context, s *session) error { return r.source.run(ctx, s, positions) })
		}
		var b *batch
		var open bool
		if atBoundary {
			b, open = r.receiveBatch(n == 0)
		} else {
			select {
			case b, open = <-r.session.batches:
			case <-ctx.Done():
				return source.Status{}, ctx.Err()
			}
		}
		switch {
		case !open && r.resolvableDoubt(r.session.err) != nil:
			// Part of a transaction or snapshot cannot be emitted again, but a reread of all tables corrects it.
			r.scheduleRereads(ctx, r.session.err, !atBoundary && n > 0)
			continue
		case !open && !atBoundary && r.pos.RereadAt != 0 && isTransient(r.session.err) && r.reconnects < maxReconnects:
			ctxlog.FromContext(ctx).Warn("reading from PostgreSQL failed; restarting the reread", "slot", r.Slot, "error", r.session.err)
			r.reconnects++
			r.stopSession()
			if n > 0 {
				r.scheduleRereads(ctx, streamLost("a reread was interrupted"), true)
			}
			continue
		case !open && !atBoundary && (r.pos.RereadAt != 0 || n > 0 && errors.Is(r.session.err, errSlotInUse)):
			return source.Status{}, r.wrapError(r.session.err)
		case !open && !atBoundary && n > 0: // reconnecting would repeat the emitted part
			return source.Status{}, r.wrapError(fmt.Errorf("reading stopped within the snapshot or a large transaction, so the job must restart from its last checkpoint: %w", r.session.err))
		case !open:
			return r.reconnect(ctx)
		case b == nil && n == 0 && r.caughtUp():
			r.reportAvailability(ctx, nil)
			return source.Status{ResumeAfter: pollInterval}, nil
		case b == nil:
			return source.Status{}, nil
		}
		for i := range b.items {
			element = tableChange{b.items[i].table, b.items[i].Change}
			r.lastEmitted = max(r.lastEmitted, b.items[i].timestamp)
			emit(&element, b.items[i].timestamp)
		}
		n += len(b.items)
		atBoundary = b.boundary != nil || atBoundary && len(b.items) == 0
		if b.boundary != nil {
			r.positions = b.boundary
			r.pos = b.boundary[0]
			r.reconnects = 0
			r.reportAvailability(ctx, nil)
		}
	}
	return source.Status{}, nil
}

// emitStateMarkers checks the marker of each table whose stored rows are relied on, and sets the others.
func (r *sharedReader) emitStateMarkers(emit func(*tableChange, model.Timestamp)) {
	for i, p := range r.positions {
		op := markState
		if r.marked && p.isComplete() {
			op = checkState
		}
		emit(&tableChange{i, Change[any]{Op: op}}, r.pos.Time)
	}
	r.started = true
	r.marked = true
}

// scheduleRereads ends the session, so that the next one reads the tables again that the doubt in err concerns.
func (r *sharedReader) scheduleRereads(ctx context.Context, err error, allTables bool) {
	r.stopSession()
	d := r.resolvableDoubt(err)
	named, _ := errors.AsType[*tableError](err)
	for i, c := range r.source.tables {
		p := &r.positions[i]
		p.Time = max(p.Time, r.lastEmitted)
		if allTables || d.wholeSlot || named == nil || named.table == c {
			c.rereadNow(ctx, p, d)
		}
	}
	r.pos.RereadAt = r.scheduledReread()
}

// scheduledReread returns the RereadAt of any table that has one, or 0.
func (r *sharedReader) scheduledReread() (at pglogrepl.LSN) {
	for _, p := range r.positions {
		at = max(at, p.RereadAt)
	}
	return at
}

func (r *sharedReader) Position() source.Split { return r.source.toSplit(r.positions, r.marked) }

// MarkBacklog also checks the catalog of each table; see reader.catalogCheckIsDue. The check never needs to wait, because
// Read does not return within a snapshot.
func (r *sharedReader) MarkBacklog(ctx context.Context) error {
	db, err := r.connect(ctx, false)
	if err != nil {
		return r.wrapError(err)
	}
	defer db.close()
	status, err := r.querySlotStatus(ctx, db)
	r.backlogEnd = status.walFlushLSN
	if err == nil {
		err = r.checkCatalogs(ctx, db)
	}
	if r.resolvableDoubt(err) != nil {
		r.scheduleRereads(ctx, err, false)
		return nil
	}
	return r.wrapError(err)
}

func (r *sharedReader) checkCatalogs(ctx context.Context, db conn) error {
	for i, c := range r.source.tables {
		p := r.positions[i]
		if p.RereadAt != 0 {
			continue
		}
		t, err := c.describeTable(ctx, db)
		if err == nil {
			err = c.checkCatalog(ctx, db, t, &p)
		}
		if err != nil {
			return c.nameSharedTable(err)
		}
	}
	return nil
}
