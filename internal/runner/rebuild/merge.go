package rebuild

import (
	"bytes"
	"cmp"
	"iter"
	"slices"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/state/checkpoint"
)

// This file merges the rows that a tap has observed into its ledger. Each function follows one [engine.DestinationKind].

func appendRecords(list []countedRecord, records iter.Seq2[[]byte, engine.RowCount]) []countedRecord {
	for record, count := range records {
		list = append(list, countedRecord{record, count})
	}
	return list
}

// sortedRecords returns the records in the order of a ledger. It reports whether some are equal.
func sortedRecords(list []countedRecord) (sorted []countedRecord, hasEqual bool) {
	sorted, hasEqual = checkpoint.SortedByKey(list, func(i uint32) []byte { return list[i].record })

	// The CPU overlaps the cache misses of this short loop, and the later passes then read memory in order.
	size := 0
	for i := range sorted {
		size += len(sorted[i].record)
	}
	adjacent := make([]byte, 0, size)
	for i := range sorted {
		start := len(adjacent)
		adjacent = append(adjacent, sorted[i].record...)
		sorted[i].record = adjacent[start:len(adjacent):len(adjacent)]
	}
	return sorted, hasEqual
}

// sumOf returns the sorted records of several tables, with their total counts other than zero.
func sumOf(tables []engine.RowCounts) []countedRecord {
	n := 0
	for i := range tables {
		n += tables[i].Len()
	}
	list := make([]countedRecord, 0, n)
	for i := range tables {
		list = appendRecords(list, tables[i].All())
	}
	list, hasEqual := sortedRecords(list)
	if !hasEqual {
		return list
	}

	sums := list[:1]
	for _, r := range list[1:] {
		last := &sums[len(sums)-1]
		if !bytes.Equal(last.record, r.record) {
			sums = append(sums, r)
			continue
		}
		last.N += r.N
		last.At = max(last.At, r.At)
	}
	return slices.DeleteFunc(sums, func(r countedRecord) bool { return r.N == 0 })
}

func compareRecords(a, b countedRecord) int { return bytes.Compare(a.record, b.record) }

// keyPrefix returns the part of a record that all records of its key share.
func keyPrefix(record []byte) []byte {
	_, row := engine.SplitRecord(record)
	return record[:len(record)-len(row)]
}

// addCounts returns the changes to the database that add rows to l. A count is negative if a retraction has no row.
func (l ledger) addCounts(store *checkpoint.Store, rows []engine.RowCounts) (*ledgerChanges, error) {
	changes := &ledgerChanges{ledger: l, rows: sumOf(rows)}
	c := l.open(store)
	for i := range changes.rows {
		r := &changes.rows[i]
		c.advanceTo(r.record)
		if !bytes.Equal(c.record, r.record) {
			continue
		}
		r.N += c.count.N

		// An unmatched retraction keeps its own timestamp, by which its row can be found.
		if r.N >= 0 {
			r.At = max(r.At, c.count.At)
		}
	}
	return changes, c.close()
}

// hasUnmatched reports whether a retraction has no row.
func (c *ledgerChanges) hasUnmatched() bool { return slices.ContainsFunc(c.rows, isUnmatched) }

func isUnmatched(r countedRecord) bool { return r.N < 0 }

// matchByKey makes each unmatched retraction remove another row of its key, as it does in the destination.
func (c *ledgerChanges) matchByKey(store *checkpoint.Store) error {
	var matched []countedRecord
	stored := c.ledger.open(store)
	for rest := c.rows; len(rest) > 0; {
		prefix := keyPrefix(rest[0].record)
		n := 1
		for n < len(rest) && bytes.HasPrefix(rest[n].record, prefix) {
			n++
		}
		ofKey := rest[:n:n]
		rest = rest[n:]
		if slices.ContainsFunc(ofKey, isUnmatched) {
			ofKey = withStoredRows(ofKey, stored, prefix)
			removeClosestRows(ofKey)
		}
		matched = append(matched, ofKey...)
	}
	c.rows = matched
	return stored.close()
}

// withStoredRows adds the unchanged rows of a key to its changed rows, which must be sorted.
func withStoredRows(changed []countedRecord, stored *ledgerCursor, prefix []byte) []countedRecord {
	all := slices.Clone(changed)
	for stored.advanceTo(prefix); bytes.HasPrefix(stored.record, prefix); stored.next() {
		row := countedRecord{bytes.Clone(stored.record), stored.count}
		if _, found := slices.BinarySearchFunc(changed, row, compareRecords); !found {
			all = append(all, row)
		}
	}
	return all
}

// removeClosestRows applies the unmatched retractions of one key. A retraction has the timestamp of its row, or a later
// one if an update has not changed the row. It therefore removes the latest row that is not newer than itself.
func removeClosestRows(rows []countedRecord) {
	slices.SortStableFunc(rows, func(a, b countedRecord) int { return cmp.Or(cmp.Compare(a.At, b.At), cmp.Compare(b.N, a.N)) })
	var earlier []*countedRecord
	for i := range rows {
		r := &rows[i]
		if r.N > 0 {
			earlier = append(earlier, r)
		}
		for r.N < 0 && len(earlier) > 0 {
			closest := earlier[len(earlier)-1]
			r.N++
			closest.N--
			if closest.N == 0 {
				earlier = earlier[:len(earlier)-1]
			}
		}
	}
	slices.SortFunc(rows, compareRecords)
}

// replaceKeys returns the changes to the database that make each of the rows the only one of its key, or delete the key.
func (l ledger) replaceKeys(store *checkpoint.Store, latest *engine.LatestRows) (*ledgerChanges, error) {
	changes := &ledgerChanges{ledger: l}
	stored := l.open(store)
	sorted, _ := sortedRecords(appendRecords(make([]countedRecord, 0, latest.Len()), latest.All()))
	for _, r := range sorted {
		first := len(changes.rows)
		prefix := keyPrefix(r.record)
		for stored.advanceTo(prefix); bytes.HasPrefix(stored.record, prefix); stored.next() {
			if r.N < 0 || !bytes.Equal(stored.record, r.record) {
				changes.rows = append(changes.rows, countedRecord{record: bytes.Clone(stored.record)})
			}
		}
		if r.N > 0 {
			changes.rows = append(changes.rows, r)
		}
		slices.SortFunc(changes.rows[first:], compareRecords)
	}
	return changes, stored.close()
}
