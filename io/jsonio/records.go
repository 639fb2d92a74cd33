package jsonio

import (
	"context"
	"encoding/json"
	"reflect"

	"github.com/millrace/millrace/io/internal/filesource"
	"github.com/millrace/millrace/io/internal/records"
	"github.com/millrace/millrace/io/internal/wording"
)

// Records reads files of objects without a row type, for the file connector of SQL. Programs use [Source].
//
// Not for users.
func Records(pattern string, opts Options[struct{}]) records.Input[records.JSON] {
	type object = map[string]json.RawMessage
	p := newReadPlan(reflect.TypeFor[object](), pattern, false, Options[any]{
		Layout: opts.Layout, Encoding: opts.Encoding, AllowNoFiles: opts.AllowNoFiles, MaxRecordBytes: opts.MaxRecordBytes, Follow: opts.Follow,
	})
	p.language = wording.SQL
	p.files.Options.Text.Language = wording.SQL
	return records.Input[records.JSON]{Files: p.files, Open: func(ctx context.Context, in *filesource.Input) (records.JSON, error) {
		d, err := p.newDecoder(ctx, in, new(object))
		return func(consume records.JSONConsumer) error {
			d.consume = consume
			return d.next()
		}, err
	}}
}

// consumeRow passes a row to d.consume. A syntax error takes precedence over the consumer's error.
func (d *decoder) consumeRow(b []byte) *fieldError {
	field, err := d.consume(b)
	if err == nil {
		return nil
	} else if syntaxErr := json.Unmarshal(b, new(json.RawMessage)); syntaxErr != nil {
		return d.toFieldError(b, syntaxErr)
	}
	return &fieldError{field, err}
}
