package pgio

import (
	"cmp"
	"context"
	"sync/atomic"
	"time"

	"github.com/jackc/pglogrepl"
	"golang.org/x/sync/errgroup"

	"github.com/millrace/millrace/internal/util/ctxlog"
	"github.com/millrace/millrace/internal/util/ctxtime"
	"github.com/millrace/millrace/internal/util/outage"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
)

const (
	maxBatchRows, maxBatchBytes = 256, 256 << 10
	pollInterval                = 250 * time.Millisecond
	reconnectDelay              = 500 * time.Millisecond
	maxReconnects               = 120 // limit on consecutive reconnection attempts
)

// A batch is a group of changes that a session (the background PostgreSQL client) passes to the source's reader.
type batch struct {
	items []changeWithPosition
	keys  []byte    // primary keys of the snapshot rows
	base  position  // the position fields that all items in the batch share
	end   *position // the position after the batch, if it differs from that after the last item
	// boundary has the position of each table of a shared slot after the batch. It is nil if the batch does not end at a
	// boundary; see sharedSource.
	boundary []position
}

// A changeWithPosition is a change whose rows are results of decoder.decode.
type changeWithPosition struct {
	Change[any]
	oldRow           any // replaces Change.Before, which would need an allocation
	table            int // see session.index
	timestamp        model.Timestamp
	changesToSkip    int64
	commitTime       int64 // see commit
	keyStart, keyEnd int   // range of the row's key in batch.keys
}

func (b *batch) positionAfter(i int) position {
	p, it := b.base, &b.items[i]
	if it.Op == Snapshot || it.Op == rereadRow {
		p.Last = string(b.keys[it.keyStart:it.keyEnd])
	} else if it.LSN != 0 && it.Op != beginReread && it.Op != endReread { // a marker has a rereadID instead
		p.LSN, p.Skip, p.Time = pglogrepl.LSN(it.LSN), it.changesToSkip, it.timestamp
		p.Commit = commit{p.LSN, it.commitTime}
	}
	return p
}

// A session reads snapshot rows and changes from PostgreSQL in the background, ahead of its reader, until the first error.
type session struct {
	*capture
	table            *table
	index            int         // of the table, among those of a shared slot
	batches          chan *batch // closed after err is set
	err              error
	cancel           func()
	wake             func()
	firstSlotStatus  atomic.Pointer[slotStatus] // has the end of the WAL when the session began
	latestSlotStatus atomic.Pointer[slotStatus] // nil until connected
}

func (s *session) run(ctx context.Context, p position) error {
	db, err := s.connect(ctx, false)
	if err != nil {
		return err
	}
	defer db.close()
	if p.rereadIsDue() {
		positions, err := s.prepareRereads(ctx, db, []*capture{s.capture}, []position{p})
		if err != nil {
			return err
		}
		p = positions[0]
		if err := s.sendMarker(ctx, beginReread, p.Time, p); err != nil {
			return err
		}
	}
	if err := s.checkPosition(ctx, db, &p); err != nil {
		return err
	}
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return s.pollSlotStatus(ctx, db) })
	g.Go(func() (err error) {
		if !p.Streaming {
			if p, err = s.readSnapshot(ctx, p, ""); err != nil {
				return err
			}
		}
		return streamChanges(ctx, []*session{s}, []position{p})
	})
	return g.Wait()
}

// checkPosition describes the table, verifies that reading can continue at p, and updates p.
func (s *session) checkPosition(ctx context.Context, db conn, p *position) (err error) {
	if s.table, err = s.describeTable(ctx, db); err != nil {
		return err
	}
	if s.table.clusterID != p.Cluster || s.table.oid != p.Table {
		return &doubt{reason: "the checkpoint belongs to another server, or the table was recreated", wholeSlot: s.table.clusterID != p.Cluster}
	}
	status, err := s.checkSlot(ctx, db, *p)
	if err != nil {
		return err
	}
	if p.Commit.LSN == 0 {
		p.Commit.LSN = p.LSN
	}
	if err := s.checkTimeline(ctx, p, status); err != nil {
		return err
	}
	if err := s.checkCatalog(ctx, db, s.table, p); err != nil {
		return err
	}
	if err := s.checkRestart(ctx, db, *p, status); err != nil {
		return err
	}
	p.Location = s.table.location // the table may have been moved, or its database renamed
	s.firstSlotStatus.Store(&status)
	return nil
}

// pollSlotStatus polls the replication slot, to measure the lag and to advance the watermark while there are no
// changes.
func (s *session) pollSlotStatus(ctx context.Context, db conn) error {
	var warned time.Time
	for {
		status, err := s.querySlotStatus(ctx, db)
		if err != nil {
			return err
		}
		s.latestSlotStatus.Store(&status)
		if retained := int64(status.walFlushLSN - status.restartLSN); retained > s.WarnRetainedBytes && status.serverTime.Sub(warned) > time.Minute {
			warned = status.serverTime
			ctxlog.FromContext(ctx).Warn("the replication slot retains WAL, which can fill the server's disk; it advances only after checkpoints, so check that the job has a state directory and keeps up",
				"slot", s.Slot, "retained_bytes", retained, "unconfirmed_bytes", int64(status.walFlushLSN-status.confirmedFlushLSN))
		}
		if !ctxtime.Sleep(ctx, pollInterval) {
			return ctx.Err()
		}
	}
}

func (s *session) sendBatch(ctx context.Context, b *batch) error {
	defer s.wake()
	return sendOrCancel(ctx, s.batches, b)
}

// A reader emits the changes that a background session receives from PostgreSQL. After a connection failure, the reader
// starts a new session at its current position, so reconnecting works in the same way as restoring a checkpoint.
type reader struct {
	*capture
	pos         position
	session     *session // nil while disconnected
	batch       *batch
	next        int // index of the next item in batch
	wake        func()
	started     bool
	reconnects  int
	isAvailable bool          // the last report to the job's status
	completeAt  pglogrepl.LSN // the last position without an unfinished reread, or else the first
	walEnd      pglogrepl.LSN
	backlogEnd  pglogrepl.LSN
	// catalogCheckIsDue is set from MarkBacklog until the catalog has been checked. Without that check, a drain could end
	// before the stream's next one.
	catalogCheckIsDue bool
	// reachedStatus is the latest slot status whose end of the WAL the reader has passed, and awaitedStatus the next one.
	reachedStatus, awaitedStatus *slotStatus
}

// startSession runs a session for the table of c in the background.
func (r *reader) startSession(ctx context.Context, c *capture, run func(context.Context, *session) error) {
	if !r.started {
		r.started = true
		r.activeReaders.Add(1)
	}
	background, cancel := context.WithCancel(context.WithoutCancel(ctx))
	s := &session{capture: c, batches: make(chan *batch, 16), cancel: cancel, wake: r.wake}
	pauses := r.reconnects > 0 // see reconnect
	go func() {
		if pauses {
			ctxtime.Sleep(background, reconnectDelay) // run reports a cancellation
		}
		s.err = run(background, s)
		close(s.batches)
	}()
	r.session = s
	r.awaitedStatus = nil // after a failover, the WAL may end earlier
}

func (r *reader) readChanges(ctx context.Context, limit int, emit func(*changeWithPosition)) (source.Status, error) {
	if r.canCheckCatalog() && r.checkCatalogOnNewConnection(ctx) != nil {
		r.stopSession() // the next session repeats the check, and reports the error or reconnects
	}
	if r.session == nil {
		p := r.pos
		r.startSession(ctx, r.capture, func(ctx context.Context, s *session) error { return s.run(ctx, p) })
	}
	for n, wait := 0, true; n < limit; {
		if r.batch == nil {
			b, open := r.receiveBatch(n == 0 && wait)
			wait = false
			switch {
			case !open:
				return r.reconnect(ctx)
			case b == nil && n == 0 && r.caughtUp():
				r.reportAvailability(ctx, nil)
				return source.Status{ResumeAfter: pollInterval}, nil
			case b == nil:
				return source.Status{}, nil
			}
			r.batch, r.next, r.reconnects = b, 0, 0
			r.reportAvailability(ctx, nil)
		}
		b := r.batch
		for ; r.next < len(b.items) && n < limit; r.next, n = r.next+1, n+1 {
			c := &b.items[r.next]
			if r.next == len(b.items)-1 || n == limit-1 {
				r.pos = b.positionAfter(r.next)
			}
			emit(c)
		}
		if r.next == len(b.items) {
			if r.batch = nil; b.end != nil {
				r.pos = *b.end
			}
		}
	}
	return source.Status{}, nil
}

// receiveBatch returns the next batch, or nil. It waits briefly if changes are known to be in transit.
func (r *reader) receiveBatch(wait bool) (b *batch, open bool) {
	select {
	case b, open = <-r.session.batches:
		return b, open
	default:
	}
	if !wait || r.caughtUp() {
		return nil, true
	}
	select {
	case b, open = <-r.session.batches:
		return b, open
	case <-time.After(10 * time.Millisecond):
		return nil, true
	}
}

// caughtUp reports whether the reader has emitted everything that existed when the session began.
func (r *reader) caughtUp() bool {
	return r.pos.isComplete() && r.hasReached(r.session.firstSlotStatus.Load())
}

func (r *reader) hasReached(s *slotStatus) bool { return s != nil && r.pos.LSN >= s.walFlushLSN }

// CaughtUp implements [source.CaughtUp]. A silent stream proves nothing, because the server may be unreachable or still
// decoding. The reader must have passed an end of the WAL that the server has reported.
func (r *reader) CaughtUp() (ago time.Duration, known bool) {
	if r.session == nil || !r.caughtUp() {
		return 0, false
	}
	if r.reachedStatus == nil {
		r.reachedStatus = r.session.firstSlotStatus.Load()
	}

	// The awaited status stays fixed, because the reader may never reach the latest one of a busy server.
	if r.hasReached(r.awaitedStatus) {
		r.reachedStatus = r.awaitedStatus
		r.awaitedStatus = nil
	}
	if r.awaitedStatus == nil {
		r.awaitedStatus = r.session.latestSlotStatus.Load()
	}

	// An asynchronous commit is visible before its WAL is flushed.
	return time.Since(r.reachedStatus.requestedAt) + idleWatermarkLag, true
}

// reportAvailability tells the job's status whether the server responds.
func (r *reader) reportAvailability(ctx context.Context, err error) {
	if err != nil || !r.isAvailable {
		outage.FromContext(ctx).Observe("the PostgreSQL slot "+r.Slot, err)
	}
	r.isAvailable = err == nil
}

func (r *reader) reconnect(ctx context.Context) (source.Status, error) {
	err := r.session.err
	r.session.cancel()
	r.session = nil
	if d := r.resolvableDoubt(err); d != nil {
		r.rereadNow(ctx, &r.pos, d)
		return source.Status{}, nil
	}
	err = outage.MarkIf(outage.IsDisconnection(err), err)
	r.reportAvailability(ctx, err)
	r.reconnects++
	if !isTransient(err) || r.reconnects > maxReconnects {
		return source.Status{}, r.wrapError(err)
	}
	if r.reconnects%20 == 1 {
		ctxlog.FromContext(ctx).Warn("reading from PostgreSQL failed; reconnecting", "slot", r.Slot, "error", err)
	}

	// The next session pauses before it connects.
	return source.Status{}, nil
}

func (r *reader) WakeBy(wake func())         { r.wake = wake }
func (r *reader) Position() source.Split     { return r.pos.toSplit() }
func (r *reader) Watermark() model.Timestamp { return r.pos.Time }

// Progress is measured in bytes of WAL.
func (r *reader) Progress() source.Progress {
	if r.session != nil {
		if status := cmp.Or(r.session.latestSlotStatus.Load(), r.session.firstSlotStatus.Load()); status != nil {
			r.walEnd = status.walFlushLSN
		}
	}
	p := source.Progress{Done: int64(r.pos.LSN), Total: int64(max(r.pos.LSN, r.walEnd))}

	// The snapshot is not part of the WAL. Without any lag, a runner would regard the table as loaded after its first rows.
	// The jump of the position at the start of a reread must not count either.
	if !r.pos.isComplete() {
		p.Done = max(min(p.Done, int64(r.completeAt))-1, 0)
	} else {
		r.completeAt = r.pos.LSN
	}

	// Until the server has reported the end of its WAL, a restored reader must not appear to have read its backlog.
	if r.walEnd == 0 && p.Done == p.Total {
		return source.Progress{}
	}
	return p
}

func (r *reader) MarkBacklog(ctx context.Context) error {
	db, err := r.connect(ctx, false)
	if err != nil {
		return r.wrapError(err)
	}
	defer db.close()
	status, err := r.querySlotStatus(ctx, db)
	if err != nil {
		return r.wrapError(err)
	}
	r.backlogEnd = status.walFlushLSN
	r.catalogCheckIsDue = r.catalogCheckIsDue || r.session != nil // a new session starts with a check
	if !r.canCheckCatalog() {
		return nil
	}
	return r.wrapError(r.checkCatalogAtPosition(ctx, db))
}

// canCheckCatalog reports whether a check is due, and possible now. It waits for the end of a snapshot, because the
// session may have read the remaining rows before a migration.
func (r *reader) canCheckCatalog() bool {
	return r.catalogCheckIsDue && r.pos.isComplete() && r.session != nil && r.session.latestSlotStatus.Load() != nil
}

func (r *reader) checkCatalogOnNewConnection(ctx context.Context) error {
	db, err := r.connect(ctx, false)
	if err != nil {
		return err
	}
	defer db.close()
	return r.checkCatalogAtPosition(ctx, db)
}

// checkCatalogAtPosition fails, or schedules a reread, if the rows that the reader has emitted may be stale.
func (r *reader) checkCatalogAtPosition(ctx context.Context, db conn) error {
	p := r.pos
	err := r.checkCatalog(ctx, db, r.session.table, &p)
	if d := r.resolvableDoubt(err); d != nil {
		r.rereadNow(ctx, &p, d)
		err = nil
	}
	if p.RereadAt != r.pos.RereadAt {
		r.stopSession()
		r.pos.RereadAt = p.RereadAt
	}
	r.catalogCheckIsDue = err != nil
	return err
}

// BacklogRead reports whether the reader has reached the LSN recorded by MarkBacklog. It is false within a transaction, so
// that a drain does not end with a partial transaction.
func (r *reader) BacklogRead() bool {
	return r.pos.isComplete() && r.pos.LSN >= r.backlogEnd && r.pos.Skip == 0 && !r.catalogCheckIsDue
}

// stopSession discards everything that was received after the position.
func (r *reader) stopSession() {
	if s := r.session; s != nil {
		s.cancel()
		for range s.batches { // wait until the connections are closed
		}
		r.session = nil
	}
	r.batch = nil
}

func (r *reader) Close() error {
	r.stopSession()
	if r.started {
		r.started = false
		r.activeReaders.Add(-1)
	}
	return nil
}
