package tablesink

import (
	"github.com/millrace/millrace/internal/scripted"
	"github.com/millrace/millrace/model"
)

// ScriptedOutput implements [scripted.OutputSink].
func (s *typedSink[T]) ScriptedOutput() (scripted.Output, error) {
	w := &typedWriter[T]{sink: s}
	return scripted.Output{FieldTag: "iceberg", Encode: func(m *model.Meta, element any) (*scripted.Record, error) {
		return nil, s.wrap(w.encode(element.(*T), m))
	}}, nil
}
