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

type codec[T any] struct {
	coder           *coder.Coder[T]
	migration       *coder.Migration[T] // reads state saved with an older schema; nil if there is none
	migrateEmbedded func(v any) error   // migrates embedded encoded values; may be nil
}

// registerCodec returns the codec of T and registers T with d. The second argument names the role of T in the state
// cell, for error messages and the stored schema.
//
//go:noinline
func registerCodec[T any](d *cellDeclaration, role string, make func() (*coder.Coder[T], error)) codec[T] {
	c, err := make()
	if err != nil {
		d.AddError(fmt.Errorf("the %s cannot be encoded: %w", role, err))
		return codec[T]{}
	}
	t := reflect.TypeOf((*T)(nil)).Elem()
	d.Lends = d.Lends || binding.HasSharedReferences(t)
	d.DiffersWhenDecoded = d.DiffersWhenDecoded || !binding.IsPlainData(t)
	d.Types = append(d.Types, binding.TypeSpec{Role: role, Schema: c.Schema()})
	return codec[T]{coder: c}
}

func (c codec[T]) append(dst []byte, v *T) ([]byte, error) { return c.coder.Append(dst, v) }

func (c codec[T]) decode(src []byte, v *T) (rest []byte, err error) {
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
func (c codec[T]) withMigration(h *binding.TypeHistory, role string) codec[T] {
	c.migration, c.migrateEmbedded = binding.Migration(h, c.coder, role), h.Recode
	return c
}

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
