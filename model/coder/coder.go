package coder

import (
	"errors"
	"reflect"
	"sync"
	"unsafe"
)

// A Coder encodes values of T. [For] and [ForKey] return one shared Coder per type. It is immutable and safe for
// concurrent use, and does not retain the values passed to it.
type Coder[T any] struct {
	untyped *Untyped
	scratch sync.Pool // of *T, for keys that are hashed by their encoding
}

// For returns the coder for a type. If any part of the type cannot be encoded, the error is a [*RefusedError] that
// lists all such parts.
func For[T any]() (*Coder[T], error) { return coderOf[T](asValue) }

// ForKey returns the coder for a key type. Two keys have the same encoding if and only if they are equal by ==.
// ForKey rejects types for which it cannot guarantee that, even if For accepts them. A self-marshaling type may be
// encoded differently as a key than as a value.
func ForKey[T any]() (*Coder[T], error) { return coderOf[T](asKey) }

// Check returns the error that [For] would return.
func Check(t reflect.Type) error { return checkEncodable(t, asValue) }

// CheckKey returns the error that [ForKey] would return.
func CheckKey(t reflect.Type) error { return checkEncodable(t, asKey) }

func checkEncodable(t reflect.Type, m codecMode) error {
	if t == nil {
		return errors.New("coder: the type is nil")
	}
	_, err := codecOf(codecRequest{t, m})
	return err
}

//go:noinline
func coderOf[T any](m codecMode) (*Coder[T], error) {
	u, err := cachedUntypedCoder(reflect.TypeFor[T](), m)
	if err != nil {
		return nil, err
	}
	if u.typed.Load() == nil {
		c := &Coder[T]{untyped: u}
		c.scratch.New = func() any { return new(T) }
		u.typed.CompareAndSwap(nil, c)
	}
	return u.typed.Load().(*Coder[T]), nil
}

// Type returns T.
func (c *Coder[T]) Type() reflect.Type { return c.untyped.typ }

// Schema describes the encoding. It is shared and must not be modified.
func (c *Coder[T]) Schema() *Schema { return c.untyped.schema }

// Append appends the encoding of *v to dst. It does not retain v, but v escapes to the heap, so in hot code pass
// values that are already heap-allocated. On error it returns dst unchanged, except for its spare capacity.
func (c *Coder[T]) Append(dst []byte, v *T) ([]byte, error) {
	return c.untyped.append(dst, unsafe.Pointer(v))
}

// Decode reads one value from the start of src into *v, and returns the remaining bytes. It overwrites all of *v, but
// does not modify memory that the old value pointed to. The decoded value shares no memory with src. On error, *v is
// zero.
func (c *Coder[T]) Decode(src []byte, v *T) (rest []byte, err error) {
	return c.untyped.decode(src, unsafe.Pointer(v))
}

// Hash returns a hash of a key that is stable across processes and versions, and well distributed in its high and
// low bits. It is SplitMix64 for any integer type, XXH64 of the bytes of a string, and XXH64 of the encoding of any
// other key. A key whose marshaling method fails hashes to 0; Append reports the error.
//
// Hash does not allocate. It panics if the coder came from [For] instead of [ForKey], because equal values might then
// hash differently.
func (c *Coder[T]) Hash(v *T) uint64 {
	if c.untyped.isKeyCoder {
		if h, ok := hashScalar(c.untyped.typ.Kind(), unsafe.Pointer(v)); ok {
			return h
		}
	}
	// Copy the key so that it does not escape to the heap.
	k := c.scratch.Get().(*T)
	*k = *v
	h := c.untyped.hash(unsafe.Pointer(k))
	var zero T
	*k = zero
	c.scratch.Put(k)
	return h
}
