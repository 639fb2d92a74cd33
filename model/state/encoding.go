package state

import (
	"encoding/binary"
	"errors"
	"fmt"
	"reflect"

	"github.com/millrace/millrace/internal/state/binding"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/coder"
)

// A codec encodes the keys or values of a cell. Its methods take a pointer in an interface value, which does not
// allocate, so that Go compiles them once.
type codec struct {
	coder           *coder.Untyped
	migration       *coder.UntypedMigration // reads state saved with an older schema; nil if there is none
	migrateEmbedded func(v any) error       // migrates embedded encoded values; may be nil
}

// registerCodec returns the codec of t and registers t with d. The second argument names the role of t in the state
// cell, for error messages and the stored schema.
//
//go:noinline
func registerCodec(d *cellDeclaration, role string, t reflect.Type, coderFor func(reflect.Type) (*coder.Untyped, error)) codec {
	c, err := coderFor(t)
	if err != nil {
		d.AddError(fmt.Errorf("the %s cannot be encoded: %w", role, err))
		return codec{}
	}
	d.Lends = d.Lends || binding.HasSharedReferences(t)
	d.DiffersWhenDecoded = d.DiffersWhenDecoded || !binding.IsPlainData(t)
	d.Types = append(d.Types, binding.TypeSpec{Role: role, Schema: c.Schema()})
	return codec{coder: c}
}

func (c codec) append(dst []byte, v any) ([]byte, error) { return c.coder.Append(dst, v) }

func (c codec) decode(src []byte, v any) (rest []byte, err error) {
	if c.migration == nil {
		return c.coder.Decode(src, v)
	}
	if rest, err = c.migration.Decode(src, v); err == nil && c.migrateEmbedded != nil {
		err = c.migrateEmbedded(v)
	}
	return rest, err
}

// withMigration returns a copy of c that reads state saved with the earlier types recorded in h.
//
//go:noinline
func (c codec) withMigration(h *binding.TypeHistory, role string) codec {
	c.migration, c.migrateEmbedded = binding.Migration(h, c.coder, role), h.Recode
	return c
}

// noValue is the encoder and the decoder of the values of a Set, which take no bytes.
func noValue(b []byte, _ any) ([]byte, error) { return b, nil }

func appendExpiry(dst []byte, d *cellDeclaration, t model.Timestamp) []byte {
	if d.TTL == 0 {
		return dst
	}
	return binary.AppendVarint(dst, int64(t))
}

// decodeExpiry reads the expiry that appendExpiry wrote.
func decodeExpiry(src []byte, d *cellDeclaration) (t model.Timestamp, rest []byte, err error) {
	if d.TTL == 0 {
		return neverExpires, src, nil
	}
	n, size := binary.Varint(src)
	if size <= 0 {
		return 0, src, errTruncated
	}
	return model.Timestamp(n), src[size:], nil
}

// decodeLen reads the number of values that follow.
func decodeLen(src []byte) (n uint64, rest []byte, err error) {
	n, size := binary.Uvarint(src)
	if size <= 0 {
		return 0, src, errTruncated
	}
	return n, src[size:], nil
}

var (
	errTruncated         = errors.New("truncated state encoding")
	errInconsistentChunk = errors.New("a state chunk is inconsistent with the preceding chunks")
)
