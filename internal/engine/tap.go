package engine

import (
	"encoding/binary"
	"fmt"
	"reflect"

	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/util/contents"
	"github.com/millrace/millrace/internal/util/peek"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/coder"
)

// This file records the rows that a table has passed to its consumers. After an upgrade, a runner replays the table
// through the new code (replay.go), and compares the result with this record.

// A Tap observes the rows and retractions that reach one input of a transform. It is immutable.
type Tap struct {
	Edge model.Consumer
	// Coder is nil for a tap of [NewDigestTap] whose rows cannot be encoded.
	Coder *coder.Untyped
	// Timed is set if the timestamp counts as part of a row, because it determines the row's window. It excludes KeepsRows.
	Timed bool
	// KeepsRows is set if the tap records the rows themselves, in addition to their digest.
	KeepsRows bool
	// KeepsOrigin is set if each record ends with the row's origin key group, as a uvarint. A correction that may have to
	// wait for a side input needs it, so that a later change to its row cannot overtake it; see origin.go.
	KeepsOrigin bool
	// Destination describes how the consumer of a tap that keeps rows applies them.
	Destination DestinationKind
	// UnhashedKeys is set if the key of a record is not part of its hash; see [Tap.UseSinkKey].
	UnhashedKeys bool

	appendKey   func(dst []byte, row any) []byte // nil if the rows have no key
	omitsValues bool                             // see NewKeyTap
	copyKeyRow  func(to, row any)                // see Abridge
	// accumulator, if set, encodes a row's contribution to an aggregation, which then counts as part of the row. Such an
	// aggregation does not store its rows, so only the digest can show that its combiner has changed.
	accumulator *coder.Untyped
	// interval, if set, returns a row's interval in a time filter, which then counts as part of the row.
	interval func(row any) (from, until model.Timestamp)
}

// A DestinationKind is the way in which a consumer applies rows and retractions. The kinds differ only if a retraction
// does not equal its row.
type DestinationKind uint8

const (
	// CountsRows is a consumer from which a retraction removes only an equal row.
	CountsRows DestinationKind = iota
	// SharedKeys is a sink with keys, whose input may have several rows per key. A retraction removes one row of its key.
	SharedKeys
	// UniqueKeys is a sink with keys, whose input has one row per key. It holds the last row that it received for each key.
	UniqueKeys
)

// NewDigestTap returns a tap that keeps no rows, and accepts elements of any type.
func NewDigestTap(edge model.Consumer, timed bool) *Tap {
	rowCoder, _ := coder.ForType(edge.Node.Inputs[edge.Port].Type) // without a coder, AppendRecord uses reflection
	return &Tap{Edge: edge, Coder: rowCoder, Timed: timed}
}

// NewIntervalTap is like NewDigestTap for the input of a time filter. It returns nil if the input needs no such tap; see
// [plan.TimeFilter].
func NewIntervalTap(edge model.Consumer) *Tap {
	filter := plan.TimeFilterOf(edge.Node)
	if filter == nil || filter.Interval == nil {
		return nil
	}
	t := NewDigestTap(edge, false)
	t.interval = filter.Interval
	return t
}

// NewTap returns a tap for an input, or nil if the input's elements cannot be encoded.
func NewTap(edge model.Consumer, timed, keepsRows bool) *Tap {
	typ := edge.Node.Inputs[edge.Port].Type
	rowCoder, err := coder.ForType(typ)
	if err != nil {
		return nil
	}
	t := &Tap{Edge: edge, Coder: rowCoder, Timed: timed, KeepsRows: keepsRows}
	if !keepsRows {
		if x := ExchangeOf(edge.Node); x.AccumulateRow != nil {
			t.accumulator, _ = coder.ForType(reflect.TypeOf(x.Accumulator).Elem()) // the state store reports the error
		}
		return t
	}
	if w, ok := edge.Node.Spec.(interface {
		UpsertKey() func([]byte, any) []byte
	}); ok {
		t.appendKey = w.UpsertKey()
	}
	if _, isKV := reflect.New(typ).Interface().(interface{ AnyKey() any }); isKV && t.appendKey == nil && typ.Kind() == reflect.Struct {
		if key, err := coder.ForFirstField(typ); err == nil {
			t.appendKey = func(dst []byte, row any) []byte {
				dst, _ = key.Append(dst, row) // the key is part of the row, whose encoding reports the error
				return dst
			}
		}
	}
	return t
}

// HasIntervals reports whether the tap comes from [NewIntervalTap].
func (t *Tap) HasIntervals() bool { return t.interval != nil }

// HasKey reports whether the tap's records have keys.
func (t *Tap) HasKey() bool { return t.appendKey != nil }

// UseSinkKey gives the records of a tap without a key the key by which its sink identifies rows. The hash of a row does
// not change, so that digests remain comparable with those of checkpoints whose records have no key.
func (t *Tap) UseSinkKey(appendKey func(dst []byte, row any) ([]byte, error)) {
	t.UnhashedKeys = true
	t.appendKey = func(dst []byte, row any) []byte {
		withKey, err := appendKey(dst, row)
		if err != nil { // the sink fails on the same row, and reports the failure as its own
			return dst
		}
		return withKey
	}
}

// keyLengthBytes is the size of the key's length in a record.
const keyLengthBytes = 4

// AppendRecord appends the record of *row to dst: the length of its key, its key and its encoding. Sorting records
// groups them by key.
func (t *Tap) AppendRecord(dst []byte, row any) ([]byte, error) {
	start := len(dst)
	if dst = append(dst, 0, 0, 0, 0); t.appendKey != nil {
		dst = t.appendKey(dst, row)
		binary.BigEndian.PutUint32(dst[start:], uint32(len(dst)-start-keyLengthBytes))
	}
	if t.omitsValues {
		return dst, nil
	}
	if t.Coder == nil {
		return contents.Append(dst, reflect.ValueOf(row).Elem()), nil
	}
	return t.Coder.Append(dst, row)
}

// A RecordHasher computes the hashes that make up a [Digest]. The zero value is ready to use.
type RecordHasher struct {
	keyless []byte
	text    string // aliases the record; a field, so that hashing it does not allocate
}

// Hash returns the hash of a record, given the value of Tap.UnhashedKeys.
func (h *RecordHasher) Hash(record []byte, unhashedKey bool) uint64 {
	if unhashedKey {
		_, row := SplitRecord(record)
		h.keyless = append(h.keyless[:0], 0, 0, 0, 0)
		h.keyless = append(h.keyless, row...)
		record = h.keyless
	}
	return h.hashBytes(record)
}

func (h *RecordHasher) hashBytes(b []byte) uint64 {
	h.text = peek.String(b)
	return hashRecord(&h.text)
}

// SplitRecord returns the key of a record, and the encoded row followed by its origin, if any. The key is empty if the rows have no key.
func SplitRecord(record []byte) (key, row []byte) {
	end := min(len(record), keyLengthBytes+int(binary.BigEndian.Uint32(record)))
	return record[keyLengthBytes:end], record[end:]
}

// A Digest identifies a multiset of rows. Its sums do not depend on the order of the rows, and a retraction undoes its
// row.
type Digest struct {
	Rows int64
	// Sum is the sum of the rows' hashes. Sample is the part of Sum that comes from the keys in [SampledKeyGroup].
	Sum, Sample uint64
}

// SampledKeyGroup is the key group whose rows count toward Digest.Sample.
const SampledKeyGroup = 0

// Add adds the rows of other to d.
func (d *Digest) Add(other Digest) {
	d.Rows, d.Sum, d.Sample = d.Rows+other.Rows, d.Sum+other.Sum, d.Sample+other.Sample
}

// A TapChange is the net effect of the elements that a tap has observed in one task.
type TapChange struct {
	Tap    *Tap
	Digest Digest
	// If the tap keeps rows, they are in Latest for a destination with [UniqueKeys], and otherwise in Rows.
	Rows   RowCounts
	Latest LatestRows
}

// A tapProbe is the instance of a Tap in one task.
type tapProbe struct {
	TapChange
	task    *Task
	next    any // the Emit of the tapped input, or nil if the task does not run it
	batch   rowBatch
	scratch []byte
	hasher  RecordHasher

	abridger *Abridger // nil unless the tap keeps abridged records
	isWanted bool      // see Subgraph.Wanted

	accumulator   any
	accumulateRow func(acc, row any)
}

var hashRecord, _ = coder.HashOf[string]()

// appendTapProbes appends the probes of an input to the consumers of the output that feeds it.
func (t *Task) appendTapProbes(from *Op, edge model.Consumer, next any, emits []any) []any {
	for _, tap := range t.cfg.Taps {
		if tap.Edge != edge {
			continue
		}
		p := &tapProbe{TapChange: TapChange{Tap: tap}, task: t, next: next, abridger: tap.NewAbridger()}
		p.isWanted = t.cfg.Subgraph != nil && t.cfg.Subgraph.Wanted[tap]
		if tap.accumulator != nil {
			p.accumulator, p.accumulateRow = reflect.New(tap.accumulator.Type()).Interface(), ExchangeOf(edge.Node).AccumulateRow
		}
		t.taps, emits = append(t.taps, p), append(emits, Probe(p.observe))
		from.consumers = append(from.consumers, &Op{task: t, Node: edge.Node}) // accepts no batches, which would bypass the probe
	}
	return emits
}

func (p *tapProbe) observe(m *model.Meta, row any) {
	var err error
	if p.scratch, err = p.Tap.AppendRecord(p.scratch[:0], row); err != nil {
		return // the consumer may not need to encode the row, and a replay skips it too
	}
	count := RowCount{1, m.Timestamp}
	if m.Pane.Retraction {
		count.N = -1
	}
	origin := p.task.originKeyGroup()
	if p.Tap.KeepsOrigin {
		p.scratch = binary.AppendUvarint(p.scratch, uint64(origin))
	}
	if p.Tap.Timed {
		p.scratch = binary.AppendVarint(p.scratch, int64(m.Timestamp))
	}
	if p.accumulator != nil {
		p.appendAccumulator(row)
	}
	if p.Tap.interval != nil {
		p.appendInterval(row)
	}
	hash := p.hasher.Hash(p.scratch, p.Tap.UnhashedKeys)
	if p.Tap.KeepsRows { // such a tap is not timed and has no accumulator
		p.keepRow(row, hash, count)
	}
	hash *= uint64(count.N)
	p.Digest.Rows += count.N
	if p.Digest.Sum += hash; origin == SampledKeyGroup {
		p.Digest.Sample += hash
	}
}

// keepRow keeps the record of *row, which is in p.scratch and has the given hash.
func (p *tapProbe) keepRow(row any, hash uint64, count RowCount) {
	record := p.scratch
	var err error
	switch {
	case p.abridger == nil:
	case p.isWanted:
		record, err = p.abridger.wanted(record, row, hash)
	default:
		record, err = p.abridger.Abridge(record, row, hash)
	}
	if err != nil { // not a failure of the row, so it must not be quarantined
		sink := p.Tap.Edge.Node
		p.task.err = fmt.Errorf("%v: %s: %w", sink.Site, sink.Name, err)
		return
	}

	switch {
	case p.Tap.Destination == UniqueKeys:
		p.Latest.Set(record, count)
	case p.Tap.UnhashedKeys, p.abridger != nil: // RowCounts hashes the records that it holds
		p.batch.add(&p.Rows, record, p.hasher.hashBytes(record), count)
	default:
		p.batch.add(&p.Rows, record, hash, count)
	}
}

func (p *tapProbe) appendAccumulator(row any) {
	defer func() { _ = recover() }() // the aggregation fails on the same row, and reports the failure as its own
	p.accumulateRow(p.accumulator, row)
	if encoded, err := p.Tap.accumulator.Append(p.scratch, p.accumulator); err == nil {
		p.scratch = encoded
	}
}

func (p *tapProbe) appendInterval(row any) {
	defer func() { _ = recover() }() // the filter fails on the same row, and reports the failure as its own
	from, until := p.Tap.interval(row)
	p.scratch = binary.AppendVarint(p.scratch, int64(from))
	p.scratch = binary.AppendVarint(p.scratch, int64(until))
}

// TakeTapChanges returns what the task's taps have observed since the previous call or snapshot.
func (t *Task) TakeTapChanges() (all []TapChange) {
	for _, p := range t.taps {
		p.batch.applyTo(&p.Rows)
		all, p.TapChange = append(all, p.TapChange), TapChange{Tap: p.Tap}
	}
	return all
}

// TapsAreFull reports whether the rows that the taps hold exceed Config.MaxTappedBytes. The runner should then take a
// checkpoint, or call [Task.TakeTapChanges].
func (t *Task) TapsAreFull() bool {
	bytes := 0
	for _, p := range t.taps {
		bytes += p.Rows.Bytes() + p.Latest.Bytes()
	}
	return bytes > t.cfg.MaxTappedBytes
}

// UntypedEmit converts an Emit or a probe to a probe.
func UntypedEmit(emit any) Probe {
	if p, ok := emit.(Probe); ok {
		return p
	}
	return peek.Untyped[model.Meta](emit)
}
