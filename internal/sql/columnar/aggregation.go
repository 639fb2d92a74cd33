package columnar

import (
	"slices"
	"sync"

	"github.com/millrace/millrace/internal/sql/aggregate"
	"github.com/millrace/millrace/internal/sql/expr"
	"github.com/millrace/millrace/internal/sql/spill"
	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/internal/sql/vector"
	"github.com/millrace/millrace/internal/util/flat"
	"github.com/millrace/millrace/internal/util/lists"
)

// An Aggregation computes GROUP BY. Its input has the keys, followed by the inputs of the combiner. Its output has pairs
// of a key and its results.
//
// Each task pre-aggregates the first groups that it sees in a table that fits the processor's caches. The rows of all other
// groups go to the partition of their key. A partition is then aggregated by itself, together with the pre-aggregated
// groups that belong to it. Few groups thus need no partitions, many groups need no large table, and no accumulator is
// ever encoded.
type Aggregation struct {
	memory   *spill.Memory
	keys     []value.Type
	combiner *aggregate.BatchCombiner

	rows   *spill.Partitions
	tables perTask[preAggregator]

	// partials has the pre-aggregated groups of each partition, once the input has ended.
	partials [spill.PartitionCount][]partial
	collect  sync.Once
}

// A partial is the result of one task for one group.
type partial struct {
	key   string
	hash  uint64
	slots []aggregate.Slot
}

// TypesOf returns the type of each expression.
func TypesOf(exprs []*expr.Expr) []value.Type {
	return lists.Map(exprs, func(e *expr.Expr) value.Type { return e.Type })
}

// NewAggregation returns an aggregation whose result has the groups with the given keys even if they have no rows.
func NewAggregation(m *spill.Memory, keys []value.Type, c *aggregate.BatchCombiner, always []value.Row) *Aggregation {
	a := &Aggregation{memory: m, keys: keys, combiner: c, rows: spill.NewPartitions(m)}
	for _, key := range always {
		a.addPartial(string(key), make([]aggregate.Slot, c.Width()))
	}
	return a
}

func (a *Aggregation) addPartial(key string, slots []aggregate.Slot) {
	hash := flat.Hash(key)
	partition := &a.partials[spill.PartitionOf(hash)]
	*partition = append(*partition, partial{key, hash, slots})
}

// A preAggregator receives the input of one task.
type preAggregator struct {
	*Aggregation
	groups     *groupTable
	keyEncoder vector.Encoder
	writer     *spill.PartitionWriter

	// limit is the size from which groups takes no new keys, and reserved the part of it that counts toward the budget.
	limit, reserved int64
	// written counts the bytes that have gone to partitions, and absorbed the rows that have not.
	written, absorbed int64

	numbers []int32
	// found has the rows of a batch whose groups are in the table, and missed the others.
	found, missed []int32
	hashes        []uint64 // of all rows
	selected      gatherer
}

// initialGroupBytes is about the size of the processor's L2 cache.
const initialGroupBytes = 1 << 20

// growthFactor is how many times its own size a table passes on before it doubles. The partitions therefore grow with the
// number of groups and not of rows, as long as the budget lasts.
const growthFactor = 16

// minRowsPerGroup is the reduction from which a full table doubles at once. Its keys then probably arrive in clusters, as
// times do, so that only its recent groups need to be in the caches.
const minRowsPerGroup = 8

// NewSink returns the sink of one task.
func (a *Aggregation) NewSink() Sink {
	p := a.tables.add(&preAggregator{
		Aggregation: a,
		groups:      newGroupTable(a.combiner),
		keyEncoder:  vector.Encoder{Types: a.keys, IsKey: true},
		writer:      a.rows.NewWriter(),
	})
	if !a.combiner.KeepsValues() { // the size of a table does not include such values, and they cannot spill
		p.limit = min(initialGroupBytes, a.memory.WorkingBytes())
	}
	return p.add
}

func (p *preAggregator) add(b *vector.Batch) {
	args := b.Columns[len(p.keys):]
	if len(p.keys) == 0 {
		p.addToOnlyGroup(args, b.Len)
		return
	}

	keys := p.keyEncoder.Encode(b.Columns[:len(p.keys)], b.Len)
	p.lookUp(keys)
	p.groups.add(p.numbers, p.selected.columns(args, p.found, b.Len))
	p.absorbed += int64(len(p.found))
	if len(p.missed) == 0 {
		return
	}

	rows := p.groups.encoder.Encode(p.selected.columns(args, p.missed, b.Len), len(p.missed))
	for i, row := range p.missed {
		p.writer.Add(p.hashes[row], string(keys[row]), string(rows[i]))
		p.written += int64(len(keys[row]) + len(rows[i]))
	}
	shouldGrow := p.written > growthFactor*p.limit || p.absorbed > minRowsPerGroup*int64(len(p.groups.refs))
	if p.limit > 0 && p.limit < maxTableBytes/4 && shouldGrow && p.memory.Reserve(p.limit) {
		p.reserved += p.limit
		p.limit *= 2
	}
}

// addToOnlyGroup is add for an aggregation without keys.
func (p *preAggregator) addToOnlyGroup(args []vector.Vector, length int) {
	hash := flat.Hash("")
	slots := p.groups.slotsOf(p.groups.numberOf("", hash))
	if int64(p.combiner.Drainable(slots))*countedValueBytes > p.memory.WorkingBytes() {
		for _, row := range p.groups.encoder.Encode(args, length) {
			p.writer.Add(hash, "", string(row))
		}
		return
	}
	p.numbers = vector.Resize(p.numbers, length)
	clear(p.numbers)
	p.groups.add(p.numbers, args)
}

// lookUp divides the rows of a batch into found and missed, and sets the numbers of the groups that were found.
func (p *preAggregator) lookUp(keys []value.Row) {
	p.numbers = p.numbers[:0]
	p.found = p.found[:0]
	p.missed = p.missed[:0]
	p.hashes = vector.Resize(p.hashes, len(keys))
	for row, key := range keys {
		p.hashes[row] = flat.Hash(string(key))
	}
	p.groups.prefetch(p.hashes)

	table := &p.groups.keys
	hasRoom := p.groups.bytes() < p.limit
	for row, key := range keys {
		hash := p.hashes[row]
		ref := table.Find(string(key), hash)
		switch {
		case ref != 0:
			p.numbers = append(p.numbers, int32(table.Value(ref)))
		case hasRoom:
			p.numbers = append(p.numbers, p.groups.numberOf(string(key), hash))
			hasRoom = p.groups.bytes() < p.limit
		default:
			p.missed = append(p.missed, int32(row))
			continue
		}
		p.found = append(p.found, int32(row))
	}
}

// A gatherer selects rows from several vectors.
type gatherer struct {
	builders []vector.Builder
	result   []vector.Vector
}

// columns returns the given rows, which are in ascending order, of columns with the given length.
func (g *gatherer) columns(columns []vector.Vector, rows []int32, length int) []vector.Vector {
	if len(rows) == length {
		return columns
	}
	return g.anyRows(columns, rows)
}

// anyRows is like columns, for rows that may be repeated. The result is valid until the next call.
func (g *gatherer) anyRows(columns []vector.Vector, rows []int32) []vector.Vector {
	g.builders = vector.Resize(g.builders, len(columns))
	g.result = g.result[:0]
	for i := range columns {
		g.result = append(g.result, *g.builders[i].Gather(&columns[i], rows))
	}
	return g.result
}

func (a *Aggregation) collectPartials() {
	for _, p := range a.tables.values {
		for number, ref := range p.groups.refs {
			a.addPartial(p.groups.keys.Key(ref), p.groups.slotsOf(int32(number)))
		}
		a.memory.Release(p.reserved)
		*p = preAggregator{}
	}
}

// Results produces the groups.
func (a *Aggregation) Results() Source {
	return Source{Partitions: spill.PartitionCount, NewReader: func(next Sink) func(int) {
		f := &finalAggregator{Aggregation: a, groups: newGroupTable(a.combiner), args: newRowBuffer(TypesOf(a.combiner.Inputs)), out: pairBuffer{next: next}}
		return func(i int) {
			a.collect.Do(a.collectPartials)
			partials := a.partials[i]
			a.partials[i] = nil
			f.aggregate(a.rows.Take(i), partials)
			f.out.flush()
		}
	}}
}

// A finalAggregator computes the results of one partition after another.
type finalAggregator struct {
	*Aggregation
	groups *groupTable
	args   *rowBuffer
	// pending has the keys of the rows in args, and the next two their hashes and the numbers of their groups.
	pending []string
	hashes  []uint64
	numbers []int32
	scratch []byte
	// arena has copies of recent results. It is never overwritten.
	arena []byte
	out   pairBuffer
}

// arenaBytes is the usual size of an allocation that many rows share.
const arenaBytes = 32 << 10

func (f *finalAggregator) aggregate(rows *spill.Partition, partials []partial) {
	needsSplit := rows.NeedsSplit() && len(f.keys) > 0
	if bytes := f.groups.bytesFor(rows.Size()); needsSplit && f.reserveTable(bytes) {
		defer f.memory.Release(bytes)
		needsSplit = false
	}
	if needsSplit {
		f.groups = newGroupTable(f.combiner) // resetting a large table for each small part would be slow
		var divided [spill.PartitionCount][]partial
		for _, p := range partials {
			i := rows.PartOf(p.hash)
			divided[i] = append(divided[i], p)
		}
		for i, part := range rows.Split() {
			f.aggregate(part, divided[i])
		}
		return
	}

	t := f.groups
	t.reset()
	for _, p := range partials {
		t.combiner.MergeSlots(t.slotsOf(t.numberOf(p.key, p.hash)), p.slots)
	}
	f.addRows(rows)
	for number, ref := range t.refs {
		f.emit(t.keys.Key(ref), t.slotsOf(int32(number)))
	}
}

// maxUnsplitBytes is the size up to which the cache misses of one table cost less than a split of its partition.
const maxUnsplitBytes = 32 << 20

// reserveTable takes the memory for a table of a partition that is not split, and reports whether it could.
func (f *finalAggregator) reserveTable(bytes int64) bool {
	return bytes <= maxUnsplitBytes && !f.combiner.KeepsValues() && f.memory.Reserve(bytes)
}

// addRows adds a partition to f.groups. If it is still too large, the values of percentiles are sorted externally.
func (f *finalAggregator) addRows(rows *spill.Partition) {
	t := f.groups
	add := func(b *vector.Batch) {
		t.prefetch(f.hashes)
		f.numbers = vector.Resize(f.numbers, b.Len)
		for i, key := range f.pending {
			f.numbers[i] = t.numberOf(key, f.hashes[i])
		}
		t.add(f.numbers, b.Columns)
		f.pending = f.pending[:0]
		f.hashes = f.hashes[:0]
	}
	var values *valueSorter
	if bytes, _ := rows.Size(); bytes > f.memory.WorkingBytes() && t.combiner.CanDrain() {
		values = newValueSorter(f.memory, t)
	}

	var undrained int64
	for r := range rows.Records {
		f.pending = append(f.pending, r.Key())
		f.hashes = append(f.hashes, flat.Hash(r.Key()))
		f.args.add(value.Row(r.Row()), add)
		undrained += int64(len(r.Data))
		if values != nil && undrained > f.memory.WorkingBytes() {
			f.args.flush(add)
			values.drain()
			undrained = 0
		}
	}
	f.args.flush(add)
	if values != nil {
		values.finish()
	}
}

func (f *finalAggregator) emit(key string, slots []aggregate.Slot) {
	f.scratch = append(f.scratch[:0], key...)
	f.scratch = f.groups.combiner.AppendResult(f.scratch, slots)
	if len(f.scratch) > cap(f.arena)-len(f.arena) {
		f.arena = slices.Grow([]byte(nil), max(len(f.scratch), arenaBytes))
	}
	start := len(f.arena)
	f.arena = append(f.arena, f.scratch...)
	both := value.Row(value.View(f.arena[start:]))
	f.out.add(both[:len(key)], both[len(key):])
}
