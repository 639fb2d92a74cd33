package tablesink

import "github.com/millrace/millrace/model"

// ScriptedCheck lets a test that replaces the sink check its rows against the table that the sink would create.
func (s *typedSink[T]) ScriptedCheck() (fieldTag string, check func(m *model.Meta, element any) error) {
	w := &typedWriter[T]{sink: s}
	columns := newShredder(s.newSchema.Fields())
	return "iceberg", func(m *model.Meta, element any) error {
		err := w.encode(element.(*T), m)
		if err == nil && len(w.row) > 0 {
			err = columns.check(w.row)
		}
		return s.wrap(err)
	}
}
