package tablerows

import (
	"bytes"
	"reflect"
	"slices"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/engine/dofn"
	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/internal/util/peek"
	"github.com/millrace/millrace/internal/util/splitmix"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/coder"
	"github.com/millrace/millrace/model/state"
)

// DistinctKeyCheck is the keyed transform that forwards a bounded, append-only result to a sink with keys. No row is ever
// retracted, so it fails on the first collision, before the sink receives the second row.
//
// Every row of a copy passes through it, so its state has few heap objects. Its key is only a digest of the sink's key. The
// check is still exact, because it computes and compares the real keys of rows that have the same digest.
type DistinctKeyCheck struct {
	key      *SinkKey
	rowCoder *coder.Untyped
	rows     state.Value[[][]byte] // the encoded rows of a digest, which almost always has one
}

// NewDistinctKeyCheck returns the operator for rows with the given coder.
func NewDistinctKeyCheck(key *SinkKey, rowCoder *coder.Untyped) DistinctKeyCheck {
	d := DistinctKeyCheck{key: key, rowCoder: rowCoder, rows: state.NewValue[[][]byte]("rows")}
	DeclareEncodedRows(d.rows, rowCoder)
	return d
}

// Cells returns the state cells.
func (d DistinctKeyCheck) Cells() []state.Cell { return []state.Cell{d.rows} }

// rowChunkBytes is the size of the allocations that encoded rows share.
const rowChunkBytes = 16 << 10

// NewEncoder returns one task's function that converts a pointer to a row into an input of the check. If toSingleTask is
// set, all rows go to the first task, which preserves their order.
func (d DistinctKeyCheck) NewEncoder(op *engine.Op, toSingleTask bool, next engine.Emit[model.KV[uint64, checkedRow]]) func(*model.Meta, any) {
	hash, _ := coder.HashOf[string]() // cannot fail for a string
	rowType := d.rowCoder.Type()

	// These variables escape, so they are allocated once.
	var (
		key, encoded, chunk []byte
		keyText             string
		out                 model.KV[uint64, checkedRow]
		meta                model.Meta
	)
	return func(m *model.Meta, row any) {
		var err error
		encoded, err = d.rowCoder.Append(encoded[:0], row)
		if err == nil {
			key, err = d.key.Append(key[:0], row)
		}
		if err != nil {
			op.Fail(m, nil, err)
			return
		}

		keyText = peek.String(key)
		out.Key = hash(&keyText)
		if toSingleTask { // the high bits of an integer's hash select its key group
			out.Key = splitmix.Invert(out.Key / backend.DefaultKeyGroups)
		}

		if len(encoded) > cap(chunk)-len(chunk) {
			chunk = make([]byte, 0, max(rowChunkBytes, len(encoded)))
		}
		start := len(chunk)
		chunk = append(chunk, encoded...)
		out.Value.encoded = writtenRow{Some: true, At: m.Timestamp, Said: m.Timestamp, Window: m.Window, Pane: m.Pane, Row: slices.Clip(chunk[start:])}
		out.Value.original = reflect.New(rowType)
		out.Value.original.Elem().Set(reflect.ValueOf(row).Elem())
		meta = model.Meta{Timestamp: m.Timestamp, Window: model.GlobalWindow, Pane: model.NoPane}
		next(&meta, &out)
	}
}

// Callbacks returns the callbacks of one task.
func (d DistinctKeyCheck) Callbacks(op *engine.Op, s state.Scope, next engine.Emit[checkedRow], _ func(model.Timestamp, model.KV[uint64, checkedRow])) dofn.KeyedCalls[uint64, checkedRow] {
	rowType := reflect.TypeFor[[]byte]()
	stored := &rowsByDigest{first: peek.NewArray(rowType), others: map[backend.Entry][][]byte{}, cell: d.rows, scope: s}
	var meta model.Meta // declared here, because it escapes
	return dofn.KeyedCalls[uint64, checkedRow]{
		Process: func(_ *model.Meta, e *engine.KeyedElement[uint64, checkedRow]) error {
			k, _ := dofn.PackedKey(op)
			meta = e.Value.encoded.Meta()
			if err := d.admit(stored, k, e.Value.encoded.Row); err != nil {
				op.Fail(&meta, nil, err) // without an element, so that it is never quarantined
				return nil
			}
			next(&meta, &e.Value)
			return nil
		},
		Packed:     stored,
		PackedType: rowType,
	}
}

// admit stores a row under digest k, or returns the error of its collision.
func (d DistinctKeyCheck) admit(stored *rowsByDigest, k backend.Entry, row []byte) error {
	for _, earlier := range stored.list(k) {
		if bytes.Equal(earlier, row) {
			return nil
		}
		if err := d.key.collisionOf(d.rowCoder, earlier, row); err != nil {
			return err
		}
	}
	stored.add(k, row)
	return nil
}

// rowsByDigest implements [dofn.PackedRows].
type rowsByDigest struct {
	first  *peek.Array // of []byte; nil for a digest without rows
	others map[backend.Entry][][]byte
	cell   state.Value[[][]byte]
	scope  state.Scope
}

func (r *rowsByDigest) firstOf(k backend.Entry) *[]byte { return r.first.At(int(k)).(*[]byte) }

func (r *rowsByDigest) list(k backend.Entry) [][]byte {
	first := *r.firstOf(k)
	if first == nil {
		return nil
	}
	return append([][]byte{first}, r.others[k]...)
}

func (r *rowsByDigest) add(k backend.Entry, row []byte) {
	if first := r.firstOf(k); *first == nil {
		*first = row
	} else {
		r.others[k] = append(r.others[k], row)
	}
}

func (r *rowsByDigest) New(k backend.Entry) {
	r.first.Grow(int(k))
	*r.firstOf(k) = nil
	delete(r.others, k)
}

func (r *rowsByDigest) Clear() {
	r.first.Clear()
	clear(r.others)
}

func (*rowsByDigest) Expiry(backend.Entry) model.Timestamp { return model.MaxTimestamp }

func (r *rowsByDigest) Pack(k backend.Entry) {
	r.New(k)
	for _, row := range r.cell.Get(r.scope) {
		r.add(k, row)
	}
}

func (r *rowsByDigest) Unpack(k backend.Entry) model.Timestamp {
	r.cell.Set(r.scope, r.list(k))
	return model.MinTimestamp
}

func (r *rowsByDigest) Prefetch(keys []backend.Entry) int { return peek.PrefetchArray(r.first, keys) }
