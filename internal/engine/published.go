package engine

import (
	"fmt"
	"reflect"
	"slices"

	"github.com/millrace/millrace/internal/engine/cells"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/coder"
)

// This file keeps the latest result of each key, for queries. Its transform calls no user code and emits nothing. So
// its steps are short, and a host can let others read between them.

// A Publication describes a table to code that does not know its types. Keys are given as pointers.
type Publication struct {
	Table        string
	Keys, Values *coder.Untyped
	Compare      func(a, b any) int
}

// PublicationOf returns the table that n publishes, or nil.
func PublicationOf(n *model.Node) *Publication {
	if s, ok := n.Spec.(interface{ publication() *Publication }); ok {
		return s.publication()
	}
	return nil
}

// A PublishSpec is the ExchangeSpec of a table that can be queried. Elements travel as they do to a DoFn with state.
type PublishSpec[K comparable, V any] struct {
	KeyedSpec[K, V]
	Publication
}

func (s *PublishSpec[K, V]) publication() *Publication { return &s.Publication }

// A publishedRow has the results of a key. Others are those of the same window that are not taken back yet. They are
// kept only if the input has retractions, and are in the order of their arrival.
type publishedRow[V any] struct {
	Latest publishedResult[V]
	Others []publishedResult[V]
}

type publishedResult[V any] struct {
	Value     V
	Timestamp model.Timestamp
	Window    model.Window
}

// Receiver implements [ExchangeSpec].
func (s *PublishSpec[K, V]) Receiver(op *Op, _ [][]any) Receiver {
	keys, rows := new(cells.Index[K]), cells.NewSlab[publishedRow[V]](nil)
	shelf := &Shelf{op: op, watermark: model.MinTimestamp}
	shelf.table = cells.OpenTable(op.store(), op.declare("rows", cells.Plain(reflect.TypeFor[publishedRow[V]]())), keys, rows)
	shelf.order.compare = func(a, b cells.Entry) int { return s.Compare(keys.At(a), keys.At(b)) }
	shelf.find = func(key any) (cells.Entry, bool) { return keys.Find(s.Hash(key.(*K)), key.(*K)) }
	shelf.row = func(i cells.Entry) Row {
		key, latest := *keys.At(i), rows.At(i).Latest
		return Row{&key, &latest.Value, latest.Timestamp, latest.Window}
	}
	retractions := op.Node.Inputs[0].Windowing.Retractions
	values := comparer{op: op, by: s.Values}
	shelf.receive = func(batch any) {
		elements := batch.(*Records[KeyedElement[K, V]]).Rows
		for j := range elements {
			e := &elements[j]
			op.Enter(&e.Meta, e)
			if e.Meta.Pane.Retraction {
				if i, found := keys.Find(e.Hash, &e.Key); found {
					shelf.table.Touch(i)
					if values.want(&e.Value); !rows.At(i).takeBack(e.Meta.Window, &values) {
						shelf.remove(i)
					}
				}
				continue
			}
			result := publishedResult[V]{e.Value, e.Meta.Timestamp, e.Meta.Window}
			i, fresh := keys.Place(e.Hash, &e.Key)
			if shelf.table.Came(i, fresh) {
				rows.At(i).put(&result, e.Meta.Pane.Timing != model.Unknown, retractions)
				continue
			}
			rows.At(i).Latest = result
			shelf.order.insert(i)
		}
	}
	return shelf
}

// put takes a result. A later window is newer. Within a window, a pane is newer than what came before it, and any
// other element is if its timestamp is not earlier.
func (r *publishedRow[V]) put(result *publishedResult[V], pane, retractions bool) {
	switch end := r.Latest.Window.End; {
	case result.Window.End < end:
	case result.Window.End > end:
		*r = publishedRow[V]{Latest: *result}
	case retractions:
		r.Others = append(r.Others, r.Latest)
		r.Latest = *result
	case pane || result.Timestamp >= r.Latest.Timestamp:
		r.Latest = *result
	}
}

// takeBack removes the oldest result of window w that has the wanted value. It reports whether any result is left.
func (r *publishedRow[V]) takeBack(w model.Window, values *comparer) (left bool) {
	for i := range r.Others {
		if r.Others[i].Window == w && values.same(&r.Others[i].Value) {
			r.Others = slices.Delete(r.Others, i, i+1)
			return true
		}
	}
	last := len(r.Others) - 1
	switch {
	case r.Latest.Window != w || !values.same(&r.Latest.Value): // it is of an earlier window
	case last < 0:
		return false
	default:
		r.Latest = r.Others[last]
		r.Others = slices.Delete(r.Others, last, last+1)
	}
	return true
}

// A Row is the latest result of a key. Key and Value point to shallow copies: what those refer to must not be changed.
type Row struct {
	Key, Value any
	Timestamp  model.Timestamp
	Window     model.Window
}

// A Shelf is the Receiver of a PublishSpec: the rows of one task. Its exported methods that a Receiver does not have
// only read. A host may call them between two steps, and after Close.
type Shelf struct {
	op        *Op
	table     *cells.Table
	order     sortedEntries
	watermark model.Timestamp

	receive func(batch any)
	find    func(key any) (cells.Entry, bool)
	row     func(cells.Entry) Row
}

// Shelf returns the rows of a task whose stage publishes a table.
func (t *Task) Shelf() *Shelf {
	s, ok := t.receiver.(*Shelf)
	if !ok {
		panic(fmt.Sprintf("engine: %s publishes no table", t.cfg.Stage.Head.Name))
	}
	return s
}

// Get returns the row of a key.
func (s *Shelf) Get(key any) (row Row, found bool) {
	if i, found := s.find(key); found {
		return s.row(i), true
	}
	return row, false
}

// Scan returns up to n rows in the order of their keys. It begins behind the keys that are before, and ends at the
// first that is not within.
func (s *Shelf) Scan(before, within func(key any) bool, n int) (rows []Row) {
	key := s.table.Keys.Key
	s.order.from(func(i cells.Entry) bool { return before(key(i)) }, func(i cells.Entry) bool {
		if len(rows) == n || !within(key(i)) {
			return false
		}
		rows = append(rows, s.row(i))
		return true
	})
	return rows
}

// Watermark is that of the input: the rows have all results that were on time before it.
func (s *Shelf) Watermark() model.Timestamp { return s.watermark }

func (s *Shelf) remove(i cells.Entry) {
	s.order.remove(i)
	s.table.Remove(i)
}

func (s *Shelf) restored(watermark, _ model.Timestamp) {
	s.watermark = watermark
	all := make([]cells.Entry, 0, s.table.Len())
	s.table.Each(func(i cells.Entry) bool {
		all = append(all, i)
		return true
	})
	s.order.fill(all)
	s.op.Counts.Rows = int64(len(all))
}

// Receive implements [Receiver], as do the methods below.
func (s *Shelf) Receive(_ int, batch any) {
	s.receive(batch)
	s.op.Counts.Rows = int64(s.table.Len())
}

// Advance implements [Receiver].
func (s *Shelf) Advance(_ int, watermark model.Timestamp) { s.watermark = watermark }

// AdvanceProcessingTime implements [Receiver].
func (*Shelf) AdvanceProcessingTime(model.Timestamp) {}

// NextProcessingTime implements [Receiver].
func (*Shelf) NextProcessingTime() model.Timestamp { return model.MaxTimestamp }

// NextWatermark implements [Receiver].
func (*Shelf) NextWatermark() model.Timestamp { return model.MaxTimestamp }

// Hold implements [Receiver].
func (*Shelf) Hold() model.Timestamp { return model.MaxTimestamp }
