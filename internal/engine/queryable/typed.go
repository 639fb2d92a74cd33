package queryable

import (
	"bytes"
	"fmt"
	"reflect"
	"slices"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/engine/internal/prefetch"
	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/internal/tables"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/coder"
)

// This file maintains the latest result of each key for interactive queries. The transform calls no user code and
// emits nothing, so its steps are short and the runner can serve queries between them.

// NewQueryableTableExchange returns the exchange for a queryable table. Elements are shuffled as for a stateful DoFn.
//
//go:noinline
func NewQueryableTableExchange[K comparable, V any](p *engine.QueryableTableInfo, hash func(*K) uint64) *engine.Exchange {
	return &engine.Exchange{
		NewSender:   func(op *engine.Op, port int) any { return engine.NewKeyedSender[K, V](op, port, hash) },
		NewReceiver: func(op *engine.Op, _ [][]any) engine.Receiver { return newQueryableTableReceiver[K, V](op, p, hash) },
		Batches:     [2]any{(*engine.Records[engine.KeyedElement[K, V]])(nil)},
		TableInfo:   p,
	}
}

// A publishedRow holds the results of one key. Others lists earlier results of the same window that have not been
// retracted, in arrival order. It is used only if the input has retractions. It has holes while the row has an
// index in rowIndexes.
type publishedRow[V any] struct {
	Latest publishedResult[V]
	Others []publishedResult[V]
}

type publishedResult[V any] struct {
	Value     V
	Timestamp model.Timestamp
	Window    model.Window
}

func newQueryableTableReceiver[K comparable, V any](op *engine.Op, s *engine.QueryableTableInfo, hash func(*K) uint64) engine.Receiver {
	keys, rows, stored := new(backend.Index[K]), backend.NewSlab[publishedRow[V]](nil), backend.NewSlab[publishedRow[V]](nil)
	table := newQueryableTable(op, s, keys, rows, reflect.TypeFor[publishedRow[V]]())
	table.sortedKeys.compare = func(a, b backend.Entry) int { return s.Compare(keys.At(a), keys.At(b)) }
	table.find = func(key any) (backend.Entry, bool) { return keys.Find(hash(key.(*K)), key.(*K)) }
	table.spilledRow = stored
	table.buildRow = func(key any, rowValues backend.Values, i backend.Entry) Row {
		k, latest := *key.(*K), rowValues.(*backend.Slab[publishedRow[V]]).At(i).Latest
		return Row{&k, &latest.Value, latest.Timestamp, latest.Window}
	}
	retractions := op.Node.Inputs[0].Windowing.Retractions
	values := encodingComparer{op: op, valueCoder: s.Values}
	var result publishedResult[V] // escapes, so it is allocated once
	table.receive = func(batch any) {
		elements := batch.(*engine.Records[engine.KeyedElement[K, V]]).Rows
		for j := 0; j < len(elements) && !op.Failed(); j++ {
			if j%prefetch.BatchLen == 0 {
				table.prefetch(batch, j)
			}
			e := &elements[j]
			op.Enter(&e.Meta, e)
			i, isNew := keys.FindOrInsert(e.Hash, &e.Key)
			known := table.table.PrepareForUpdate(i, isNew)
			result = publishedResult[V]{e.Value, e.Meta.Timestamp, e.Meta.Window}
			switch retraction := e.Meta.Pane.Retraction; {
			case retraction && known:
				x := table.indexes.forRetraction(i, len(rows.At(i).Others))
				left := rows.At(i).retract(&result, x, table.indexes.results, &values)
				if x != nil && (x.IsSparse() || x.Len() == 0) {
					table.indexes.compact(i)
				}
				if !left {
					table.sortedKeys.remove(i)
					table.table.Remove(i)
				}
			case retraction:
				countUnmatchedResult(op, e.Meta.Window)
				table.table.Remove(i)
			case known:
				row, x := rows.At(i), table.indexes.byRow[i]
				switch row.addResult(&result, e.Meta.Pane.Timing != model.Unknown, retractions); {
				case x == nil:
				case len(row.Others) == 0:
					delete(table.indexes.byRow, i)
				case len(row.Others) > x.End():
					x.Add()
				}
			default:
				rows.At(i).Latest = result
				table.sortedKeys.insert(i)
			}
			table.evictExcess()
		}
	}
	return table
}

// addResult adds a result to the row. A result for a later window supersedes the result for an earlier window. Within
// one window, a pane always supersedes the previous result. An element that is not a pane supersedes the previous
// result unless the element has an earlier timestamp.
func (r *publishedRow[V]) addResult(result *publishedResult[V], pane, retractions bool) {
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

// retract removes a retracted result from the row, and reports whether any result remains. The index x of r.Others
// may be nil.
func (r *publishedRow[V]) retract(retracted *publishedResult[V], x *tables.ValueIndex, results *tables.ListType, values *encodingComparer) (left bool) {
	i, n := r.findRetracted(retracted, x, results, values), len(r.Others)
	switch {
	case i < 0: // usually, the retraction belongs to an earlier window
		return true
	case n == 0:
		return false
	case i == n:
		i--
		r.Latest = r.Others[i]
	}
	if x == nil {
		r.Others = slices.Delete(r.Others, i, i+1)
	} else {
		x.Remove(i)
		r.Others = slices.Delete(r.Others, x.Trim(), n)
	}
	return true
}

// findRetracted returns the index in r.Others of the result that a retraction refers to. It returns len(r.Others) if
// that result is r.Latest, and -1 if there is no match. A matching timestamp takes precedence over a matching value,
// because after an upgrade the upstream function may compute the value differently. The index finds only exact matches.
func (r *publishedRow[V]) findRetracted(m *publishedResult[V], x *tables.ValueIndex, results *tables.ListType, values *encodingComparer) int {
	if m.Window.End != r.Latest.Window.End {
		return -1
	}
	if x != nil {
		if i := x.FindFirst(results, &r.Others, m); i >= 0 {
			return i
		}
		if results.Equal(m, &r.Latest) {
			return len(r.Others)
		}
	}
	values.setTarget(&m.Value)
	best, bestLen := -1, -1
	for _, byTimestamp := range [2]bool{true, false} {
		for i := 0; i <= len(r.Others); i++ {
			result := &r.Latest
			if i < len(r.Others) {
				result = &r.Others[i]
			}
			switch {
			case i < len(r.Others) && x.IsHole(i):
			case result.Window != m.Window || (result.Timestamp == m.Timestamp) != byTimestamp:
			case values.matchesTarget(&result.Value):
				return i
			case byTimestamp:
				if n := engine.CommonPrefixSuffixLen(values.candidate, values.target); n > bestLen {
					best, bestLen = i, n
				}
			}
		}
		if best >= 0 {
			break
		}
	}
	countUnmatchedResult(values.op, m.Window)
	return best
}

// countUnmatchedResult counts a retraction that equals no published result. Only the global window is checked, because a
// later window discards the results of earlier ones.
func countUnmatchedResult(op *engine.Op, w model.Window) {
	if w == model.GlobalWindow {
		op.CountUnmatchedRetraction()
	}
}

// An encodingComparer finds values that have the same encoding as a retracted one. Values are given as pointers.
type encodingComparer struct {
	op                *engine.Op
	valueCoder        *coder.Untyped
	target, candidate []byte
}

func (c *encodingComparer) setTarget(v any) { c.target = c.appendEncoding(c.target, v) }

//go:noinline
func (c *encodingComparer) matchesTarget(v any) bool {
	c.candidate = c.appendEncoding(c.candidate, v)
	return bytes.Equal(c.candidate, c.target)
}

func (c *encodingComparer) appendEncoding(dst []byte, v any) []byte {
	b, err := c.valueCoder.Append(dst[:0], v)
	if err != nil {
		c.op.Fail(c.op.RecordMeta(), engine.Dereference(v), fmt.Errorf("encoding the value to match a retraction: %w", err))
	}
	return b
}
