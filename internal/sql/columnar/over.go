package columnar

import (
	"github.com/millrace/millrace/internal/sql/aggregate"
	"github.com/millrace/millrace/internal/sql/partition"
	"github.com/millrace/millrace/internal/sql/value"
)

// Over produces window functions of a sort whose groups are their partitions. Each pair has a row and its results.
func (s *Sort) Over(e *aggregate.Evaluator) Source {
	return Source{Partitions: s.shards, NewReader: func(next Sink) func(int) {
		r := &overReader{Sort: s, out: pairBuffer{next: next}}
		r.stream = partition.NewStream(e, s.memory, r.out.add)
		return r.read
	}}
}

// An overReader passes sorted rows to the window functions.
type overReader struct {
	*Sort
	stream *partition.Stream
	out    pairBuffer
}

func (r *overReader) read(shard int) {
	group := ""
	rank := 0
	for record := range r.sorter.Sorted(shard) {
		if record.Group() != group {
			r.stream.EndPartition()
			group = record.Group()
			rank = 0
		}
		rank++
		if r.Limit > 0 && rank > r.Limit {
			continue
		}
		r.stream.Add(value.Row(record.Row()))
	}
	r.stream.EndPartition()
	r.out.flush()
}
