package tablerows

import (
	"bytes"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/engine/dofn"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/coder"
	"github.com/millrace/millrace/model/state"
)

// DistinctKeyCheck is the keyed transform that forwards a bounded, append-only result to a sink with keys. No row is ever
// retracted, so it fails on the first collision, before the sink receives the second row.
type DistinctKeyCheck struct {
	key      *SinkKey
	rowCoder *coder.Untyped
	row      state.Value[[]byte] // the only row of the key, encoded
}

// NewDistinctKeyCheck returns the operator for rows with the given coder.
func NewDistinctKeyCheck(key *SinkKey, rowCoder *coder.Untyped) DistinctKeyCheck {
	d := DistinctKeyCheck{key: key, rowCoder: rowCoder, row: state.NewValue[[]byte]("row")}
	DeclareEncodedRows(d.row, rowCoder)
	return d
}

// Cells returns the state cells.
func (d DistinctKeyCheck) Cells() []state.Cell { return []state.Cell{d.row} }

// Callbacks returns the callbacks of one task. Each input element is an insertion.
func (d DistinctKeyCheck) Callbacks(op *engine.Op, s state.Scope, next engine.Emit[writtenRow], _ func(model.Timestamp, model.KV[string, loggedChange])) dofn.KeyedCalls[string, loggedChange] {
	var meta model.Meta // declared here, because it escapes
	return dofn.KeyedCalls[string, loggedChange]{
		Process: func(_ *model.Meta, e *engine.KeyedElement[string, loggedChange]) error {
			row := &e.Value.New
			meta = row.Meta()
			if stored := d.row.Get(s); len(stored) > 0 && !bytes.Equal(stored, row.Row) {
				if err := d.key.collisionOf(d.rowCoder, stored, row.Row); err != nil {
					op.Fail(&meta, nil, err) // without an element, so that it is never quarantined
					return nil
				}
			}
			d.row.Set(s, row.Row)
			next(&meta, row)
			return nil
		},
	}
}
