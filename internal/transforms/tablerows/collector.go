package tablerows

import (
	"reflect"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/coder"
)

// An AppendKeyFunc appends the key of a row to dst. The argument v points to the row.
type AppendKeyFunc func(dst []byte, v any) ([]byte, error)

// KeyAppenderFor returns the AppendKeyFunc for rows of type t, or nil if t is not a [model.KV] with an encodable key.
func KeyAppenderFor(t reflect.Type) AppendKeyFunc {
	if _, ok := reflect.Zero(t).Interface().(interface{ AnyKey() any }); !ok {
		return nil
	}
	key, err := coder.ForFirstField(t)
	if err != nil {
		return nil
	}
	return key.Append
}

// Collector groups the rows and retractions of each atomic table update into one rowChange per key.
type Collector struct {
	op         *engine.Op
	rowCoder   *coder.Untyped
	key        AppendKeyFunc
	inputIndex int
	next       engine.Emit[model.KV[string, rowChange]]
	scratch    []byte
	changes    []model.KV[string, rowChange] // changes of the current update
	indexByKey map[string]int                // index into changes, by key
}

// NewCollector returns the collector of one task, for the input with the given index.
func NewCollector(op *engine.Op, encode *coder.Untyped, key AppendKeyFunc, side int, next engine.Emit[model.KV[string, rowChange]]) *Collector {
	r := &Collector{op: op, rowCoder: encode, key: key, inputIndex: side, next: next, indexByKey: map[string]int{}}
	op.OnUpdateEnd(r.flush)
	return r
}

// AddRow processes a row or a retraction. v points to the row.
func (r *Collector) AddRow(m *model.Meta, v any) {
	encoded, err := r.rowCoder.Append(nil, v)
	if err == nil {
		r.scratch, err = r.key(r.scratch[:0], v)
	}
	if err != nil {
		r.op.Fail(m, nil, err)
		return
	}
	row := writtenRow{Some: true, At: m.Timestamp, Said: m.Timestamp, Window: m.Window, Pane: m.Pane, Row: encoded}
	row.Pane.Retraction = false
	c := r.changeForKey(r.scratch)
	if m.Pane.Retraction {
		c.Old, c.At = append(c.Old, row), max(c.At, m.Timestamp, r.op.UpdateTime())
	} else {
		c.New, c.At = append(c.New, row), max(c.At, m.Timestamp)
	}
	if !r.op.InUpdate() {
		r.flush()
	}
}

// changeForKey returns the current update's rowChange for key, creating it if needed.
func (r *Collector) changeForKey(key []byte) *rowChange {
	i, known := r.indexByKey[string(key)]
	if !known {
		i = len(r.changes)
		r.changes = append(r.changes, model.KV[string, rowChange]{Key: string(key), Value: rowChange{Side: r.inputIndex, At: model.MinTimestamp}})
		r.indexByKey[r.changes[i].Key] = i
	}
	return &r.changes[i].Value
}

func (r *Collector) flush() {
	for i := range r.changes {
		kv := &r.changes[i]
		r.next(&model.Meta{Timestamp: kv.Value.At, Window: model.GlobalWindow, Pane: model.NoPane}, kv)
	}
	clear(r.changes)
	clear(r.indexByKey)
	if r.changes = r.changes[:0]; cap(r.changes) > maxReusedChanges {
		r.changes, r.indexByKey = nil, map[string]int{}
	}
}

// maxReusedChanges is the capacity up to which the buffers of an update are reused.
const maxReusedChanges = 4096
