package coder

import (
	"fmt"
	"reflect"
	"sync"
	"sync/atomic"
	"unsafe"

	"github.com/millrace/millrace/internal/util/splitmix"
	"github.com/millrace/millrace/internal/util/typename"
)

// An Untyped encodes values of a type that is known only at run time. It has the same encoding as that type's
// [Coder], but is not generic. Values of type T are passed as *T; any other argument panics.
//
// It is immutable and safe for concurrent use.
type Untyped struct {
	codec       *codec
	schema      *Schema
	name        string
	typ         reflect.Type
	pointerType unsafe.Pointer // the type word of a *T in an interface
	equal       *equalFunc     // points to nil if values are compared by their encodings; a func would make Untyped incomparable
	isKeyCoder  bool
	typed       *atomic.Value // the *Coder of this type, once it has been requested
}

// ForType is [For] for a type that is known only at run time.
func ForType(t reflect.Type) (*Untyped, error) { return cachedUntypedCoder(t, asValue) }

// ForKeyType is [ForKey] for a type that is known only at run time.
func ForKeyType(t reflect.Type) (*Untyped, error) { return cachedUntypedCoder(t, asKey) }

// untypedCoderCache caches Untyped coders by request.
var untypedCoderCache sync.Map

// cachedUntypedCoder is not inlined, so that the generic code of sync.Map is not compiled into its callers' packages.
//
//go:noinline
func cachedUntypedCoder(t reflect.Type, m codecMode) (*Untyped, error) {
	r := codecRequest{t, m}
	if known, ok := untypedCoderCache.Load(r); ok {
		return known.(*Untyped), nil
	}
	if err := checkEncodable(t, m); err != nil {
		return nil, err
	}
	compiled, err := codecOf(r)
	if err != nil {
		return nil, err
	}
	shared, _ := untypedCoderCache.LoadOrStore(r, &Untyped{
		codec:       compiled,
		schema:      &Schema{root: compiled.node},
		name:        typename.Of(t),
		typ:         t,
		pointerType: pointerTypeWord(t),
		equal:       new(compileEqual(t, nil)),
		isKeyCoder:  m == asKey,
		typed:       new(atomic.Value),
	})
	return shared.(*Untyped), nil
}

// Type returns the type of the values.
func (u *Untyped) Type() reflect.Type { return u.typ }

// Schema describes the encoding. It is shared and must not be modified.
func (u *Untyped) Schema() *Schema { return u.schema }

// Append is [Coder.Append].
func (u *Untyped) Append(dst []byte, v any) ([]byte, error) { return u.append(dst, u.pointerOf(v)) }

// Decode is [Coder.Decode].
func (u *Untyped) Decode(src []byte, v any) (rest []byte, err error) {
	return u.decode(src, u.pointerOf(v))
}

// Hash is [Coder.Hash].
func (u *Untyped) Hash(v any) uint64 { return u.hash(u.pointerOf(v)) }

// An emptyInterface is the memory layout of an any that holds a pointer.
type emptyInterface struct{ typ, pointer unsafe.Pointer }

func pointerTypeWord(t reflect.Type) unsafe.Pointer {
	v := reflect.Zero(reflect.PointerTo(t)).Interface()
	return (*emptyInterface)(unsafe.Pointer(&v)).typ
}

// pointerOf returns the pointer in v. It avoids package reflect, which would cost as much as encoding a small value.
func (u *Untyped) pointerOf(v any) unsafe.Pointer {
	i := (*emptyInterface)(unsafe.Pointer(&v))
	if i.typ != u.pointerType {
		panic(fmt.Sprintf("coder: got a %T, want a *%v", v, u.typ))
	}
	return i.pointer
}

func (u *Untyped) append(dst []byte, p unsafe.Pointer) ([]byte, error) {
	out, err := u.codec.enc(dst, p, 0)
	if err != nil {
		return dst, fmt.Errorf("coder: encoding %s: %w", u.name, err)
	}
	return out, nil
}

func (u *Untyped) decode(src []byte, p unsafe.Pointer) (rest []byte, err error) {
	rest, err = u.codec.dec(src, p, 0)
	if err != nil {
		u.setZero(p)
		return nil, fmt.Errorf("coder: decoding %s: %w", u.name, err)
	}
	return rest, nil
}

func (u *Untyped) setZero(p unsafe.Pointer) { reflect.NewAt(u.typ, p).Elem().SetZero() }

// hash hashes the key at p, which escapes to the heap.
func (u *Untyped) hash(p unsafe.Pointer) uint64 {
	if !u.isKeyCoder {
		panic("coder: Hash of " + u.name + " requires a key coder")
	}
	if h, ok := hashScalar(u.typ.Kind(), p); ok {
		return h
	}
	buf := hashBuffers.Get().(*[]byte)
	encoding, err := u.codec.enc((*buf)[:0], p, 0)
	h := uint64(0)
	if err == nil {
		*buf = encoding
		h = xxh64(encoding)
	}
	hashBuffers.Put(buf)
	return h
}

var hashBuffers = sync.Pool{New: func() any { return new([]byte) }}

// hashScalar hashes a string or integer key directly, without encoding it. It returns false for other kinds.
func hashScalar(kind reflect.Kind, p unsafe.Pointer) (uint64, bool) {
	switch kind {
	case reflect.String:
		return hashString(p), true
	case reflect.Int:
		return splitmix.Hash(uint64(*(*int)(p))), true
	case reflect.Int8:
		return splitmix.Hash(uint64(*(*int8)(p))), true
	case reflect.Int16:
		return splitmix.Hash(uint64(*(*int16)(p))), true
	case reflect.Int32:
		return splitmix.Hash(uint64(*(*int32)(p))), true
	case reflect.Int64:
		return splitmix.Hash(uint64(*(*int64)(p))), true
	case reflect.Uint:
		return splitmix.Hash(uint64(*(*uint)(p))), true
	case reflect.Uint8:
		return splitmix.Hash(uint64(*(*uint8)(p))), true
	case reflect.Uint16:
		return splitmix.Hash(uint64(*(*uint16)(p))), true
	case reflect.Uint32:
		return splitmix.Hash(uint64(*(*uint32)(p))), true
	case reflect.Uint64:
		return splitmix.Hash(*(*uint64)(p)), true
	}
	return 0, false
}

func hashUint64(p unsafe.Pointer) uint64 { return splitmix.Hash(*(*uint64)(p)) }

// constantHash returns a hash function with a fixed result. Inlining is disabled, because it would copy the closure
// into each instantiation of the generic caller.
//
//go:noinline
func constantHash(hash uint64) func(unsafe.Pointer) uint64 {
	return func(unsafe.Pointer) uint64 { return hash }
}

func hashString(p unsafe.Pointer) uint64 {
	s := *(*string)(p)
	return xxh64(unsafe.Slice(unsafe.StringData(s), len(s)))
}

// HashOf returns [Coder.Hash] for keys of type K as a function. Its argument escapes, so pass keys that are already
// heap-allocated.
func HashOf[K any]() (func(*K) uint64, error) {
	u, err := ForKeyType(reflect.TypeFor[K]())
	if err != nil {
		return nil, err
	}
	hash := u.hash
	switch k := u.typ.Kind(); {
	case u.typ.Size() == 0: // a zero-size type has only one value
		hash = constantHash(u.hash(unsafe.Pointer(new(K))))
	case u.typ.Size() == 8 && (k == reflect.Int64 || k == reflect.Uint64 || k == reflect.Int || k == reflect.Uint):
		hash = hashUint64
	case k == reflect.String:
		hash = hashString
	}
	// The cast is safe, because both function types take one pointer. An adapter closure would be instantiated for each K
	// and add a call.
	return *(*func(*K) uint64)(unsafe.Pointer(&hash)), nil
}

// An UntypedMigration decodes values that were encoded under other schemas.
type UntypedMigration struct {
	target  *Untyped
	dec     decodeFunc
	changes []Difference
}

// From is [Coder.From].
func (u *Untyped) From(stored *Schema, intermediate ...*Schema) (*UntypedMigration, error) {
	m := asValue
	if u.isKeyCoder {
		m = asKey
	}
	dec, changes, err := compileMigration(stored, intermediate, codecRequest{u.typ, m})
	if err != nil {
		return nil, err
	}
	return &UntypedMigration{u, dec, changes}, nil
}

// Changes lists the differences between the type and the stored schema.
func (m *UntypedMigration) Changes() []Difference { return m.changes }

// Decode is [Coder.Decode] for stored values.
func (m *UntypedMigration) Decode(src []byte, v any) (rest []byte, err error) {
	return m.decode(src, m.target.pointerOf(v))
}

func (m *UntypedMigration) decode(src []byte, p unsafe.Pointer) (rest []byte, err error) {
	m.target.setZero(p)
	if rest, err = m.dec(src, p, 0); err != nil {
		m.target.setZero(p)
		return nil, fmt.Errorf("coder: decoding %s from its stored schema: %w", m.target.name, err)
	}
	return rest, nil
}

// ForFirstField returns a coder for the first field of a struct type. Only its Append method may be called, with a
// pointer to the struct.
func ForFirstField(t reflect.Type) (*Untyped, error) {
	field, err := ForType(t.Field(0).Type)
	if err != nil {
		return nil, err
	}
	clone := *field // the first field has the struct's address
	clone.pointerType = pointerTypeWord(t)
	return &clone, nil
}
