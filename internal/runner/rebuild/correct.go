package rebuild

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"reflect"
	"slices"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/internal/upgrade/describe"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
)

// rowsPerCheckpoint is the number of corrections after which a checkpoint is taken. Some sinks hold their uncommitted
// output in memory.
const rowsPerCheckpoint = 50_000

// A corrector sends one mirror the differences between the rows that it has and those that it should have.
type corrector struct {
	*Records
	to    Saver
	job   *job
	input *describe.Input
	// earliest is the lowest timestamp that is not late for the mirror.
	earliest model.Timestamp

	rows                              int64 // corrections so far
	uncommittedRows, uncommittedBytes int
}

// correct corrects a mirror, given the records of the rows that it should have. Everything downstream of the mirror runs
// too, as it would in the job.
func (r *Records) correct(to Saver, in *describe.Input, wanted map[*engine.Tap]*record) error {
	j := newJob(to.Source())
	c := &corrector{Records: r, to: to, job: j, input: in, earliest: model.MinTimestamp}
	j.quarantined = nil // corrections are new input
	j.addEdges(in.Edges)
	j.addDescendants(in.Node)
	j.taps = slices.DeleteFunc(slices.Clone(r.taps), func(tap *engine.Tap) bool {
		return slices.Contains(in.Edges, tap.Edge) != slices.Contains(in.Taps, tap) || !j.graph.Edges[tap.Edge]
	})
	for _, edge := range in.Edges[1:] {
		j.graph.Bypassed[edge.Node] = true
	}
	for _, origin := range in.Origins {
		if !engine.CanReplay(origin) {
			continue
		}
		j.addTables([]*model.Node{origin.Producer})
		if at := to.Watermark(origin.Producer); at < model.EndOfGlobalWindow && c.isGlobal() {
			c.earliest = max(c.earliest, at)
		}
	}
	return r.run(j, to, func() error {
		for _, n := range r.upgrade.Nodes(r.upgrade.Work(in).UntappedTables) {
			if _, err := j.replay(n, 0, backend.DefaultKeyGroups, runners.RebuildReport{Phase: "rebuilding"}); err != nil {
				return err
			}
		}
		for _, tap := range in.Taps {
			if in.ExpectsUniqueKeys() {
				if err := c.deleteSharedKeys(tap); err != nil {
					return err
				}
			}
		}
		// All deletions come first, because the destination may identify a deleted row and a new one by the same key.
		for _, deletions := range []bool{true, false} {
			for _, tap := range in.Taps {
				if err := errors.Join(r.Flush(), c.sendDifferences(tap, wanted[tap].ledger, deletions)); err != nil {
					return err
				}
			}
		}
		if err := r.settle(in, wanted); err != nil {
			return err
		}
		return c.commit()
	})
}

// isGlobal reports whether the timestamps of corrections have no effect on their windows.
func (c *corrector) isGlobal() bool {
	return engine.IsGlobalWindowFn(c.input.Node.Inputs[c.input.Port].Windowing.Strategy.Windows)
}

// addDescendants adds everything downstream of n to the subgraph.
func (j *job) addDescendants(n *model.Node) {
	for _, out := range n.Outputs {
		for _, edge := range out.Consumers {
			if !j.graph.Edges[edge] {
				j.graph.Edges[edge] = true
				j.addDescendants(edge.Node)
			}
		}
	}
}

func (c *corrector) commit() error {
	c.uncommittedRows, c.uncommittedBytes = 0, 0
	err := c.to.Commit(c.job.receives, func(id uint64) ([]Snapshot, error) { return c.snapshot(c.job, id) })
	if err != nil {
		return err
	}
	return c.job.each(func(t *engine.Task) error {
		t.Store().NotifyCommitted()
		return nil
	})
}

// A difference is a row whose number of copies must change. N is 0 for a row that is only written again.
type difference struct {
	record []byte
	// row is the encoding that the mirror receives. If the record is abridged, a retraction may have only its key row.
	row []byte
	engine.RowCount
}

// owned returns a copy of d that stays valid when its cursor moves.
func (d difference) owned() difference {
	d.record = bytes.Clone(d.record)
	d.row = bytes.Clone(d.row)
	return d
}

// retractionAt returns the difference that removes all copies of a cursor's row.
func retractionAt(c *ledgerCursor) difference {
	return difference{c.record, c.row, engine.RowCount{N: -c.count.N, At: c.count.At}}
}

// maxUpdateRows limits the rows of one key that are corrected in one atomic update.
const maxUpdateRows = 1024

// sendDifferences sends the differences between a tap's ledger and the wanted one, as one atomic update per key. If the
// deletions argument is true, it omits the keys that gain a row.
func (c *corrector) sendDifferences(tap *engine.Tap, wanted ledger, deletions bool) (err error) {
	if err := errors.Join(c.byTap[tap].ledger.mergeLog(c.store, c.maxBytes), wanted.mergeLog(c.store, c.maxBytes)); err != nil {
		return err
	}
	have, want := c.byTap[tap].ledger.open(c.store), wanted.open(c.store)
	want.splitsWanted = tap.IsAbridged()
	defer func() {
		if closing := errors.Join(have.close(), want.close()); closing != nil {
			err = closing
		}
	}()
	var update []difference
	send := func() error {
		rows := update
		if update = nil; len(rows) == 0 || deletions && slices.ContainsFunc(rows, func(d difference) bool { return d.N >= 0 }) {
			return nil
		}
		return c.send(tap, rows)
	}
	have.next()
	want.next()
	for n := 1; err == nil && (have.record != nil || want.record != nil && !(deletions && update == nil)); n++ {
		if d, differs := c.nextDifference(have, want); differs {
			if key, _ := engine.SplitRecord(d.record); len(update) > 0 && (len(key) == 0 || len(update) == maxUpdateRows || !bytes.Equal(key, keyOf(update[0].record))) {
				err = send()
			}
			update = append(update, d)
		}
		if n%batchSize == 0 && err == nil {
			err = c.job.Progress(runners.RebuildReport{Phase: "correcting", Name: c.input.Node.Name, Rows: c.rows})
		}
	}
	if err != nil {
		return err
	}
	return send()
}

// deleteSharedKeys retracts all rows of each key that has several. The deletion of one of them deletes the key at the
// destination, so the row that remains must be sent again.
func (c *corrector) deleteSharedKeys(tap *engine.Tap) (err error) {
	if err := c.byTap[tap].ledger.mergeLog(c.store, c.maxBytes); err != nil {
		return err
	}
	have := c.byTap[tap].ledger.open(c.store)
	defer func() { err = cmp.Or(have.close(), err) }()
	var rows []difference
	for more := true; more && err == nil; {
		more = have.next()

		// Such a sink nets a commit by key, so the deletion and the remaining row must be in the same one.
		isShared := len(rows) > 1 || len(rows) == 1 && rows[0].N < -1
		if isShared && tap.Destination == engine.SharedKeys {
			c.to.Postpone()
		}
		switch {
		case len(rows) > 0 && (!more || len(keyOf(have.record)) == 0 || !bytes.Equal(keyOf(have.record), keyOf(rows[0].record))):
			if len(keyOf(rows[0].record)) > 0 && (len(rows) > 1 || rows[0].N < -1) {
				err = c.send(tap, rows)
			}
			rows = rows[:0]
		case len(rows) == 2*maxUpdateRows: // several rows stay, so that a restart still finds the key
			err, rows = c.send(tap, rows[:maxUpdateRows]), rows[maxUpdateRows:]
		}
		rows = append(rows, retractionAt(have).owned())
	}
	return err
}

func keyOf(record []byte) []byte {
	key, _ := engine.SplitRecord(record)
	return key
}

// nextDifference consumes the lowest record of two ledgers, and reports whether the mirror must receive it. It reports no
// difference once a cursor has failed, because the missing rows would be deleted.
func (c *corrector) nextDifference(have, want *ledgerCursor) (d difference, differs bool) {
	if have.err != nil || want.err != nil {
		have.record, want.record = nil, nil
		return d, false
	}
	order := bytes.Compare(have.record, want.record)
	if have.record == nil || want.record == nil {
		order = -order
	}
	if order <= 0 {
		d = retractionAt(have)
	}
	if order >= 0 {
		d = difference{want.record, want.row, engine.RowCount{N: d.N + want.count.N, At: want.count.At}}
	}
	if differs = d.N != 0 || c.inputs[c.input].Rewrite; differs {
		d = d.owned()
	}
	if order <= 0 {
		have.next()
	}
	if order >= 0 {
		want.next()
	}
	return d, differs
}

// send sends the differences of one key as an atomic update, and records them in the ledger.
func (c *corrector) send(tap *engine.Tap, update []difference) error {
	at := c.earliest
	for _, d := range update {
		at = max(at, d.At)
	}
	var retractions, inserts []engine.Correction
	sent := engine.RowCounts{}
	for _, d := range update {
		row := reflect.New(tap.Coder.Type()).Interface()
		suffix, err := tap.Coder.Decode(d.row, row)
		if err != nil {
			return err
		}
		var origin uint64
		if tap.KeepsOrigin {
			origin, _ = binary.Uvarint(suffix)
		}
		meta := model.Meta{Timestamp: at, Window: model.GlobalWindow, Pane: model.Pane{NonSpeculativeIndex: -1, Timing: model.Early, First: true}}
		if d.N < 0 {
			if meta.Timestamp, meta.Pane.Retraction = d.At, true; len(keyOf(d.record)) == 0 && c.isGlobal() {
				c.earliest = max(c.earliest, d.At) // any later insert may have the key of this row, and must replace its deletion
			}
			if !tap.IsAbridged() || !insertsRow(update, d.row[:len(d.row)-len(suffix)]) {
				retractions = append(retractions, slices.Repeat([]engine.Correction{{Meta: meta, Row: row, Origin: int(origin)}}, int(-d.N))...)
			}
		} else {
			inserts = append(inserts, slices.Repeat([]engine.Correction{{Meta: meta, Row: row, Origin: int(origin)}}, int(max(d.N, 1)))...)
		}
		sent.Add(d.record, engine.RowCount{N: d.N, At: meta.Timestamp})
	}
	c.uncommittedBytes += sent.Bytes()
	rows := append(retractions, inserts...)
	fed := false
	err := c.job.each(func(t *engine.Task) (err error) {
		if !fed {
			fed, err = t.Replayer().Correct(tap, at, rows)
		}
		return err
	})
	if err != nil {
		return err
	}
	c.Add([]engine.TapChange{{Tap: tap, Rows: sent}})
	before := c.rows
	c.rows += int64(len(rows))
	switch c.uncommittedRows += len(rows); {
	case c.uncommittedRows >= rowsPerCheckpoint || c.uncommittedBytes > c.maxBytes:
		return c.commit()
	case c.rows/batchSize != before/batchSize:
		return c.job.deliver()
	}
	return nil
}

// insertsRow reports whether an update inserts a row with the given encoding. The retraction of an equal key row would
// cancel that insertion, and leave the former row in the destination.
func insertsRow(update []difference, row []byte) bool {
	return slices.ContainsFunc(update, func(d difference) bool { return d.N >= 0 && bytes.Equal(d.row, row) })
}
