package pgio

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/jackc/pglogrepl"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/millrace/millrace/internal/util/ctxlog"
)

// An LSN does not identify a point in history: a server that is restored from a copy writes other transactions at the
// same LSNs. A failover or point-in-time recovery starts a new timeline, but a restored copy of the files does not.
// Therefore a stream starts at the last commit that the reader has seen, and verifies that the WAL from there to the
// position has that commit and no other change of the table. The slot of a copy predates the lost WAL, so it can still
// decode that range.
//
// If the slot has passed that commit, the slot itself is the evidence: a reader confirmed its LSN after the commit, so
// a copy that has the slot also has the commit. That does not hold for a slot that was created after a restore, which
// markedLSN tells apart.

// markedLSN returns the LSN that a reader confirms to the slot in place of lsn. WAL records start at even LSNs, so the
// preceding odd LSN releases the same transactions, and a newly created slot never has it.
func markedLSN(lsn pglogrepl.LSN) pglogrepl.LSN { return (lsn - 1) | 1 }

// A commit identifies a transaction that changed the table. If Time is zero, it is only the LSN at which reading began.
type commit struct {
	LSN  pglogrepl.LSN `json:"lsn"`
	Time int64         `json:"time,omitempty"` // Unix microseconds
}

// serverStart is an SQL expression that identifies a run of the server. History cannot change within a run.
const serverStart = `(extract(epoch FROM pg_postmaster_start_time()) * 1e6)::bigint`

func historyError(detail string) error {
	return streamLost("the server's history differs from the checkpoint's, as after a restore from a backup or a failover to a lagging replica: %s", detail)
}

// checkTimeline verifies that the server's timeline includes the part of p's history that the stream cannot verify,
// and updates p.Timeline.
func (c *capture) checkTimeline(ctx context.Context, p *position, slot slotStatus) error {
	if p.Timeline != 0 && p.Timeline != slot.timeline {
		var history pglogrepl.TimelineHistoryResult
		if slot.timeline > p.Timeline {
			db, err := c.connect(ctx, true)
			if err != nil {
				return err
			}
			defer db.close()
			if history, err = pglogrepl.TimelineHistory(ctx, db.PgConn, slot.timeline); err != nil {
				return err
			}
		}
		var end pglogrepl.LSN
		for line := range strings.Lines(string(history.Content)) { // an ancestor timeline, its end, and a comment
			if f := strings.Fields(line); len(f) > 1 && f[0] == fmt.Sprint(p.Timeline) {
				end = parseLSN(f[1])
			}
		}
		if needed := max(p.Until, p.Commit.LSN, slot.confirmedFlushLSN); end < needed {
			return historyError(fmt.Sprintf("timeline %d does not include timeline %d up to %s", slot.timeline, p.Timeline, needed))
		}
	}
	p.Timeline = slot.timeline
	return nil
}

// checkRestart verifies that a restarted server has the part of p's history that the stream cannot verify. A restored
// server and a physical copy both look like a restart.
func (c *capture) checkRestart(ctx context.Context, db conn, p position, slot slotStatus) error {
	if p.ServerStart == "" || p.ServerStart == slot.serverStart {
		return nil
	}
	isProven, err := c.proveHistory(ctx, db, p, slot)
	if err != nil {
		return err
	}
	if !isProven {
		reason := "the server has restarted, and its slot does not show that it still has the rows that were read, as after a restore from a backup"
		if c.storesRows {
			return streamLost("%s", reason)
		}
		if err := c.requireAcceptance(eventID(slot.serverStart), reason, "the server was only restarted"); err != nil {
			return err
		}
	}
	ctxlog.FromContext(ctx).Info("the PostgreSQL server has restarted, or the URL now leads to a replica or a copy of it", "table", c.Table)
	return nil
}

// proveHistory reports whether the server has the history up to the point from which the stream verifies it. It returns
// a doubt if the history is known to differ.
func (c *capture) proveHistory(ctx context.Context, db conn, p position, slot slotStatus) (bool, error) {
	confirmed := slot.confirmedFlushLSN
	switch {
	case !p.Streaming && p.Until == 0: // no row has been read
		return true, nil
	case p.Until != 0: // the snapshot has seen transactions that the stream has yet to reach
		found, err := c.findMessage(ctx, db, p.Until, slot)
		if err == nil && !found && db.sendsMessages() {
			err = historyError(fmt.Sprintf("the start of the snapshot at %s is missing", p.Until))
		}
		return found, err
	case confirmed == p.LSN: // a recreated slot would not be exactly at the position
		return true, nil
	case p.Commit.LSN < confirmed:
		return confirmed == markedLSN(confirmed), nil
	case p.Commit.Time != 0: // the stream replays the commit
		return true, nil
	}

	// The slot may be older than the snapshot, and no change has followed. Reading began at a message.
	return c.findMessage(ctx, db, p.Commit.LSN, slot)
}

// sendsMessages reports whether the server decodes logical messages.
func (c conn) sendsMessages() bool { return c.majorVersion() >= 14 }

// findMessage reports whether the slot has a logical message that ends at lsn.
func (c *capture) findMessage(ctx context.Context, db conn, lsn pglogrepl.LSN, slot slotStatus) (bool, error) {
	if !db.sendsMessages() {
		return false, nil
	}
	for _, end := range []pglogrepl.LSN{lsn + 1<<20, slot.walFlushLSN} { // the message's commit is usually the next record
		r, err := db.queryRow(ctx, `SELECT 1 FROM pg_logical_slot_peek_binary_changes($1, $2, NULL, 'proto_version', '1', 'publication_names', $3, 'messages', 'true')
			WHERE lsn = $4 AND get_byte(data, 0) = ascii('M')`, c.Slot, end.String(), quoteIdentifier(c.Publication), lsn.String())
		if e, ok := errors.AsType[*pgconn.PgError](err); ok && e.Code == "42704" { // the slot has a change that is older than the publication
			return false, nil
		}
		if r != nil || err != nil {
			return r != nil, err
		}
	}
	return false, nil
}

// A replay is the start of a stream, up to the position at which the reader stopped.
type replay struct {
	end           pglogrepl.LSN // 0 once the history is verified
	commitMissing bool          // the position's commit has yet to be received
	slot          slotStatus    // at the start of the stream
}

// verifyUpTo is called when all transactions that committed before lsn have been received.
func (s *stream) verifyUpTo(lsn pglogrepl.LSN) error {
	switch {
	case s.replay.commitMissing && lsn > s.pos.Commit.LSN:
		return historyError(fmt.Sprintf("the transaction at %s is missing", s.pos.Commit.LSN))
	case !s.replay.commitMissing && s.replay.end != 0 && lsn >= s.replay.end:
		s.replay.end, s.pos.ServerStart = 0, s.replay.slot.serverStart
	}
	return nil
}

// recordCommit is called for each change of the table. It reports whether the transaction precedes the position.
func (s *stream) recordCommit() (replayed bool, err error) {
	if s.commit.LSN < s.pos.Commit.LSN { // a shared stream starts at the earliest of its tables' last commits
		return true, nil
	}
	replayed = s.commit.LSN < s.replay.end
	if (replayed || s.replay.commitMissing) && s.commit != s.pos.Commit {
		return true, historyError(fmt.Sprintf("the transaction at %s is new", s.commit.LSN))
	}
	s.pos.Commit, s.replay.commitMissing = s.commit, false
	return replayed, nil
}
