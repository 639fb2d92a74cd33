package pgio

import (
	"context"
	"fmt"
	"strings"

	"github.com/jackc/pglogrepl"

	"github.com/millrace/millrace/internal/util/ctxlog"
	"github.com/millrace/millrace/internal/warncode"
)

// An LSN does not identify a point in history: a server that is restored from a copy writes other transactions at the
// same LSNs. A failover or point-in-time recovery starts a new timeline, but a restored copy of the files does not.
// Therefore a stream starts at the last commit that the reader has seen, and verifies that the WAL from there to the
// position has that commit and no other change of the table. The slot of a copy predates the lost WAL, so it can still
// decode that range.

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

// checkSnapshotHistory verifies that a restarted server has the transactions that the snapshot has seen and the stream
// has yet to reach. They precede the logical message that ends at p.Until, so it suffices to find that message.
func (c *capture) checkSnapshotHistory(ctx context.Context, db conn, p position, slot slotStatus) error {
	if p.Until == 0 || p.ServerStart == slot.serverStart || db.majorVersion() < 14 { // older servers do not send messages
		return nil
	}
	for _, end := range []pglogrepl.LSN{p.Until + 1<<20, slot.walFlushLSN} { // the message's commit is usually the next record
		r, err := db.queryRow(ctx, `SELECT 1 FROM pg_logical_slot_peek_binary_changes($1, $2, NULL, 'proto_version', '1', 'publication_names', $3, 'messages', 'true')
			WHERE lsn = $4 AND get_byte(data, 0) = ascii('M')`, c.Slot, end.String(), quoteIdentifier(c.Publication), p.Until.String())
		if r != nil || err != nil {
			return err
		}
	}
	return historyError(fmt.Sprintf("the start of the snapshot at %s is missing", p.Until))
}

// logServerRestart logs that the server is not the run that p was read from. A restored server and a physical copy both
// look like a restart. The line is a warning unless the stream or the slot can confirm the history.
func logServerRestart(ctx context.Context, table string, p position, slot slotStatus, majorVersion int) {
	if p.ServerStart == "" || p.ServerStart == slot.serverStart {
		return
	}
	log := ctxlog.FromContext(ctx).With("table", table)

	// A recreated slot would not be exactly at the position.
	isVerifiable := slot.confirmedFlushLSN == p.LSN || p.Commit.Time != 0 && p.Commit.LSN >= slot.confirmedFlushLSN
	if isVerifiable && (p.Until == 0 || majorVersion >= 14) {
		log.Info("the PostgreSQL server has restarted, or the URL now leads to a replica or a copy of it")
		return
	}
	log = warncode.HistoryUnverified.Report(ctxlog.WithLogger(ctx, log), table, slot.serverStart, p.LSN.String())
	log.Warn("the PostgreSQL server has restarted, and its slot cannot confirm that it still has the rows that were read",
		"to do", "nothing after an ordinary restart; after a restore from a backup, set the reread option, or take a new snapshot for pgio.Changes")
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
