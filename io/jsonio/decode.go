package jsonio

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"unicode/utf8"
	"unsafe"

	"github.com/millrace/millrace/io/internal/filesource"
	"github.com/millrace/millrace/io/internal/jsondecode"
	"github.com/millrace/millrace/io/internal/records"
)

// A decoder reads the rows of one split into a reused variable. It is not generic, so it is compiled only once.
type decoder struct {
	*readPlan
	in     *filesource.Input
	values *valueReader // nil for Lines
	// consume, if set, receives each row instead of the variable; see [Records].
	consume records.JSONConsumer
	// The following fields all refer to the variable into which rows are decoded.
	rowPointer any
	rowValue   reflect.Value
	rowAddress unsafe.Pointer
	rowMemory  []byte // the variable's bytes; nil if the variable is a pointer
}

func (p *readPlan) newDecoder(ctx context.Context, in *filesource.Input, pointer any) (*decoder, error) {
	layout, encoding, err := p.detectLayout(ctx, in.File)
	if err != nil {
		return nil, err
	}
	if layout != Lines && encoding.ReusesASCII() {
		return nil, fmt.Errorf("%s: JSON in %v must have one row per line; convert the file to UTF-8, for example with iconv", in.File.Path, encoding)
	}
	v := reflect.ValueOf(pointer)
	d := &decoder{readPlan: p, in: in, rowPointer: pointer, rowValue: v.Elem(), rowAddress: v.UnsafePointer()}
	if d.rowValue.Kind() == reflect.Struct {
		d.rowMemory = unsafe.Slice((*byte)(d.rowAddress), d.rowValue.Type().Size())
	}
	if layout != Lines {
		d.values = newValueReader(in, layout, encoding, p.maxRecordBytes, p.language)
		in.Unsplittable = true // only the Lines layout can be split
	}
	return d, nil
}

// next reads a row into the variable, which must be zero. Reading can continue after a *RowError.
func (d *decoder) next() error {
	if d.values != nil {
		row, err := d.values.next()
		if err != nil {
			return err
		}
		if f := d.decode(row, true); f != nil {
			err = d.rowError(row, f)
		}
		d.values.consumeRow()
		return err
	}
	for {
		line, err := d.in.NextLine()
		if err != nil {
			return d.inputError(err)
		}
		if line = jsondecode.Trim(line); len(line) == 0 {
			continue
		}
		if d.in.MayGrow() && d.in.LineEnding() == "" && !isWholeValue(line) {
			return filesource.ErrIncompleteRecord
		}
		checkUTF8 := d.in.MaybeInvalidUTF8() || !d.cursorChecksUTF8
		var f *fieldError
		if !isCRI(line) {
			f = d.decode(line, checkUTF8)
		} else if message, partial := criMessage(line); len(message) > 0 || partial {
			f = d.decodeCRI(message, partial, checkUTF8)
		} else {
			continue
		}
		if f != nil {
			return d.rowError(line, f)
		}
		return nil
	}
}

// isWholeValue reports whether line is a JSON value that further input cannot extend, as it can a number.
func isWholeValue(line []byte) bool {
	last := line[len(line)-1]
	return (last < '0' || last > '9') && json.Valid(line)
}

// inputError converts a line-too-long error to a bad row, and returns other cursor errors unchanged.
func (d *decoder) inputError(err error) error {
	if _, long := errors.AsType[*filesource.TooLongError](err); !long {
		return err
	}
	bad := d.rowError(d.in.Raw(), fieldErrorf("", "line is longer than %d bytes; raise %s if this is expected", d.maxRecordBytes, d.language.Pick("MaxRecordBytes", "max_record_bytes")))
	d.in.RefuseLine()
	return bad
}

func (d *decoder) rowError(row []byte, f *fieldError) error {
	line, err := d.in.LineNumber()
	if err != nil {
		return err
	}
	if slices.Contains(row, 0) && utf8.Valid(row) { // NUL passes the check of the encoding, but is not text
		f = fieldErrorf(f.field, "%w; if the file is not UTF-8, %s", f.err, filesource.EncodingRemedy(d.language))
	}
	return &RowError{d.in.File.Path, line, d.in.Start(), f.field, toValidUTF8(string(row[:min(len(row), maxRawBytes)])), f.err}
}

// decode decodes b into the row variable. It validates b as UTF-8 only if checkUTF8 is true, which the caller must
// set if b may be invalid.
func (d *decoder) decode(b []byte, checkUTF8 bool) *fieldError {
	if checkUTF8 && !utf8.Valid(b) {
		return fieldErrorf("", "row %s", d.in.InvalidTextMessage(d.language))
	}
	if d.consume != nil {
		return d.consumeRow(b)
	}
	if err := d.jsonDecoder.Decode(b, d.rowPointer); err != nil {
		return d.toFieldError(b, err)
	}
	if b[0] == 'n' {
		return fieldErrorf("", "row is null, not a %v", d.shape.Type)
	}
	// If no JSON field matched the struct, the row is still zero. Checking that first avoids a second parse for most
	// rows.
	if d.shape.Kind == jsondecode.Struct && d.isZero() {
		if f := noMatchingFieldsError(d.shape, b); f != nil {
			return f
		}
	}
	if d.strictChecks != (strictFieldChecks{}) && !d.hasAllRequiredFields(b) {
		if f := d.strictChecks.check(d.shape, b); f != nil {
			return f
		}
	}
	if d.eventTimeField != nil {
		return d.eventTimeField.check(d.rowAddress, d.shape, b)
	}
	return nil
}

// isZero reports whether the row is zero. It inspects the memory directly, which is faster than reflection.
func (d *decoder) isZero() bool {
	return allZero(d.rowMemory) && (d.rowMemory != nil || reflect.Indirect(d.rowValue).IsZero())
}

// toFieldError converts a JSON decoding error to a fieldError.
func (d *decoder) toFieldError(b []byte, err error) *fieldError {
	if e, ok := errors.AsType[*jsondecode.Error](err); ok {
		return &fieldError{e.Field, e.Err}
	}
	if syntax, ok := errors.AsType[*json.SyntaxError](err); ok && !json.Valid(b) {
		hint := ""
		if d.values == nil && len(b) > 0 && (b[len(b)-1] == '{' || b[len(b)-1] == '[') {
			hint = "; if rows span several lines, set " + d.language.Pick("Layout to jsonio.Sequence or jsonio.Array", "layout to 'sequence' or 'array'")
		}
		return fieldErrorf("", "invalid JSON: %w, after %d bytes%s", err, syntax.Offset, hint)
	}
	if typeErr, ok := errors.AsType[*json.UnmarshalTypeError](err); ok {
		return fieldErrorf(typeErr.Field, "the %s of JSON does not fit into %v", typeErr.Value, typeErr.Type)
	}
	if b[0] == '{' && d.shape.Kind == jsondecode.Struct { // errors from custom unmarshalers do not name the field
		for i, m := range d.shape.Match(b) {
			if i < 0 {
				continue
			}
			key := m.Key
			name, _ := json.Marshal(string(key))
			if err := d.jsonDecoder.Decode(fmt.Appendf(nil, "{%s:%s}", name, m.Value), reflect.New(d.rowValue.Type()).Interface()); err != nil {
				return &fieldError{string(key), err}
			}
		}
	}
	return &fieldError{err: err}
}
