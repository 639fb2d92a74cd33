package transforms

import (
	"errors"
	"fmt"
	"reflect"
	"slices"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/state/binding"
	"github.com/millrace/millrace/internal/transforms/stateful"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/state"
)

// FilterByTime keeps each row during an interval of processing time: PCollection[KV[K, V]] -> PCollection[KV[K, V]].
//
//	lastWeek := transforms.FilterByTime(orders, func(o model.KV[int64, Order]) (from, until model.Timestamp) {
//		return model.MinTimestamp, model.TimestampOf(o.Value.Placed.AddDate(0, 0, 7))
//	})
//
// Use it instead of a [Filter] that reads the clock. A row is emitted when processing time reaches from, and retracted when
// processing time reaches until, so downstream aggregations and joins release it. A row whose interval has passed is
// dropped. The function must be deterministic.
//
// The input is a table or a stream in the global window. Rows do not replace each other: the key only distributes them,
// and should identify a row, because a change takes time in proportion to the distinct rows of its key. The result has retractions,
// like a table. It no longer changes once the input has ended.
//
// State: each row, until its interval has passed.
func FilterByTime[K comparable, V any](c model.PCollection[model.KV[K, V]], interval func(model.KV[K, V]) (from, until model.Timestamp), opts ...model.Option) (out model.PCollection[model.KV[K, V]]) {
	encode, err := coderForType(reflect.TypeFor[V](), "value")
	if err = errors.Join(err, checkFilterByTime(c, interval == nil)); err != nil || c.Collection() == nil {
		return model.Add1[model.KV[K, V]](c.Pipeline(), model.Definition{Kind: "FilterByTime", Inputs: inputList(c), Err: err, Options: opts})
	}
	ofTable := c.Collection().Windowing.TakenBack != nil
	filter := timeFilter[K, V]{
		interval: interval, ofTable: ofTable, comparer: stateful.NewComparer(encode),
		rows: state.NewValue[[]timedRow[V]]("rows"), next: state.NewProcessingTimer("next"),
	}
	traits := model.Traits{KeepsKeys: true, OneRow: hasOneRowPerKey(c), KeepsTable: ofTable, Replays: true}
	inCompositeScope(c, "FilterByTime", opts, func() {
		rows := Window(c, tableWindowing)
		out = addKeyed(rows, filter, model.Definition{Kind: "Rows", Windowing: windowingAfterGrouping(rows), Traits: traits, Functions: []any{interval}})
	})
	return out
}

func checkFilterByTime(c model.Input, lacksFunction bool) error {
	w := windowingOf(c)
	switch {
	case lacksFunction:
		return errors.New("the function is nil; pass one that returns the interval of a row")
	case w == nil:
		return nil
	case normalizeStrategy(w.Strategy).Windows != nil:
		return fmt.Errorf("input is windowed (%v, set at %v), but a row may outlive its window; put the input into the global window with transforms.Window and windowing.Global", w.Strategy, w.Site)
	}
	return rejectDoubleCounting(w)
}

// A timedRow is a row whose interval has not passed.
type timedRow[V any] struct {
	Value       V
	From, Until model.Timestamp
	// Copies is the number of equal rows, so that many duplicates cost no more than one.
	Copies int64
	// Emitted is set once the interval has begun. Timestamp is then that of the emitted element, which its retraction repeats.
	Emitted   bool
	Timestamp model.Timestamp
}

// timeFilter is the keyedTransform of FilterByTime.
type timeFilter[K comparable, V any] struct {
	interval func(model.KV[K, V]) (from, until model.Timestamp)
	ofTable  bool
	comparer *stateful.Comparer
	rows     state.Value[[]timedRow[V]]
	next     state.ProcessingTimer // the next start or end of an interval
}

func (t timeFilter[K, V]) Cells() []state.Cell { return []state.Cell{t.rows, t.next} }

func (t timeFilter[K, V]) Callbacks(op *engine.Op, s state.Scope, next engine.Emit[model.KV[K, V]], _ func(model.Timestamp, model.KV[K, V])) engine.KeyedCalls[K, V] {
	task := &timeFilterTask[K, V]{timeFilter: t, op: op, scope: s, output: next}
	return engine.KeyedCalls[K, V]{Process: task.process, OnTimer: task.onTimer, Replay: task.replay}
}

// A timeFilterTask is a timeFilter in one task.
type timeFilterTask[K comparable, V any] struct {
	timeFilter[K, V]
	op     *engine.Op
	scope  state.Scope
	output engine.Emit[model.KV[K, V]]
	meta   model.Meta
	out    model.KV[K, V]
}

func (t *timeFilterTask[K, V]) process(m *model.Meta, e *engine.KeyedElement[K, V]) error {
	from, until := t.interval(model.KV[K, V]{Key: e.Key, Value: e.Value})
	isOver := until <= max(from, binding.CurrentProcessingTime(t.scope))
	rows := slices.Clone(t.rows.Get(t.scope)) // a checkpoint may still be reading the stored slice
	i := slices.IndexFunc(rows, func(row timedRow[V]) bool { return t.comparer.Equal(&row.Value, &e.Value) })
	switch {
	case i >= 0:
		t.countCopy(e.Key, &rows[i], m.Pane.Retraction)
	case isOver:
		return nil
	case m.Pane.Retraction:
		t.op.CountUnmatchedRetraction()
		return nil
	default:
		rows = append(rows, timedRow[V]{Value: e.Value, From: from, Until: until, Copies: 1})
	}
	t.advance(e.Key, rows)
	return nil
}

// countCopy adds or removes one copy of a stored row.
func (t *timeFilterTask[K, V]) countCopy(key K, row *timedRow[V], retraction bool) {
	if retraction {
		row.Copies--
	} else {
		row.Copies++
	}
	if row.Emitted {
		t.emit(key, row, retraction, 1)
	}
}

func (t *timeFilterTask[K, V]) onTimer(_ *model.Meta, f *engine.KeyedFiring) error {
	if !stateful.InputEnded(t.scope) {
		t.advance(engine.FiringKey[K](f), slices.Clone(t.rows.Get(t.scope)))
	}
	return nil
}

// advance emits and retracts the rows of a key whose intervals have begun or ended, and stores those that remain.
func (t *timeFilterTask[K, V]) advance(key K, rows []timedRow[V]) {
	now := binding.CurrentProcessingTime(t.scope)
	eventTime := binding.CurrentEventTime(t.scope)

	// The output for an update of the input is already part of an atomic update.
	startsUpdate := !t.op.InUpdate()
	if startsUpdate {
		t.op.BeginUpdate(eventTime)
	}
	remaining := rows[:0]
	for _, row := range rows {
		if row.Until > now && row.Copies > 0 {
			remaining = append(remaining, row)
		} else if row.Emitted {
			t.emit(key, &row, true, row.Copies)
		}
	}
	next := model.MaxTimestamp
	for i := range remaining {
		row := &remaining[i]
		if !row.Emitted && row.From <= now {
			row.Emitted = true
			row.Timestamp = eventTime
			t.emit(key, row, false, row.Copies)
		}
		next = min(next, row.Until)
		if !row.Emitted {
			next = min(next, row.From)
		}
	}
	if startsUpdate {
		t.op.EndUpdate()
	}

	if len(remaining) > 0 {
		t.rows.Set(t.scope, remaining)
	} else {
		t.rows.Clear(t.scope)
	}
	if next < model.EndOfGlobalWindow {
		t.next.Set(t.scope, next)
	} else {
		t.next.Clear(t.scope)
	}
}

func (t *timeFilterTask[K, V]) emit(key K, row *timedRow[V], retraction bool, copies int64) {
	for range copies {
		t.meta = model.Meta{Timestamp: row.Timestamp, Window: model.GlobalWindow}
		t.meta.Pane = model.Pane{NonSpeculativeIndex: -1, Timing: model.Early, First: true, Retraction: retraction}
		t.out = model.KV[K, V]{Key: key, Value: row.Value}
		t.output(&t.meta, &t.out)
	}
}

// replay reports an edited function only for a table, because the rows of a stream cannot be filtered again.
func (t *timeFilterTask[K, V]) replay(_ *model.Meta, f *engine.KeyedFiring) (outdated bool) {
	key := engine.FiringKey[K](f)
	for _, row := range t.rows.Get(t.scope) {
		if row.Emitted {
			t.emit(key, &row, false, row.Copies)
		}
		from, until := t.interval(model.KV[K, V]{Key: key, Value: row.Value})
		outdated = outdated || t.ofTable && (from != row.From || until != row.Until)
	}
	return outdated
}
