package backend

import (
	"fmt"
	"reflect"
	"slices"

	"github.com/millrace/millrace/internal/state/schema"
	"github.com/millrace/millrace/model/coder"
)

// A ValueCodec encodes and decodes the values of entries.
type ValueCodec interface {
	// Append appends the encoding of an entry's value.
	Append(dst []byte, values Values, i Entry) ([]byte, error)
	// Decode decodes a value written by Append and returns the remaining bytes.
	Decode(src []byte, values Values, i Entry) (rest []byte, err error)
	// Describe fills in the schema, except for the key.
	Describe(s *schema.Schema)
	// From returns a decoder for values that were saved with the schema history[0]. The remaining elements of history are
	// the later versions of the schema. From records the migrated and lost fields in u.
	From(history []*schema.Schema, u *schema.Upgrade) (Decoder, error)
}

// A Decoder decodes an entry's value, like the Decode method of a [ValueCodec].
type Decoder func(src []byte, values Values, i Entry) (rest []byte, err error)

// versionedCodec is the codec for state that may have been saved with several schemas. Each value is prefixed with its
// schema version.
//
// Upgrades therefore need not rewrite any state. An old value is migrated when it is read, and written with the
// current schema when it next changes.
type versionedCodec struct {
	ValueCodec
	version         byte             // version of newly written values
	decoders        []Decoder        // by version
	journalDecoders []JournalDecoder // by version, if the codec is a JournalCodec
}

// maxVersions is the maximum length of a state's schema history.
const maxVersions = 250

func (e *versionedCodec) Append(dst []byte, values Values, i Entry) ([]byte, error) {
	return e.ValueCodec.Append(append(dst, e.version), values, i)
}

func (e *versionedCodec) Decode(src []byte, values Values, i Entry) ([]byte, error) {
	if len(src) == 0 || int(src[0]) >= len(e.decoders) {
		return nil, fmt.Errorf("missing or unknown schema version")
	}
	return e.decoders[src[0]](src[1:], values, i)
}

// newVersionedCodec returns a codec that reads the stored schemas (oldest first) and writes the current one. It also
// returns all schemas, indexed by version.
func newVersionedCodec(codec ValueCodec, current *schema.Schema, stored []string, u *schema.Upgrade) (*versionedCodec, []string, error) {
	e := &versionedCodec{ValueCodec: codec}
	text := current.Text()
	schemas := slices.Clone(stored)
	if n := len(stored); n == 0 || stored[n-1] != text {
		schemas = append(schemas, text)
	}
	if len(schemas) > maxVersions {
		return nil, nil, fmt.Errorf("the state has had %d schemas, which exceeds the limit of %d", len(schemas), maxVersions)
	}
	var history []*schema.Schema
	for _, s := range stored {
		parsed, err := schema.Parse(s)
		if err != nil {
			return nil, nil, err
		}
		history = append(history, parsed)
	}
	if n := len(history); n > 0 { // compare only with the last schema, whose key type is compatible with all earlier ones
		renamed, err := coder.CompareKeys(history[n-1].Key, current.Key)
		if err != nil {
			return nil, nil, err
		}
		for _, d := range renamed {
			u.AppendUnique(&u.Changes, "the key: "+d.String())
		}
		u.Lost = schema.DiscardedFields(history[n-1], current)
	}
	for i := range stored {
		if i == len(schemas)-1 { // the current schema
			break
		}
		read, err := codec.From(history[i:], u)
		if err != nil {
			return nil, nil, err
		}
		e.decoders = append(e.decoders, read)
		if err := e.addJournalDecoder(history[i:]); err != nil {
			return nil, nil, err
		}
	}
	e.version = byte(len(e.decoders))
	e.decoders = append(e.decoders, codec.Decode)
	if err := e.addJournalDecoder(nil); err != nil {
		return nil, nil, err
	}
	return e, schemas, nil
}

// withSchemaMigration extends codec to decode every schema that the state may have been saved with. It records the
// outcome, including any incompatibility, in d.upgrades.
func withSchemaMigration(d *Store, name string, keys *coder.Schema, codec ValueCodec) ValueCodec {
	current := &schema.Schema{Key: keys}
	codec.Describe(current)
	u := schema.Upgrade{Cell: name}
	var stored []string
	if d.storedSchemasOf != nil {
		stored = d.storedSchemasOf(name)
	}
	u.Fresh = len(stored) == 0
	e, schemas, err := newVersionedCodec(codec, current, stored, &u)
	if u.Incompatible = err; err == nil && d.sourceKeyGroups > 0 {
		e.version, schemas = 0, schemas[len(schemas)-1:]
	}
	d.upgrades = append(d.upgrades, u)
	d.schemas = append(d.schemas, schemas)
	if err != nil {
		d.recordSaveError(fmt.Errorf("%s: %w", name, err))
		return codec
	}
	return e
}

// A Value encodes values, passed by pointer, with the coder of their type. It is the building block of ValueCodecs.
type Value struct{ valueCoder *coder.Untyped }

// A ValueDecoder decodes a value that was encoded with one particular schema.
type ValueDecoder func(src []byte, v any) (rest []byte, err error)

// ValueOf returns the encoding of type t.
func ValueOf(t reflect.Type) (Value, error) {
	valueCoder, err := coder.ForType(t)
	return Value{valueCoder}, err
}

// Append appends the encoding of *v.
func (e Value) Append(dst []byte, v any) ([]byte, error) { return e.valueCoder.Append(dst, v) }

// Decode decodes one value into *v.
func (e Value) Decode(src []byte, v any) (rest []byte, err error) { return e.valueCoder.Decode(src, v) }

// Schema returns the schema of the encoding.
func (e Value) Schema() *coder.Schema { return e.valueCoder.Schema() }

// From returns a decoder for values encoded with the oldest schema in history. The part function extracts this value's
// schema from each element of history. From records the migrated fields in u, and prepends prefix to their
// descriptions.
func (e Value) From(history []*schema.Schema, part func(*schema.Schema) *coder.Schema, u *schema.Upgrade, prefix string) (ValueDecoder, error) {
	var schemas []*coder.Schema
	for _, h := range history {
		if s := part(h); s != nil {
			schemas = append(schemas, s)
		}
	}
	if len(schemas) == 0 {
		return e.Decode, nil
	}
	m, err := e.valueCoder.From(schemas[0], schemas[1:]...)
	if err != nil {
		return nil, err
	}
	for _, d := range m.Changes() {
		u.AppendUnique(&u.Changes, prefix+d.String())
	}
	return m.Decode, nil
}

// ValueSchemaOf returns the schema of a state's values, for [Value.From].
func ValueSchemaOf(s *schema.Schema) *coder.Schema { return s.Value }

// FrameSchemaOf returns the schema of the operator's per-value metadata, for [Value.From].
func FrameSchemaOf(s *schema.Schema) *coder.Schema { return s.Frame }

// A valueAccessor is a Values that returns a pointer to each value.
type valueAccessor interface{ Value(i Entry) any }

// plainCodec is the codec for values that have a coder.
type plainCodec struct{ Value }

// PlainCodec returns the constructor of a codec that encodes values of type t directly. It works with a [Slab] of that
// type, or with TaskCells that hold pointers to it.
func PlainCodec(t reflect.Type) func() (ValueCodec, error) {
	return func() (ValueCodec, error) {
		e, err := ValueOf(t)
		if err != nil {
			return nil, err
		}
		return plainCodec{e}, nil
	}
}

func (e plainCodec) Append(dst []byte, values Values, i Entry) ([]byte, error) {
	return e.Value.Append(dst, values.(valueAccessor).Value(i))
}

func (e plainCodec) Decode(src []byte, values Values, i Entry) ([]byte, error) {
	return e.Value.Decode(src, values.(valueAccessor).Value(i))
}

func (e plainCodec) Describe(s *schema.Schema) { s.Value = e.Schema() }

func (e plainCodec) From(history []*schema.Schema, u *schema.Upgrade) (Decoder, error) {
	read, err := e.Value.From(history, ValueSchemaOf, u, "")
	if err != nil {
		return nil, err
	}
	return func(src []byte, values Values, i Entry) ([]byte, error) {
		return read(src, values.(valueAccessor).Value(i))
	}, nil
}

// ConvertingCodec returns the constructor of a codec that saves values as another type, t. The pack function converts *v and
// returns a pointer to the result; unpack converts it back.
func ConvertingCodec(t reflect.Type, pack func(v any) (p any), unpack func(p, v any)) func() (ValueCodec, error) {
	return func() (ValueCodec, error) {
		e, err := ValueOf(t)
		if err != nil {
			return nil, err
		}
		return convertingCodec{e, t, pack, unpack}, nil
	}
}

type convertingCodec struct {
	Value
	typ    reflect.Type
	pack   func(v any) (p any)
	unpack func(p, v any)
}

func (e convertingCodec) Append(dst []byte, values Values, i Entry) ([]byte, error) {
	return e.Value.Append(dst, e.pack(values.(valueAccessor).Value(i)))
}

func (e convertingCodec) Decode(src []byte, values Values, i Entry) ([]byte, error) {
	return e.decode(src, values.(valueAccessor).Value(i), e.Value.Decode)
}

func (e convertingCodec) decode(src []byte, v any, read ValueDecoder) ([]byte, error) {
	p := reflect.New(e.typ).Interface()
	rest, err := read(src, p)
	if err == nil {
		e.unpack(p, v)
	}
	return rest, err
}

func (e convertingCodec) Describe(s *schema.Schema) { s.Value = e.Schema() }

func (e convertingCodec) From(history []*schema.Schema, u *schema.Upgrade) (Decoder, error) {
	read, err := e.Value.From(history, ValueSchemaOf, u, "")
	if err != nil {
		return nil, err
	}
	return func(src []byte, values Values, i Entry) ([]byte, error) {
		return e.decode(src, values.(valueAccessor).Value(i), read)
	}, nil
}
