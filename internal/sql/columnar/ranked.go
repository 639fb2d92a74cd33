package columnar

import (
	"encoding/binary"

	"github.com/millrace/millrace/internal/sql/aggregate"
	"github.com/millrace/millrace/internal/sql/spill"
	"github.com/millrace/millrace/internal/sql/value"
)

// countedValueBytes estimates the memory of a value that a slot counts.
const countedValueBytes = 32

// A valueSorter takes the values of percentiles and modes from a table whose groups have too many of them.
type valueSorter struct {
	table  *groupTable
	sorter *spill.Sorter
	writer *spill.SortWriter
	key    []byte
}

// slotIndexBytes is the size of the index of a slot, which is the group of its values in the sorter.
const slotIndexBytes = 8

func newValueSorter(m *spill.Memory, t *groupTable) *valueSorter {
	sorter := spill.NewSorter(m, 1, 0)
	return &valueSorter{table: t, sorter: sorter, writer: sorter.NewWriter()}
}

// drain moves the current values of the table to the sorter.
func (s *valueSorter) drain() {
	s.table.combiner.Drain(s.table.slots, func(slot int, key []byte, row value.Row) {
		s.key = binary.BigEndian.AppendUint64(s.key[:0], uint64(slot))
		s.key = append(s.key, key...)
		s.writer.Add(s.key, slotIndexBytes, string(row))
	})
}

// finish gives the slots the values that their results need. The table must have received all its rows.
func (s *valueSorter) finish() {
	s.drain()
	var reducer *aggregate.Reducer
	group := ""
	for r := range s.sorter.Sorted(0) {
		if r.Group() != group {
			if reducer != nil {
				reducer.Finish()
			}
			group = r.Group()
			reducer = s.table.combiner.NewReducer(s.table.slots, int(binary.BigEndian.Uint64([]byte(group))))
		}
		reducer.Add(value.Row(r.Row()))
	}
	if reducer != nil {
		reducer.Finish()
	}
}
