package clickhouseio

import (
	"bytes"
	"fmt"
	"reflect"

	"github.com/millrace/millrace/internal/scripted"
	"github.com/millrace/millrace/io/internal/rejects"
	"github.com/millrace/millrace/model"
)

// ScriptedOutput implements [scripted.OutputSink].
func (w *tableWriter) ScriptedOutput() (scripted.Output, error) {
	return scripted.Output{FieldTag: "json", Encode: func(_ *model.Meta, row any) (*scripted.Record, error) {
		return nil, rejects.WithRemedy(w.checkWithoutTable(row))
	}}, nil
}

// checkWithoutTable returns an error for a row that no table accepts.
func (w *tableWriter) checkWithoutTable(row any) error {
	object, err := marshalObject(row)
	if err != nil {
		return w.wrap(err)
	}
	if bytes.Contains(object, replacement) {
		if invalid := membersWithInvalidUTF8(indirect(reflect.ValueOf(row))); len(invalid) > 0 {
			return w.wrap(fmt.Errorf("the field %s has invalid UTF-8; replace it, as with strings.ToValidUTF8", invalid[0]))
		}
	}
	_, err = keyOfObject(object, w.Key)
	return w.wrap(err)
}
