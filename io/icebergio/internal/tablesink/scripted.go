package tablesink

import (
	"github.com/millrace/millrace/internal/scripted"
	"github.com/millrace/millrace/model"
)

// ScriptedOutput implements [scripted.OutputSink]. It checks the rows against the table that the sink would create.
func (s *typedSink[T]) ScriptedOutput() (scripted.Output, error) {
	w := &typedWriter[T]{sink: s}
	columns := newShredder(s.newSchema.Fields())
	return scripted.Output{FieldTag: "iceberg", Encode: func(m *model.Meta, element any) (*scripted.Record, error) {
		err := w.encode(element.(*T), m)
		if err == nil && len(w.row) > 0 {
			err = columns.check(w.row)
		}
		return nil, s.wrap(err)
	}}, nil
}
