package queryable

import (
	"errors"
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

// This file contains the non-generic part of a queryable table: queries and spilling.

// A Row is the latest result of a key. Key and Value point to shallow copies, so the data they reference must not be
// modified.
type Row struct {
	Key, Value any
	Timestamp  model.Timestamp
	Window     model.Window
}

// A QueryableTable holds one task's rows of a published table. It is the Receiver of [NewQueryableTableExchange]. Its exported
// query methods are read-only; a runner may call them between steps and after Close.
type QueryableTable struct {
	op         *engine.Op
	tableInfo  *engine.QueryableTableInfo
	table      *backend.Table
	sortedKeys sortedKeyIndex // table indexes of the in-memory rows, in key order
	spilledRow backend.Values // scratch space for a row read from the spill store
	watermark  model.Timestamp
	prefetcher prefetch.Prefetcher
	indexes    rowIndexes
	// expiryWatermark is the watermark by which rows expire. It does not jump to the end of time when the input ends.
	expiryWatermark model.Timestamp

	receive  func(batch any)
	find     func(key any) (backend.Entry, bool)
	buildRow func(key any, of backend.Values, i backend.Entry) Row
}

func newQueryableTable(op *engine.Op, publication *engine.QueryableTableInfo, keys backend.Keys, rows backend.AccumulatorSlab, row reflect.Type) *QueryableTable {
	s := &QueryableTable{op: op, tableInfo: publication, watermark: model.MinTimestamp, expiryWatermark: model.MinTimestamp}
	entrySize := backend.EntrySize{Memory: int(row.Size()) + 8, Encoded: 26} // Memory includes the sort index, and Encoded includes the timestamps
	s.indexes = rowIndexes{op: op, rows: rows, byRow: map[backend.Entry]*tables.ValueIndex{}}
	newCodec := func() (backend.ValueCodec, error) {
		plain, err := backend.PlainCodec(row)()
		return compactingCodec{plain, &s.indexes}, err
	}
	s.table = backend.OpenOrdered(op.Store(), op.DeclareState("rows", newCodec), keys, rows, s, entrySize, publication.Rank)
	return s
}

// rowIndexes holds the indexes of the long publishedRow.Others lists. An index is built at a retraction, and lasts until
// its list is compacted.
type rowIndexes struct {
	op      *engine.Op
	rows    backend.AccumulatorSlab
	results *tables.ListType // nil until the first index is built
	byRow   map[backend.Entry]*tables.ValueIndex
}

// others returns a pointer to the Others field of row i.
func (r *rowIndexes) others(i backend.Entry) any {
	return reflect.ValueOf(r.rows.Value(i)).Elem().Field(1).Addr().Interface()
}

// forRetraction returns the index of row i, whose list has length n, or nil if the list is too short to need one.
func (r *rowIndexes) forRetraction(i backend.Entry, n int) *tables.ValueIndex {
	x := r.byRow[i]
	if x == nil && n > tables.MaxUnindexedValues {
		if r.results == nil {
			results, _ := coder.ForType(reflect.TypeOf(r.others(i)).Elem().Elem()) // cannot fail, because the value has a coder
			r.results = new(r.op.ListType(results, tables.ElementAtByReflection))
		}
		x = new(tables.NewValueIndex(r.others(i)))
		r.byRow[i] = x
	}
	return x
}

// compact removes the holes from the list of row i, and drops its index.
func (r *rowIndexes) compact(i backend.Entry) {
	if x := r.byRow[i]; x != nil {
		x.Compact(r.others(i))
		delete(r.byRow, i)
	}
}

// A compactingCodec compacts a row before encoding it, because the stored form has no holes.
type compactingCodec struct {
	backend.ValueCodec
	indexes *rowIndexes
}

func (c compactingCodec) Append(dst []byte, values backend.Values, i backend.Entry) ([]byte, error) {
	if values == backend.Values(c.indexes.rows) {
		c.indexes.compact(i)
	}
	return c.ValueCodec.Append(dst, values, i)
}

// TableOf returns the task's queryable table. It panics if the stage does not publish one.
func TableOf(t *engine.Task) *QueryableTable {
	s, ok := t.Receiver().(*QueryableTable)
	if !ok {
		panic(fmt.Sprintf("engine: %s does not publish a table", t.Stage().Head.Name))
	}
	return s
}

// Get returns the row of a key.
func (s *QueryableTable) Get(key any) (row Row, found bool, err error) {
	row, found, err = s.get(key)
	return row, found && !s.isExpired(row), err
}

// isExpired reports whether a row is hidden from readers. Filtering on read needs no timers, and works for spilled rows.
func (s *QueryableTable) isExpired(r Row) bool {
	return s.tableInfo.Expires && r.Window.End.Add(s.tableInfo.ExpiresAfter) <= s.expiryWatermark
}

func (s *QueryableTable) get(key any) (row Row, found bool, err error) {
	if i, found := s.find(key); found {
		return s.buildRow(key, s.table.Values, i), true, nil
	}
	defer s.spilledRow.Clear(true)
	if found, err = s.table.ReadStored(key, s.spilledRow); found {
		row = s.buildRow(key, s.spilledRow, 0)
	}
	return row, found, err
}

// A KeyRange is a range of keys in sort order, defined by two predicates. It starts at the first key for which Before
// returns false, and ends just before the first key for which Within returns false.
type KeyRange struct {
	Before, Within func(key any) bool
	// From is the start of the range as an encoded sort key ([engine.QueryableTableInfo.Rank]). Exactly the keys for which
	// Before is true have a sort key less than From.
	From []byte
}

// Scan returns up to n rows in the order of their keys.
func (s *QueryableTable) Scan(r KeyRange, n int) (rows []Row, err error) {
	for limit, skip := n, 0; ; limit, skip = max(n, minExtraScanRows)+1, 1 {
		page, err := s.scan(r, limit)
		if err != nil {
			return nil, err
		}
		for _, row := range page[min(skip, len(page)):] {
			if len(rows) < n && !s.isExpired(row) {
				rows = append(rows, row)
			}
		}
		if len(rows) == n || len(page) < limit {
			return rows, nil
		}
		last := page[len(page)-1].Key // the next page begins with this key again
		r.From, r.Before = s.tableInfo.Rank(nil, last), func(key any) bool { return s.tableInfo.Compare(key, last) < 0 }
	}
}

// minExtraScanRows is the minimum number of additional rows that Scan reads at a time when it has skipped expired rows and
// needs more.
const minExtraScanRows = 256

// scan is Scan including expired rows.
func (s *QueryableTable) scan(r KeyRange, n int) (rows []Row, err error) {
	keys, err := s.table.StoredKeys(r.From, r.Within, n)
	if err != nil {
		return nil, err
	}
	key := s.table.Keys.Key
	s.sortedKeys.visitFrom(func(i backend.Entry) bool { return r.Before(key(i)) }, func(i backend.Entry) bool {
		if len(rows) == n || !r.Within(key(i)) {
			return false
		}
		rows = append(rows, s.buildRow(key(i), s.table.Values, i))
		return true
	})
	if len(keys) == 0 {
		return rows, nil
	}
	return s.mergeSpilledRows(rows, keys, n)
}

// mergeSpilledRows merges the rows of spilled keys with the in-memory rows and returns the first n.
func (s *QueryableTable) mergeSpilledRows(rows []Row, keys []any, n int) ([]Row, error) {
	for _, key := range keys {
		if _, here := s.find(key); !here {
			rows = append(rows, Row{Key: key})
		}
	}
	slices.SortFunc(rows, func(a, b Row) int { return s.tableInfo.Compare(a.Key, b.Key) })
	rows = rows[:min(n, len(rows))]
	for i := range rows {
		if rows[i].Value != nil {
			continue
		}
		row, found, err := s.get(rows[i].Key)
		if err == nil && !found {
			err = errors.New("the table's key index contains a key that is missing from its state")
		}
		if rows[i] = row; err != nil {
			return nil, err
		}
	}
	return rows, nil
}

// Watermark returns the input watermark. The rows reflect all on-time results before it.
func (s *QueryableTable) Watermark() model.Timestamp { return s.watermark }

// DueAt implements [backend.SpillListener]. Rows have no timers, so they are never due.
func (*QueryableTable) DueAt(backend.Entry) backend.DueTimes { return backend.NotDue }

// PageIn implements [backend.SpillListener]. It adds a reloaded row to the in-memory sort order.
func (s *QueryableTable) PageIn(i backend.Entry) { s.sortedKeys.insert(i) }

// PageOut implements [backend.SpillListener]. It is called for a row that is being evicted.
func (s *QueryableTable) PageOut(i backend.Entry) {
	s.sortedKeys.remove(i)
	delete(s.indexes.byRow, i)
}

// PagedOut implements [backend.SpillListener]. It is called after rows have been evicted.
func (*QueryableTable) PagedOut() {}

// prefetch loads the compressed rows for upcoming elements into the CPU caches.
func (s *QueryableTable) prefetch(batch any, i int) {
	if s.table.HasCompressedKeys() {
		s.prefetcher.LoadKeyHashes(batch, i)
		s.prefetcher.PrefetchKeys(s.table)
	}
}

// evictExcess evicts rows that exceed the memory budget.
func (s *QueryableTable) evictExcess() {
	if s.table.IsSpillable() {
		s.op.EvictExcess(s.table)
	}
}

func (s *QueryableTable) rebuildAfterRestore(watermark, _ model.Timestamp) {
	s.Advance(0, watermark)
	all := make([]backend.Entry, 0, s.table.Len())
	s.table.Each(func(i backend.Entry) bool {
		all = append(all, i)
		return true
	})
	s.sortedKeys.replaceAll(all)
	s.op.Counts.Rows = s.table.Count()
}

// Receive implements [engine.Receiver].
func (s *QueryableTable) Receive(_ int, batch any) {
	s.receive(batch)
	s.op.Counts.Rows = s.table.Count()
}

// Advance implements [engine.Receiver].
func (s *QueryableTable) Advance(_ int, watermark model.Timestamp) {
	s.watermark = watermark
	switch {
	case watermark < model.EndOfGlobalWindow:
		s.expiryWatermark = watermark
	case !s.op.Node.Inputs[0].Unbounded: // the result of a bounded input must not depend on how its watermark advanced
		s.expiryWatermark = model.MinTimestamp
	}
}

// AdvanceProcessingTime implements [engine.Receiver].
func (*QueryableTable) AdvanceProcessingTime(model.Timestamp) {}

// NextProcessingTime implements [engine.Receiver].
func (*QueryableTable) NextProcessingTime() model.Timestamp { return model.MaxTimestamp }

// NextWatermark implements [engine.Receiver].
func (*QueryableTable) NextWatermark() model.Timestamp { return model.MaxTimestamp }

// Hold implements [engine.Receiver].
func (*QueryableTable) Hold() model.Timestamp { return model.MaxTimestamp }

// Hooks implements [engine.Receiver].
func (s *QueryableTable) Hooks() engine.Hooks {
	return engine.Hooks{
		Restore:     s.rebuildAfterRestore,
		EvictExcess: s.evictExcess,
	}
}
