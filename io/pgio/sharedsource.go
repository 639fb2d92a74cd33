package pgio

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"

	"github.com/millrace/millrace/model/source"
)

// A transaction with at least this many changes or bytes is emitted while it is still being received, to bound memory.
const maxBufferedRows, maxBufferedBytes = 32 * maxBatchRows, 8 * maxBatchBytes

// A sharedSource reads several tables through one slot. Each table has the position, checks and stream of an unshared
// source, but one replication connection feeds all streams.
//
// Invariant: Read returns only at a boundary, which is a point between two transactions after the stream has passed all
// transactions that the snapshot includes. The emitted changes then add up to the database at one commit. A runner
// takes checkpoints only between two calls of Read.
type sharedSource struct {
	*capture            // has no table
	tables   []*capture // fixed once the pipeline is built
}

// A sharedPosition is the stored form of a boundary. The positions of all tables have the same LSN and Time.
type sharedPosition struct {
	Tables map[string]position `json:"tables"` // by the name that was passed to SharedTable
	// Marked is set once the state of each table has its marker; see markState. Older positions lack it.
	Marked bool `json:"marked,omitempty"`
}

func parseSharedPosition(s source.Split) (p sharedPosition, err error) {
	if err := json.Unmarshal(s.Position, &p); err != nil || len(p.Tables) == 0 {
		return p, fmt.Errorf("invalid position %q of a shared slot; %s", s.Position, resnapshotAdvice)
	}
	return p, nil
}

func (s *sharedSource) toSplit(positions []position, marked bool) source.Split {
	p := sharedPosition{map[string]position{}, marked}
	for i, c := range s.tables {
		p.Tables[c.Table] = positions[i]
	}
	b, _ := json.Marshal(p) // cannot fail for these field types
	return source.Split{ID: "slot", Position: b}
}

// Describe omits the tables, so that an upgrade can remove one.
func (s *sharedSource) Describe() string { return "PostgreSQL shared slot " + s.Slot }

var errNoTables = errors.New("the slot has no tables; call SharedTable, or remove the call of ShareSlot")

func (s *sharedSource) Splits(ctx context.Context, _ int) ([]source.Split, error) {
	if len(s.tables) == 0 {
		return nil, s.wrapError(errNoTables)
	}
	positions, err := s.createPublicationAndSlot(ctx, nil, s.tables...)
	if err != nil {
		return nil, s.wrapError(s.failOnDoubt(err))
	}
	return []source.Split{s.toSplit(positions, false)}, nil
}

func (s *sharedSource) Acknowledge(ctx context.Context, left []source.Split) error {
	var splits []source.Split
	for _, split := range left {
		p, err := parseSharedPosition(split)
		if err != nil {
			return s.wrapError(err)
		}
		splits = append(splits, p.Tables[slices.Min(slices.Collect(maps.Keys(p.Tables)))].toSplit())
	}
	return s.capture.Acknowledge(ctx, splits)
}

func (s *sharedSource) Open(ctx context.Context, split source.Split) (source.Reader[tableChange], error) {
	stored, err := parseSharedPosition(split)
	if len(s.tables) == 0 {
		err = errNoTables
	}
	if err != nil {
		return nil, s.wrapError(err)
	}
	slot := stored.Tables[slices.Min(slices.Collect(maps.Keys(stored.Tables)))]
	var positions []position
	for _, c := range s.tables {
		p, ok := stored.Tables[c.Table]
		if !ok {
			p = slot.forAnotherTable()
			c.rereadNow(ctx, &p, &doubt{reason: "the table is new to the slot"})
		}
		if c.rereadIsRequested(p) {
			c.rereadNow(ctx, &p, rereadRequested)
		}
		positions = append(positions, p)
	}
	return s.newReader(positions, stored.Marked), nil
}

// newReader returns a reader at the given position of each table.
func (s *sharedSource) newReader(positions []position, marked bool) *sharedReader {
	r := &sharedReader{source: s, positions: positions, marked: marked}
	r.reader = reader{capture: s.capture, pos: positions[0], completeAt: positions[0].LSN, wake: func() {}}
	r.pos.RereadAt = r.scheduledReread()
	return r
}

// RereadsNewFields implements sourcegroup.Rereading.
func (*sharedSource) RereadsNewFields() bool { return true }

// NeedsSnapshot reports whether a table or a field is new, so that an upgrade postpones its corrections; see package
// sourcegroup.
func (s *sharedSource) NeedsSnapshot(saved []source.Split) bool {
	if len(saved) == 0 {
		return true
	}
	stored, _ := parseSharedPosition(saved[0]) // Open reports the error
	return slices.ContainsFunc(s.tables, func(c *capture) bool {
		p, ok := stored.Tables[c.Table]
		return !ok || p.lacksFieldOf(c)
	})
}

// run is session.run for all tables. The lead session belongs to the first table.
func (s *sharedSource) run(ctx context.Context, lead *session, positions []position) error {
	db, err := s.connect(ctx, false)
	if err != nil {
		return err
	}
	defer db.close()
	sessions := []*session{lead}
	for i, c := range s.tables {
		if i > 0 {
			sessions = append(sessions, &session{capture: c, index: i, batches: lead.batches, wake: lead.wake})
		}
		if positions[i].rereadIsDue() {
			continue
		}
		if err := sessions[i].checkPosition(ctx, db, &positions[i]); err != nil {
			return c.nameSharedTable(err)
		}
	}
	if err := s.beginRereads(ctx, db, sessions, positions); err != nil {
		return err
	}
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return lead.pollSlotStatus(ctx, db) })
	g.Go(func() error {
		if slices.ContainsFunc(positions, func(p position) bool { return !p.Streaming }) {
			if err := s.readSnapshots(ctx, sessions, positions); err != nil {
				return err
			}
		}
		return streamChanges(ctx, sessions, positions)
	})
	return g.Wait()
}

// beginRereads starts the rereads that are due, and updates the positions. If only some tables are read again, the
// stream continues where it was. It skips the changes that their snapshot includes, and has no boundary until the other
// tables have caught up with that snapshot.
func (s *sharedSource) beginRereads(ctx context.Context, db conn, sessions []*session, positions []position) error {
	var due []int
	var tables []*capture
	var old []position
	for i, p := range positions {
		if p.rereadIsDue() {
			due = append(due, i)
			tables = append(tables, s.tables[i])
			old = append(old, p)
		}
	}
	if len(due) == 0 {
		return nil
	}
	fresh, err := s.prepareRereads(ctx, db, tables, old)
	if err != nil {
		return err
	}
	for j, i := range due {
		positions[i] = fresh[j]
		if len(due) < len(positions) {
			positions[i].LSN = old[j].LSN
			positions[i].Time = old[j].rereadRowTime()
		}
		if err := sessions[i].checkPosition(ctx, db, &positions[i]); err != nil {
			return s.tables[i].nameSharedTable(err)
		}
	}
	for _, i := range due {
		if err := sessions[i].sendMarker(ctx, beginReread, positions[i].Time, positions[i]); err != nil {
			return err
		}
	}
	return nil
}

// readSnapshots sends the rows of the tables that are not streaming, in one MVCC snapshot, and updates the positions.
func (s *sharedSource) readSnapshots(ctx context.Context, sessions []*session, positions []position) error {
	db, err := s.connect(ctx, false)
	if err != nil {
		return err
	}
	defer db.close()
	var names []string
	for i, t := range sessions {
		if !positions[i].Streaming {
			names = append(names, t.table.captured())
		}
	}
	if err := db.exec(ctx, fmt.Sprintf(beginSnapshot, strings.Join(names, ", "))); err != nil {
		return err
	}
	exported, err := db.queryRow(ctx, `SELECT pg_export_snapshot()`)
	if err != nil {
		return err
	}
	for i, t := range sessions {
		if positions[i].Streaming {
			continue
		}
		if positions[i], err = t.readSnapshot(ctx, positions[i], exported[0]); err != nil {
			return t.nameSharedTable(err)
		}
		positions[0].Time = max(positions[0].Time, positions[i].Time) // all streams follow the lead's event time
	}
	return nil
}

// sendTransactions sends the pending changes of a shared slot, if a batch is due. If idle is set, no further message has arrived.
func (s *stream) sendTransactions(ctx context.Context, idle bool) error {
	b := &batch{items: s.pending}
	switch {
	case s.inTransaction || slices.ContainsFunc(s.tables, func(t *stream) bool { return len(t.pos.Ranges) > 0 }):
		if len(s.pending) < maxBufferedRows && s.pendingBytes < maxBufferedBytes {
			return nil
		}
	case !s.boundaryDue && (!s.batchIsDue(idle) || s.nothingToSend()):
		return nil
	default:
		for _, t := range s.tables {
			b.boundary = append(b.boundary, t.pos)
		}
	}
	s.boundaryDue = b.boundary == nil
	return s.send(ctx, b)
}
