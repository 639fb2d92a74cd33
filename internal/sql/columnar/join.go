package columnar

import (
	"iter"
	"sync"
	"sync/atomic"

	"github.com/millrace/millrace/internal/sql/expr"
	"github.com/millrace/millrace/internal/sql/spill"
	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/internal/sql/vector"
	"github.com/millrace/millrace/internal/util/flat"
)

// A JoinSpec describes a hash join. The build side is loaded into tables, and the probe side looks up its rows in them.
// The output has the stored columns of the probe side, followed by those of the build side.
type JoinSpec struct {
	Probe, Build JoinSide
	// Strict states for each key whether NULL matches nothing.
	Strict []bool
	// Residual has further conditions on the columns of the output, and Columns describes those.
	Residual []*expr.Expr
	Columns  Columns
	// Describe adds the pair for which Residual fails to its error.
	Describe func(err error, pair *vector.Cursor) error
	// Range, if not nil, follows from Residual.
	Range *Range
	// EmitsPairs is set if the output has the pairs that match.
	EmitsPairs bool
	// CheckInterrupt is called regularly, because one batch can have billions of pairs.
	CheckInterrupt func()
}

// A JoinSide describes an input, which has the keys followed by the stored columns.
type JoinSide struct {
	Keys, Stored []value.Type
	// Alone selects the rows that the output has once, with NULL for the other side.
	Alone Rows
}

// Rows selects rows of a side by whether they have a match.
type Rows uint8

// The selections of rows.
const (
	NoRows Rows = iota
	MatchedRows
	UnmatchedRows
)

func (r Rows) include(isMatched bool) bool { return r != NoRows && isMatched == (r == MatchedRows) }

// A Join is a hybrid hash join. It runs in four steps:
//
//  1. The sinks of [Join.NewBuildSink] divide the build side into partitions.
//  2. [Join.Load] turns each partition into a table, if all of them fit the budget.
//  3. [Join.Lookup] looks up each batch of the probe side. If the tables do not fit, or are not loaded yet, it divides the
//     rows into the same partitions instead.
//  4. [Join.Remainder] joins those rows one partition at a time, and emits the rows of the build side that are alone.
//     It splits a partition that is too large, and joins one that cannot be split in blocks.
//
// Step 3 may overlap the first two, but the probe side is not stored at all if it waits until [Join.IsReady].
type Join struct {
	JoinSpec
	memory         *spill.Memory
	build, waiting *spill.Partitions

	decide sync.Once
	// fits is set if the tables are loaded in step 2, and have reserved the given number of bytes.
	fits     bool
	reserved int64
	tables   joinTables
	// loaded and finished count the partitions that have completed steps 2 and 4.
	loaded, finished atomic.Int32
}

// joinTables has the table of each partition.
type joinTables [spill.PartitionCount]*joinTable

// NewJoin returns a join without rows.
func NewJoin(m *spill.Memory, spec JoinSpec) *Join {
	return &Join{JoinSpec: spec, memory: m, build: spill.NewPartitions(m), waiting: spill.NewPartitions(m)}
}

// nullableKeys returns the strict keys of a batch that may be NULL.
func (j *Join) nullableKeys(b *vector.Batch) (keys []*vector.Vector) {
	for i, isStrict := range j.Strict {
		if isStrict && b.Columns[i].MayHaveNulls() {
			keys = append(keys, &b.Columns[i])
		}
	}
	return keys
}

// NewBuildSink returns the sink of one task for the build side.
func (j *Join) NewBuildSink() Sink { return j.newPartitioningSink(j.Build, j.build) }

func (j *Join) newPartitioningSink(side JoinSide, partitions *spill.Partitions) Sink {
	writer := partitions.NewWriter()
	keyEncoder := vector.Encoder{Types: side.Keys, IsKey: true}
	rowEncoder := vector.Encoder{Types: side.Stored}
	return func(b *vector.Batch) {
		keys := keyEncoder.Encode(b.Columns[:len(j.Strict)], b.Len)
		rows := rowEncoder.Encode(b.Columns[len(j.Strict):], b.Len)

		// A strict NULL is never looked up, so such a row matches nothing even if it is stored.
		var dropsNullIn []*vector.Vector
		if side.Alone != UnmatchedRows {
			dropsNullIn = j.nullableKeys(b)
		}
		for i, key := range keys {
			if !hasNullIn(dropsNullIn, i) {
				writer.Add(flat.Hash(string(key)), string(key), string(rows[i]))
			}
		}
	}
}

// Load builds the tables, and produces no rows.
func (j *Join) Load() Source {
	load := func(i int) {
		j.decide.Do(func() {
			j.reserved = j.tableBytes(j.build.Size())
			j.fits = j.isAddressable() && j.memory.Reserve(j.reserved)
		})
		if j.fits {
			j.tables[i] = j.newTable(j.build.Take(i))
		}
		j.loaded.Add(1)
	}
	return Source{Partitions: spill.PartitionCount, NewReader: func(Sink) func(int) { return load }}
}

// isAddressable reports whether no partition exceeds the largest table.
func (j *Join) isAddressable() bool {
	for i := range spill.PartitionCount {
		if j.tableBytes(j.build.SizeOf(i)) > maxTableBytes {
			return false
		}
	}
	return true
}

// IsReady reports whether Load has finished. It may be called from any goroutine.
func (j *Join) IsReady() bool { return j.loaded.Load() == spill.PartitionCount }

// Lookup is the [Stage] of the probe side.
func (j *Join) Lookup(next Sink) Sink {
	p := j.newProber(&j.tables, next)
	var store Sink
	return func(b *vector.Batch) {
		if j.IsReady() && j.fits {
			p.probe(b)
			return
		}
		if store == nil {
			store = j.newPartitioningSink(j.Probe, j.waiting)
		}
		store(b)
	}
}

// Remainder produces the results that Lookup has not. It must be read after Load, and after the end of the probe side.
func (j *Join) Remainder() Source {
	return Source{Partitions: spill.PartitionCount, NewReader: func(next Sink) func(int) {
		r := &remainderReader{
			prober: j.newProber(new(joinTables), next),
			keys:   vector.Decoder{Types: j.Probe.Keys},
			rows:   newRowBuffer(j.Probe.Stored),
		}
		return r.read
	}}
}

// A remainderReader joins one partition after another.
type remainderReader struct {
	*prober
	keys    vector.Decoder
	keyRows []value.Row // of the rows in rows
	rows    *rowBuffer
	batch   vector.Batch
}

func (r *remainderReader) read(i int) {
	j := r.Join
	if !j.fits {
		r.joinPartitions(j.build.Take(i), j.waiting.Take(i))
		return
	}
	r.joinTable(j.tables[i], j.waiting.Take(i).Records)
	j.tables[i] = nil
	if j.finished.Add(1) == spill.PartitionCount {
		j.memory.Release(j.reserved)
	}
}

func (r *remainderReader) joinPartitions(build, probe *spill.Partition) {
	if !build.NeedsSplit() || len(r.Strict) == 0 {
		r.joinInBlocks(build, probe)
		return
	}
	probeParts := probe.Split()
	for i, part := range build.Split() {
		r.joinPartitions(part, probeParts[i])
	}
}

func (r *remainderReader) joinTable(t *joinTable, probe iter.Seq[spill.Record]) {
	for i := range r.lookIn {
		r.lookIn[i] = t
	}
	restore := func(stored *vector.Batch) {
		r.batch.Len = stored.Len
		r.batch.Columns = append(r.keys.AppendColumns(r.batch.Columns[:0], r.keyRows), stored.Columns...)
		r.keyRows = r.keyRows[:0]
		r.probe(&r.batch)
	}
	for record := range probe {
		r.keyRows = append(r.keyRows, value.Row(record.Key()))
		r.rows.add(value.Row(record.Row()), restore)
	}
	r.rows.flush(restore)
	r.emitBuildRowsAlone(t)
	clear(r.lookIn[:])
}
