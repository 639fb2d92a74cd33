package columnar

import (
	"sync/atomic"

	"github.com/millrace/millrace/internal/sql/spill"
	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/internal/sql/vector"
	"github.com/millrace/millrace/internal/util/flat"
	"github.com/millrace/millrace/internal/util/usercode"
)

// earlyTestFactor spaces the tests of a row that needs only one match: they follow its 8th, 64th and 512th candidate, and so
// on. Otherwise each row of a large key would fill a whole batch.
const earlyTestFactor = 8

// A prober looks up the batches of one task in the tables of a join. It collects pairs with equal keys as candidates, and
// tests the residual conditions on a batch of them.
type prober struct {
	*Join
	lookIn   *joinTables
	next     Sink
	encoder  vector.Encoder
	residual *filter

	// input is the current batch, and isMatched has an entry for each of its rows.
	input     vector.Cursor
	isMatched []bool
	// history is set while the build side is joined in blocks, if the output has rows of the probe side alone.
	history *matchHistory
	// found has the rows whose keys may be in a table, and the other slices have an entry for each of those.
	found         []int32
	hashes, slots []uint64
	keys          []flat.Ref

	// The candidates: a row of input, a row of the build side, and the flag of that row if it has one.
	probeRows []int32
	buildRows []value.Row
	flags     []*atomic.Bool
	// tried counts the candidates of the current row, which are tested when it reaches nextTest.
	tried, nextTest int

	probeColumns, matches gatherer
	buildColumns          vector.Decoder
	absentProbe           []vector.Builder
	out                   vector.Batch
}

func (j *Join) newProber(tables *joinTables, next Sink) *prober {
	return &prober{
		Join:         j,
		lookIn:       tables,
		next:         next,
		encoder:      vector.Encoder{Types: j.Probe.Keys, IsKey: true},
		residual:     newFilter(j.Columns, j.Residual),
		buildColumns: vector.Decoder{Types: j.Build.Stored},
		absentProbe:  make([]vector.Builder, len(j.Probe.Stored)),
	}
}

func (p *prober) probe(b *vector.Batch) {
	p.input.Batch = b
	p.isMatched = vector.Resize(p.isMatched, b.Len)
	clear(p.isMatched)
	if p.history != nil {
		p.history.load(p.isMatched)
	}
	p.findKeys(b)

	for i, row := range p.found {
		t := p.lookIn[spill.PartitionOf(p.hashes[i])]
		p.tried = 0
		p.nextTest = earlyTestFactor
		switch key := p.keys[i]; {
		case key == 0, p.isMatched[row] && !p.EmitsPairs && !t.isNumbered:
		case p.Range != nil:
			p.addRange(int(row), t, key)
		default:
			p.addChain(int(row), t, key)
		}
	}
	p.testCandidates()
	if p.history != nil {
		p.history.store(p.isMatched)
	}
	if p.history == nil || p.history.isLastPass {
		p.emitProbeRowsAlone()
	}
}

// findKeys looks up all rows before any is paired. Each step is a loop of its own, so that its cache misses overlap.
func (p *prober) findKeys(b *vector.Batch) {
	keys := p.encoder.Encode(b.Columns[:len(p.Strict)], b.Len)
	p.applyFilters(keys)

	p.slots = vector.Resize(p.slots, len(p.found))
	for i, hash := range p.hashes {
		p.slots[i] = p.lookIn[spill.PartitionOf(hash)].entries.Prefetch(hash)
	}
	for i, hash := range p.hashes {
		p.slots[i] = p.lookIn[spill.PartitionOf(hash)].entries.PrefetchEntry(p.slots[i])
	}

	p.keys = vector.Resize(p.keys, len(p.found))
	for i, hash := range p.hashes {
		p.keys[i] = p.lookIn[spill.PartitionOf(hash)].entries.Find(string(keys[p.found[i]]), hash)
	}
	for _, key := range p.nullableKeys(b) {
		for i, row := range p.found {
			if key.IsNull(int(row)) {
				p.keys[i] = 0
			}
		}
	}
}

// applyFilters sets found and hashes to the rows that pass the filter of their table.
func (p *prober) applyFilters(keys []value.Row) {
	found := vector.Resize(p.found, len(keys))
	hashes := vector.Resize(p.hashes, len(keys))
	n := 0
	for row, key := range keys {
		hash := flat.Hash(string(key))
		word, mask := p.lookIn[spill.PartitionOf(hash)].filterBits(hash)
		found[n] = int32(row)
		hashes[n] = hash
		n += int(bit(*word&mask == mask))
	}
	p.found = found[:n]
	p.hashes = hashes[:n]
}

// addChain pairs a row with all rows of its key.
func (p *prober) addChain(row int, t *joinTable, key flat.Ref) {
	first := t.next(key)
	if t.links != nil {
		unmatched := unmatchedRows{table: t}
		for place := unmatched.from(uint32(first)); place != 0; {
			ref := flat.Ref(place)
			p.addCandidate(row, t, ref)
			place = unmatched.from(uint32(t.next(ref)))
		}
		return
	}
	if p.EmitsPairs || p.Residual != nil {
		for ref := first; ref != 0 && p.addCandidate(row, t, ref); {
			ref = t.next(ref)
		}
		return
	}

	// All rows of the key match, so the first lookup of a key is enough to flag them.
	p.isMatched[row] = true
	if !t.isNumbered || t.isMatched(first).Load() {
		return
	}
	for ref := first; ref != 0; ref = t.next(ref) {
		t.isMatched(ref).Store(true)
	}
}

// addRange pairs a row with those rows of its key that are in its range.
func (p *prober) addRange(row int, t *joinTable, key flat.Ref) {
	sorted := &t.sorted[t.entries.Value(key)]
	p.input.Row = row
	from, to := p.Range.within(sorted.rows, &p.input)
	unmatched := unmatchedRows{t, sorted.rows}
	for i := unmatched.from(uint32(from)); i < uint32(to); i = unmatched.from(i + 1) {
		if !p.addCandidate(row, t, sorted.rows[i].ref) {
			return
		}
	}
	for _, ref := range sorted.failed {
		p.addCandidate(row, t, ref)
	}
}

// addCandidate reports whether further candidates of the row can change the output.
func (p *prober) addCandidate(row int, t *joinTable, ref flat.Ref) bool {
	if t.isNumbered {
		flag := t.isMatched(ref)
		if !p.EmitsPairs && flag.Load() {
			return true
		}
		p.flags = append(p.flags, flag)
	}
	p.probeRows = append(p.probeRows, int32(row))
	p.buildRows = append(p.buildRows, t.row(ref))
	if len(p.probeRows) == vector.BatchLen {
		p.testCandidates()
	}
	if p.EmitsPairs || t.isNumbered {
		return true
	}

	p.tried++
	if p.tried == p.nextTest {
		p.nextTest *= earlyTestFactor
		p.testCandidates()
	}
	return !p.isMatched[row]
}

// pairs returns the batch of probeRows and buildRows.
func (p *prober) pairs() *vector.Batch {
	stored := p.input.Batch.Columns[len(p.Strict):]
	p.out.Len = len(p.probeRows)
	p.out.Columns = append(p.out.Columns[:0], p.probeColumns.anyRows(stored, p.probeRows)...)
	p.out.Columns = p.buildColumns.AppendColumns(p.out.Columns, p.buildRows)
	return &p.out
}

func (p *prober) testCandidates() {
	if len(p.probeRows) == 0 {
		return
	}
	p.CheckInterrupt()
	pairs := p.pairs()
	matches := p.applyResidual(pairs)
	for _, i := range matches {
		p.isMatched[p.probeRows[i]] = true
		if p.Build.Alone != NoRows && !p.flags[i].Load() {
			p.flags[i].Store(true)
		}
	}
	p.probeRows = p.probeRows[:0]
	p.buildRows = p.buildRows[:0]
	p.flags = p.flags[:0]

	if p.EmitsPairs && len(matches) > 0 {
		pairs.Columns = append(pairs.Columns[:0], p.matches.columns(pairs.Columns, matches, pairs.Len)...)
		pairs.Len = len(matches)
		p.next(pairs)
	}
}

func (p *prober) applyResidual(pairs *vector.Batch) (matches []int32) {
	err := value.Try(func() { matches = p.residual.apply(pairs) })
	if err != nil {
		selection := Selection{Columns: p.Columns, Where: p.Residual, Describe: p.Describe}
		panic(usercode.Failure{Err: selection.firstFailure(pairs, err)})
	}
	return matches
}

func (p *prober) emitProbeRowsAlone() {
	if p.Probe.Alone == NoRows {
		return
	}
	for row, isMatched := range p.isMatched {
		if p.Probe.Alone.include(isMatched) {
			p.probeRows = append(p.probeRows, int32(row))
			p.buildRows = append(p.buildRows, "")
		}
	}
	if len(p.probeRows) > 0 {
		p.next(p.pairs())
	}
	p.probeRows = p.probeRows[:0]
	p.buildRows = p.buildRows[:0]
}

// emitBuildRowsAlone must be called when all rows of the probe side have been looked up in t.
func (p *prober) emitBuildRowsAlone(t *joinTable) {
	rows := newRowBuffer(p.Build.Stored)
	emit := func(b *vector.Batch) {
		p.out.Len = b.Len
		p.out.Columns = p.out.Columns[:0]
		for i, typ := range p.Probe.Stored {
			p.out.Columns = append(p.out.Columns, p.absentProbe[i].Repeat(typ.Kind, b.Len, value.Null))
		}
		p.out.Columns = append(p.out.Columns, b.Columns...)
		p.next(&p.out)
	}
	for number, ref := range t.rows {
		if p.Build.Alone.include(t.matched[number].Load()) {
			rows.add(t.row(ref), emit)
		}
	}
	rows.flush(emit)
}
