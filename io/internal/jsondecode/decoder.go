// Package jsondecode decodes JSON records for the connectors. A [Scanner] locates the members of an object, for the tables of
// SQL and for structs. A [Decoder] converts a record to a Go value.
//
// The result of a Decoder matches encoding/json, with these exceptions:
//
//   - A key that matches a field exactly wins over keys that differ in case.
//   - In an interface value, a number that would lose precision as a float64 becomes a json.Number.
//   - Timestamps may have any format that package timetext accepts.
//   - A record is rejected if it evidently misspells a required field, or has a Unix time in the wrong unit.
//   - A record whose decoded size exceeds a limit is rejected before it is decoded.
//
// Structs of scalars are decoded by this package (flat.go), and all other types by a JSON library. Records to which one
// of the exceptions above may apply are first inspected and, if necessary, rewritten (inspect.go). Types with their own
// UnmarshalJSON receive their input unchanged.
package jsondecode

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"strings"
	"sync/atomic"

	quick "github.com/goccy/go-json"

	"github.com/millrace/millrace/io/internal/timetext"
)

const (
	// DefaultMaxDecodedBytes is the default of Options.MaxDecodedBytes.
	DefaultMaxDecodedBytes = 64 << 20
	// maxDepth is the nesting limit of both JSON libraries.
	maxDepth = 10_000
)

// Options configure a Decoder.
type Options struct {
	Times timetext.Parser
	// MaxDecodedBytes limits the estimated memory of the slices, maps and interface values of one record.
	MaxDecodedBytes int
}

// An Error reports an invalid timestamp, a misspelled field or an exceeded limit.
type Error struct {
	Field string // dotted path, or "" for the whole record
	Err   error
}

func (e *Error) Error() string {
	if e.Field == "" {
		return e.Err.Error()
	}
	return fmt.Sprintf("field %q: %v", e.Field, e.Err)
}

func (e *Error) Unwrap() error { return e.Err }

// A Decoder decodes records into one Go type. It is safe for concurrent use.
type Decoder struct {
	opts            Options
	shape           *Shape
	err             error
	fastPathDecoder *flatDecoder // nil unless the type is a struct that flat.go supports
	// maxUncheckedRecordBytes is the record size up to which MaxDecodedBytes cannot be exceeded.
	maxUncheckedRecordBytes int
	hasUpperCaseField       bool // a field name has an upper-case letter
	// inspectAll makes every record go through a recordInspector. It is set if the type or the options rule out the fast
	// path. It is also set once a timestamp has needed rewriting, because similar records would fail on the fast path and
	// be decoded twice. It affects only speed.
	inspectAll atomic.Bool
}

// New returns a decoder for values of type t. Invalid options are reported by Err and by Decode.
func New(t reflect.Type, opts Options) *Decoder {
	opts.MaxDecodedBytes = cmp.Or(opts.MaxDecodedBytes, DefaultMaxDecodedBytes)
	d := &Decoder{opts: opts, err: opts.Times.Validate(), maxUncheckedRecordBytes: opts.MaxDecodedBytes}
	if opts.MaxDecodedBytes < 0 {
		d.err = errors.Join(d.err, errors.New("MaxDecodedBytes is negative; 0 means the default"))
	}
	d.shape, _ = ShapeOf(t, false) // an unsupported field is an error only if a record has a value for it
	d.analyzeShape(d.shape, opts.Times.Layout, map[*Shape]bool{})
	if d.shape.Kind == Struct {
		d.fastPathDecoder = newFlatDecoder(t, d.shape)
	}
	return d
}

// Err returns the error in the options or in the layout tags of the type, or nil.
func (d *Decoder) Err() error { return d.err }

func (d *Decoder) analyzeShape(s *Shape, layout string, visited map[*Shape]bool) {
	if s.isEmptyInterface || layout != "" {
		d.inspectAll.Store(true)
	}
	if visited[s] {
		return
	}
	visited[s] = true
	if s.Elem != nil {
		// An element takes at least two bytes of JSON, including its comma.
		d.maxUncheckedRecordBytes = min(d.maxUncheckedRecordBytes, d.opts.MaxDecodedBytes/(s.Elem.valueBytes+mapOverheadBytes+mapEntryOverheadBytes)*2)
		d.analyzeShape(s.Elem, layout, visited)
	}
	for _, f := range s.Fields {
		d.hasUpperCaseField = d.hasUpperCaseField || f.Name != strings.ToLower(f.Name)
		if strings.ContainsFunc(f.Name, func(r rune) bool { return r >= 0x80 }) {
			d.inspectAll.Store(true)
		}
		if leaf := cmp.Or(f.Elem, f.Shape); leaf.isTime {
			if err := (timetext.Parser{Layout: f.Layout}).Validate(); err != nil {
				d.err = errors.Join(d.err, &Error{f.Name, err})
			}
		}
		d.analyzeShape(f.Shape, f.Layout, visited)
	}
}

// Decode decodes b into the zero value that pointer points to, which must have the type given to New. It neither modifies nor retains b.
// The error is an *Error or an error of encoding/json.
func (d *Decoder) Decode(b []byte, pointer any) error {
	if d.err != nil {
		return d.err
	}
	if d.fastPathDecoder != nil && !d.inspectAll.Load() {
		v := reflect.ValueOf(pointer)
		if d.fastPathDecoder.decodeRecord(b, v.UnsafePointer()) {
			return nil
		}
		v.Elem().SetZero()
	}
	if len(b) <= d.maxUncheckedRecordBytes && !d.inspectAll.Load() && (!d.hasUpperCaseField && keysAreLowerCase(b) || keysAreDistinct(b)) {
		if quick.Unmarshal(b, pointer) == nil {
			return d.checkDecoded(b, pointer)
		}
		reflect.ValueOf(pointer).Elem().SetZero()
	}
	in := inspectorPool.Get().(*recordInspector)
	defer in.release()
	b, err := in.inspect(d, b)
	if err != nil {
		return err
	}
	if !in.hasHighPrecisionNumbers && quick.Unmarshal(b, pointer) == nil {
		return nil
	}
	// Fall back to encoding/json for long numbers and for errors, because callers may depend on its error types.
	v := reflect.ValueOf(pointer).Elem()
	v.SetZero()
	if !in.hasHighPrecisionNumbers || !json.Valid(b) {
		return json.Unmarshal(b, pointer)
	}
	exact := json.NewDecoder(bytes.NewReader(b))
	exact.UseNumber()
	if err := exact.Decode(pointer); err != nil {
		return err
	}
	convertExactNumbersToFloat(d.shape, v)
	return nil
}

// checkDecoded inspects a record that was decoded without an inspection, if it may have a misspelled field.
func (d *Decoder) checkDecoded(b []byte, pointer any) error {
	if !hasZeroRequiredField(d.shape, reflect.ValueOf(pointer)) {
		return nil
	}
	in := inspectorPool.Get().(*recordInspector)
	defer in.release()
	_, err := in.inspect(d, b)
	return err
}
