package tablerows

import (
	"bytes"
	"fmt"
	"reflect"
	"time"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/engine/dofn"
	"github.com/millrace/millrace/internal/sinkcontract/mirror"
	"github.com/millrace/millrace/internal/transforms/stateful"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/coder"
	"github.com/millrace/millrace/model/state"
)

// This file fails a job whose rows would overwrite each other in a sink with keys.
//
// Two rows collide if they differ and have the same key in the sink. Rows of a table collide briefly whenever a key passes
// from one to another, because the two changes arrive in any order. A collision is therefore an error only if it is final:
//
//	input       rows that collide    the collision is final
//	bounded     of any windows       when the input ends; until then, the sink keeps the row that it has
//	unbounded   of the same window   when that window expires, or after maxSharingTime
//
// In an unbounded input, the row of a later window replaces the earlier one, like the later row of a stream.

const (
	// maxSharingTime is how long rows of an unbounded input may collide.
	maxSharingTime = time.Minute
	// catchUpTime is how long a task must have run after its initial load, before a collision is overdue. The change that
	// ends the collision may have arrived while the job was stopped.
	catchUpTime = 10 * time.Second
	// presumedLoadTime replaces catchUpTime if the runner may not signal the end of the load.
	presumedLoadTime = 10 * time.Minute
)

// A SinkKey describes the key by which a sink stores rows. Its functions take a pointer to a row.
type SinkKey struct {
	Destination string
	Append      AppendKeyFunc
	Format      func(row any) string
	IsBounded   bool // the sink's input ends
}

// collisionOf returns the error of two encoded rows that collide. It returns nil if an edit has given them different keys
// since they were stored.
func (k *SinkKey) collisionOf(rowCoder *coder.Untyped, a, b []byte) error {
	var rows [2]any
	var keys [2][]byte
	for i, encoded := range [][]byte{a, b} {
		rows[i] = reflect.New(rowCoder.Type()).Interface()
		_, err := rowCoder.Decode(encoded, rows[i])
		if err == nil {
			keys[i], err = k.Append(nil, rows[i])
		}
		if err != nil {
			return err
		}
	}
	if !bytes.Equal(keys[0], keys[1]) {
		return nil
	}
	return fmt.Errorf("two rows have the same key in %s, so one would overwrite the other: %s and %s; "+
		"add the columns that distinguish them to the key (in SQL, the PRIMARY KEY), "+
		"or keep one row per key with SELECT DISTINCT ON (in Go, transforms.LatestRow for a table, or else transforms.LatestPerKey)",
		k.Destination, k.Format(rows[0]), k.Format(rows[1]))
}

// A collisionCheck is the part of a table's operator that watches the rows of each key.
type collisionCheck struct {
	*SinkKey
	rowCoder *coder.Untyped
	// written is empty unless the key's rows collide. It then has the row that the sink had when they began to.
	written  state.Value[[]writtenRow]
	deadline state.ProcessingTimer
	// end reaches the keys of a table that keeps its rows after its input has ended, and therefore does not expire them.
	end state.EventTimer
}

const (
	deadlineTimer = "collision deadline"
	endTimer      = "collision at end"
)

// newCollisionCheck returns nil if key is nil.
func newCollisionCheck(key *SinkKey, rowCoder *coder.Untyped) *collisionCheck {
	if key == nil {
		return nil
	}
	c := &collisionCheck{
		SinkKey: key, rowCoder: rowCoder, written: state.NewValue[[]writtenRow]("collision"),
		deadline: state.NewProcessingTimer(deadlineTimer), end: state.NewEventTimer(endTimer),
	}
	DeclareEncodedRows(c.written, rowCoder)
	return c
}

func (c *collisionCheck) cells() []state.Cell {
	if c == nil {
		return nil
	}
	return []state.Cell{c.written, c.deadline, c.end}
}

// findCollision returns two of the rows that collide, or nil.
func (c *collisionCheck) findCollision(rows []writtenRow) (a, b *writtenRow) {
	if len(rows) < 2 {
		return nil, nil
	}
	firstByWindow := map[model.Window]*writtenRow{}
	for i := range rows {
		window := rows[i].Window
		if c.IsBounded {
			window = model.GlobalWindow
		}
		first := firstByWindow[window]
		if first == nil {
			firstByWindow[window] = &rows[i]
		} else if !bytes.Equal(first.Row, rows[i].Row) {
			return first, &rows[i]
		}
	}
	return nil, nil
}

func (c *collisionCheck) hasCollision(rows []writtenRow) bool {
	a, _ := c.findCollision(rows)
	return a != nil
}

// begin records that the rows of the current key collide, unless that is known.
func (c *collisionCheck) begin(s state.Scope, written writtenRow) {
	if len(c.written.Get(s)) > 0 {
		return
	}
	c.written.Set(s, []writtenRow{written})
	if c.IsBounded {
		c.end.Set(s, model.GlobalWindow.MaxTimestamp())
	} else {
		c.deadline.SetAfter(s, maxSharingTime)
	}
}

// clear records that the rows of the current key do not collide. If they did, it returns the row that was passed to begin.
func (c *collisionCheck) clear(s state.Scope) (written writtenRow) {
	rows := c.written.Get(s)
	if len(rows) == 0 {
		return writtenRow{}
	}
	written = rows[0]
	c.written.Clear(s)
	c.deadline.Clear(s)
	c.end.Clear(s)
	return written
}

// failIfColliding fails the task if two of the rows collide. The failure has no element, so it is never quarantined.
func (c *collisionCheck) failIfColliding(op *engine.Op, m *model.Meta, rows []writtenRow) {
	a, b := c.findCollision(rows)
	if a == nil {
		return
	}
	if err := c.collisionOf(c.rowCoder, a.Row, b.Row); err != nil {
		op.Fail(m, nil, fmt.Errorf("%w; %s", err, mirror.DeterminismAdvice))
	}
}

// addTo extends the callbacks of a task. The function rowsOf returns the rows of the current key, and resolve ends a
// suspected collision that does not exist.
func (c *collisionCheck) addTo(onTimer, onExpiry *func(*model.Meta, *dofn.KeyedFiring) error, op *engine.Op, s state.Scope, rowsOf func() []writtenRow, resolve func(*model.Meta)) {
	decide := func(m *model.Meta) {
		c.failIfColliding(op, m, rowsOf())
		if !op.Failed() {
			resolve(m)
		}
	}

	var wait catchUpWait
	expireRows := *onTimer
	*onTimer = func(m *model.Meta, f *dofn.KeyedFiring) error {
		switch {
		case f.Timer == deadlineTimer && !wait.isOver(op):
			c.deadline.SetAfter(s, catchUpTime)
		case f.Timer == deadlineTimer:
			decide(m)
		case f.Timer == endTimer:
			if stateful.InputEnded(s) { // otherwise the last panes may still arrive
				decide(m)
			}
		default:
			return expireRows(m, f)
		}
		return nil
	}

	// This also finds the collisions that an earlier release has stored.
	*onExpiry = func(m *model.Meta, _ *dofn.KeyedFiring) error {
		decide(m)
		return nil
	}
}

// A catchUpWait measures catchUpTime for one task.
type catchUpWait struct {
	hasBegun bool
	since    model.Timestamp
}

func (w *catchUpWait) isOver(op *engine.Op) bool {
	wait := catchUpTime
	if op.Config().MayOmitLoadEnd {
		wait = presumedLoadTime
	} else if op.IsLoading() {
		w.hasBegun = false
		return false
	}
	if !w.hasBegun {
		w.hasBegun = true
		w.since = op.ProcessingTime()
	}
	return op.ProcessingTime().Sub(w.since) >= wait
}
