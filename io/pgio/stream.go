package pgio

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/jackc/pglogrepl"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgproto3"

	"github.com/millrace/millrace/model"
)

const (
	standbyStatusInterval = 100 * time.Millisecond
	// idleWatermarkLag is how far the watermark trails the server's clock while there are no changes. The margin is needed
	// because a transaction's commit time is assigned before its commit record is flushed, up to 600 ms earlier with
	// asynchronous commit.
	idleWatermarkLag = time.Second
	// catalogCheckInterval is shorter, so that the watermark of an idle table does not pass an unnoticed catalog change.
	catalogCheckInterval = idleWatermarkLag / 2
)

// A stream converts the messages of a replication connection into batches. On a shared slot, each table has a stream
// that handles every message. The lead stream, which is the first, owns the connections and the pending changes.
type stream struct {
	*session
	lead                *stream
	tables              []*stream // all streams of the slot; set only in the lead
	replicationConn, db conn
	confirmation        confirmation
	nextStandbyStatusAt time.Time
	nextCatalogCheckAt  time.Time
	pendingSlotStatus   *slotStatus // a polled slot status; the watermark advances to its time once the stream reaches its LSN

	pos          position // position after the pending changes
	sentPosition position // position after the last batch sent
	pending      []changeWithPosition
	pendingBytes int
	boundaryDue  bool // the reader of a shared slot may be waiting for a boundary

	relations     map[uint32]*relation // by OID; for a partitioned table, all relations of the stream
	relation      *relation            // of the current change
	announced     bool                 // the last message described the table, or one of its partitions
	baseTypes     map[uint32]string    // the built-in base type of each domain, by OID
	before, after tuple

	replay         replay
	commit         commit // of the current transaction
	inTransaction  bool
	xid            uint32
	txnChangeCount int64 // number of changes so far in the transaction

	keysMove         bool // see keysCanChangeShards
	lastDeletionTime model.Timestamp
}

// streamChanges sends the changes of each session's table, from the position with the same index.
func streamChanges(ctx context.Context, sessions []*session, positions []position) (err error) {
	s, p := sessions[0], positions[0]
	st, start := &stream{sentPosition: p}, p.Commit.LSN
	st.boundaryDue = slices.ContainsFunc(positions, func(p position) bool { return len(p.Ranges) > 0 })
	db, err := s.connect(ctx, false)
	if err != nil {
		return err
	}
	defer db.close()
	for i, session := range sessions {
		t := st
		if i > 0 {
			t = new(stream)
		}
		t.session, t.lead, t.db, t.pos, t.baseTypes = session, st, db, positions[i], map[uint32]string{}
		t.relations = map[uint32]*relation{}
		t.keysMove = t.keysCanChangeShards(t.table.key, t.pos)
		t.lastDeletionTime = t.pos.Time // the position may follow a deletion
		st.tables, start = append(st.tables, t), min(start, t.pos.Commit.LSN)
		if err := t.table.findKeyOperators(ctx, db); err != nil {
			return err
		}
	}
	if st.replicationConn, err = s.connectToSlot(ctx); err != nil {
		return err
	}
	defer st.replicationConn.close()
	args := []string{"proto_version '1'", "publication_names " + quoteLiteral(quoteIdentifier(s.Publication))}
	if err := pglogrepl.StartReplication(ctx, st.replicationConn.PgConn, quoteIdentifier(s.Slot), start, pglogrepl.StartReplicationOptions{PluginArgs: args}); err != nil {
		if e, ok := errors.AsType[*pgconn.PgError](err); ok && e.Code == "55006" { // object_in_use
			return fmt.Errorf("%w: %w", errSlotInUse, err)
		}
		return err
	}
	status, err := s.checkSlot(ctx, st.db, p) // check again, now that no other client can advance the slot
	if err != nil {
		return err
	}
	for _, t := range st.tables {
		t.replay = replay{end: p.LSN, commitMissing: t.pos.Commit.Time != 0 && t.pos.Commit.LSN >= status.confirmedFlushLSN, slot: status}
	}
	st.confirmation.lsn.Store(uint64(status.confirmedFlushLSN))
	st.confirmation.serverStart = status.serverStart
	s.streamConfirmation.Store(&st.confirmation)
	defer func() {
		s.streamConfirmation.CompareAndSwap(&st.confirmation, nil)
		_ = st.sendStandbyStatus() // best effort: an LSN that is not confirmed only retains WAL
	}()
	for err == nil && ctx.Err() == nil {
		err = st.receiveMessages(ctx)
	}
	if err == nil {
		err = ctx.Err()
	}
	return err
}

// sendStandbyStatus confirms the acknowledged LSN, and requests a keepalive with the server's position.
func (s *stream) sendStandbyStatus() error {
	now := time.Now()
	s.nextStandbyStatusAt = now.Add(standbyStatusInterval)
	if err := s.replicationConn.Conn().SetReadDeadline(s.nextStandbyStatusAt); err != nil {
		return err
	}
	flush := pglogrepl.LSN(s.confirmation.lsn.Load())
	if slices.ContainsFunc(s.tables, func(t *stream) bool { return t.replay.end != 0 }) { // keep the WAL that could show a different history
		flush = s.replay.slot.confirmedFlushLSN
	}
	return pglogrepl.SendStandbyStatusUpdate(context.Background(), s.replicationConn.PgConn, pglogrepl.StandbyStatusUpdate{
		WALWritePosition: s.pos.LSN, WALFlushPosition: flush, WALApplyPosition: flush, ClientTime: now, ReplyRequested: true})
}

func (s *stream) receiveMessages(ctx context.Context) error {
	now := time.Now()
	if !now.Before(s.nextCatalogCheckAt) {
		if err := s.checkCatalogs(ctx); err != nil {
			return err
		}
		now = time.Now()
	}
	if s.pos.rereadIsDue() && !s.inTransaction {
		return cmp.Or(s.sendPending(ctx), errRereadDue)
	}
	if !now.Before(s.nextStandbyStatusAt) {
		if err := s.sendStandbyStatus(); err != nil {
			return err
		}
	}
	message, err := s.replicationConn.ReceiveMessage(context.Background()) // limited by the read deadline
	if err != nil && (!pgconn.Timeout(err) || s.replicationConn.IsClosed()) {
		return err
	}
	switch m := message.(type) {
	case *pgproto3.ErrorResponse:
		if m.Code == "42704" { // undefined object
			return streamLost("publication %s did not exist at a change: %s", s.Publication, m.Message)
		}
		return pgconn.ErrorResponseToPgError(m)
	case *pgproto3.NoticeResponse:
		if m.Code == "55000" { // PostgreSQL 18 only warns, and skips the changes
			return streamLost("publication %s did not exist at the checkpoint: %s", s.Publication, m.Message)
		}
	case *pgproto3.CopyDone, *pgproto3.CommandComplete:
		return fmt.Errorf("the server ended replication: %w", io.EOF)
	case *pgproto3.CopyData:
		if err := s.handleMessage(ctx, m.Data); err != nil {
			return err
		}
	}
	idle := s.replicationConn.Frontend().ReadBufferLen() == 0
	if s.sharesSlot {
		return s.sendTransactions(ctx, idle)
	}
	if !s.batchIsDue(idle) || s.nothingToSend() {
		return nil
	}
	return s.sendPending(ctx)
}

// sendPending sends the pending changes of a table with its own slot.
func (s *stream) sendPending(ctx context.Context) error {
	return s.send(ctx, &batch{items: s.pending, base: s.sentPosition, end: new(s.pos)})
}

func (s *stream) checkCatalogs(ctx context.Context) error {
	err := s.forEachTable(func(t *stream) error { return t.checkCatalog(ctx, t.db, t.table, &t.pos) })
	s.nextCatalogCheckAt = time.Now().Add(catalogCheckInterval)
	return err
}

// forEachTable calls fn for each stream of the slot. All streams follow the lead's event time, because only the lead
// advances it while there are no changes.
func (s *stream) forEachTable(fn func(*stream) error) error {
	for _, t := range s.tables {
		t.pos.Time = s.pos.Time
		if err := fn(t); err != nil {
			return t.nameSharedTable(err)
		}
	}
	return nil
}

func (s *stream) batchIsDue(idle bool) bool {
	return idle || len(s.pending) >= maxBatchRows || s.pendingBytes >= maxBatchBytes
}

func (s *stream) nothingToSend() bool {
	return len(s.pending) == 0 && s.pos.LSN == s.sentPosition.LSN && s.pos.Time == s.sentPosition.Time
}

// send sends a batch of the pending changes. It keeps sending status updates during backpressure, or the server would disconnect.
func (s *stream) send(ctx context.Context, b *batch) error {
	// A renamed enum value changes keys without any message, and those keys would not match the stored rows.
	if s.storesRows && len(b.items) > 0 && slices.ContainsFunc(s.tables, func(t *stream) bool { return t.table.hasEnumKey(t.pos) }) {
		if err := s.checkCatalogs(ctx); err != nil {
			return err
		}
	}
	if s.pos.RereadAt != 0 {
		uncheck(b.items)
		b.base.RereadAt = s.pos.RereadAt
		b.end.RereadAt = s.pos.RereadAt
	}
	s.sentPosition, s.pending, s.pendingBytes = s.pos, nil, 0
	for {
		select {
		case s.batches <- b:
			s.wake()
			return nil
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(standbyStatusInterval):
			if err := s.sendStandbyStatus(); err != nil {
				return err
			}
		}
	}
}

// advanceToLSN records that all transactions that committed before lsn have been read.
func (s *stream) advanceToLSN(lsn pglogrepl.LSN) error {
	if err := s.verifyUpTo(lsn); err != nil {
		return err
	}
	if lsn > s.pos.LSN {
		s.pos.LSN, s.pos.Skip = lsn, 0
	}
	if s.pos.LSN > s.pos.Until {
		s.pos.Ranges, s.pos.Until, s.pos.Key = nil, 0, ""
	}
	return nil
}

func (s *stream) handleMessage(ctx context.Context, data []byte) error {
	if data[0] == pglogrepl.PrimaryKeepaliveMessageByteID {
		k, err := pglogrepl.ParsePrimaryKeepaliveMessage(data[1:])
		if err != nil || s.inTransaction {
			return err
		}
		return s.forEachTable(func(t *stream) error { return t.handleKeepalive(k.ServerWALEnd) })
	}
	x, err := pglogrepl.ParseXLogData(data[1:])
	if err != nil {
		return err
	}
	message, err := pglogrepl.Parse(x.WALData)
	if err != nil {
		return err
	}
	s.pendingBytes += len(data)
	return s.forEachTable(func(t *stream) error { return t.handleLogicalMessage(ctx, message) })
}

func (s *stream) handleKeepalive(walEnd pglogrepl.LSN) error {
	if err := s.advanceToLSN(walEnd); err != nil {
		return err
	}
	// Advance the watermark to the time of an earlier slot status poll, once the stream has reached that poll's LSN.
	// The keepalive's timestamp cannot be used, because the server may still be decoding old WAL.
	if s.pendingSlotStatus != nil && s.pos.LSN >= s.pendingSlotStatus.walFlushLSN && s.pos.Skip == 0 {
		s.pos.Time, s.pendingSlotStatus = max(s.pos.Time, model.TimestampOf(s.pendingSlotStatus.serverTime.Add(-idleWatermarkLag))), nil
	}
	if s.pendingSlotStatus == nil {
		s.pendingSlotStatus = s.latestSlotStatus.Load()
	}
	return nil
}

func (s *stream) handleLogicalMessage(ctx context.Context, message pglogrepl.Message) error {
	switch m := message.(type) {
	case *pglogrepl.BeginMessage:
		// Concurrent commits can appear in the WAL out of commit time order. Keep event times monotonic, so that a later
		// version of a row never has an earlier time.
		s.pos.Time = max(s.pos.Time, model.TimestampOf(m.CommitTime))
		s.inTransaction, s.xid, s.txnChangeCount = true, m.Xid, 0
		s.commit = commit{m.FinalLSN, m.CommitTime.UnixMicro()}
		return s.advanceToLSN(m.FinalLSN)
	case *pglogrepl.CommitMessage:
		s.inTransaction, s.announced = false, false
		return s.advanceToLSN(m.TransactionEndLSN)
	case *pglogrepl.TypeMessage:
		if m.Namespace == "" { // pg_catalog; the message names the base type of a domain
			s.baseTypes[m.DataType] = m.Name
		}
	case *pglogrepl.RelationMessage:
		_, isPartition := s.pos.Catalog.Partitions[m.RelationID]
		s.announced = m.RelationID == s.pos.Table || isPartition
		if s.announced || s.table.isPartitioned {
			s.relations[m.RelationID] = &relation{RelationMessage: m}
		}

		// The server describes the table again after DDL, which may need a reread before the next change is applied.
		if s.announced && s.storesRows {
			s.lead.nextCatalogCheckAt = time.Time{}
		}
	case *pglogrepl.InsertMessage:
		return s.handleRowMessage(ctx, Insert, m.RelationID, nil, m.Tuple, false)
	case *pglogrepl.UpdateMessage:
		return s.handleRowMessage(ctx, Update, m.RelationID, m.OldTuple, m.NewTuple, m.OldTupleType == pglogrepl.UpdateMessageTupleTypeOld)
	case *pglogrepl.DeleteMessage:
		return s.handleRowMessage(ctx, Delete, m.RelationID, m.OldTuple, nil, m.OldTupleType == pglogrepl.DeleteMessageTupleTypeOld)
	case *pglogrepl.TruncateMessage:
		return s.handleTruncate(ctx, m.RelationIDs)
	}
	return nil
}

func (s *stream) handleTruncate(ctx context.Context, oids []uint32) error {
	s.announced = false
	some, all, err := s.truncatedParts(ctx, oids)
	if err != nil || !some {
		return err
	}
	if replayed, err := s.recordCommit(); replayed || s.inAllSnapshotRanges() {
		return err
	}
	if !s.countChangeAndCheckUnread() {
		return nil
	}
	if !all { // the emitted rows do not record their partitions
		return s.scheduleReread(ctx, s.db, &s.pos, changesLost("a partition was truncated"))
	}
	s.addChange(Change[any]{Op: Truncate}, nil)
	return nil
}

// countChangeAndCheckUnread counts a change of the current transaction, and reports whether the change has yet to be emitted.
func (s *stream) countChangeAndCheckUnread() bool {
	s.txnChangeCount++
	return s.txnChangeCount > s.pos.Skip
}

func (s *stream) addChange(c Change[any], oldRow any) {
	if s.keysMove {
		s.orderAcrossShards(c.Op)
	}
	c.LSN, s.pos.Skip = uint64(s.pos.LSN), s.txnChangeCount
	s.lead.pending = append(s.lead.pending, changeWithPosition{Change: c, oldRow: oldRow, table: s.index, timestamp: s.pos.Time, changesToSkip: s.txnChangeCount, commitTime: s.commit.Time})
}

// inAllSnapshotRanges reports whether the snapshots of all key ranges include the current transaction.
func (s *stream) inAllSnapshotRanges() bool {
	return len(s.pos.Ranges) > 0 && s.pos.Ranges[0].seesTransaction(s.xid)
}

// inSnapshot reports whether the snapshot row for the given key already reflects the current transaction. Later key
// ranges were read in later MVCC snapshots, so this is true for all keys from the first range whose snapshot includes
// the transaction.
func (s *stream) inSnapshot(ctx context.Context, key []byte) (bool, error) {
	for _, r := range s.pos.Ranges {
		if r.seesTransaction(s.xid) {
			if !s.table.ordersKeysOf(s.pos) {
				return false, changesLost("the primary key changed before the stream had caught up with a resumed snapshot")
			}
			return s.table.keySortsAfter(ctx, s.db, string(key), r.After)
		}
	}
	return false, nil
}
