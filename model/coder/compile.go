package coder

import (
	"reflect"
	"sync"
	"unsafe"

	"github.com/millrace/millrace/internal/util/typename"
)

// An encodeFunc appends the encoding of the value at p. A decodeFunc reads one value from src into the memory at p,
// overwriting all of it, and returns the remaining bytes. Neither retains the slice or the pointer. The depth is the
// nesting level within recursive types.
type (
	encodeFunc func(dst []byte, p unsafe.Pointer, depth int) ([]byte, error)
	decodeFunc func(src []byte, p unsafe.Pointer, depth int) ([]byte, error)
)

// A codec holds the encode and decode functions of one type. It is immutable once compilation has finished.
type codec struct {
	enc       encodeFunc // nil until the type is compiled
	dec       decodeFunc
	minSize   int           // minimum encoded size; 0 only if every encoding is empty
	node      *schemaNode   // the type in the schema
	fields    []structField // set for a struct
	inlinable bool          // the fields may be inlined into an enclosing struct
}

// A codecMode specifies whether a type is compiled as a value, a map key or an element key. Each mode accepts fewer
// types than the one before it.
type codecMode uint8

const (
	asValue  codecMode = iota
	asMapKey           // the key of a map inside a value
	asKey
)

// A codecRequest is a type and mode to compile.
type codecRequest struct {
	typ  reflect.Type
	mode codecMode
}

// codecCache caches the codec or error of each request.
var codecCache sync.Map

func codecOf(r codecRequest) (*codec, error) {
	found, ok := codecCache.Load(r)
	if !ok {
		b := codecBuilder{codecsByRequest: map[codecRequest]*codec{}}
		var result any = b.compile(r.typ, r.mode, "")
		if len(b.unsupportedTypes) > 0 {
			result = &RefusedError{Type: r.typ, Key: r.mode == asKey, Refused: b.unsupportedTypes}
		}
		found, _ = codecCache.LoadOrStore(r, result)
	}
	if err, ok := found.(*RefusedError); ok {
		return nil, err
	}
	return found.(*codec), nil
}

// A codecBuilder compiles one type and its components. It continues after an unsupported component, so that all such
// components are reported, but the resulting codec is then unusable.
type codecBuilder struct {
	codecsByRequest    map[codecRequest]*codec
	unsupportedTypes   []Refusal
	checkEncodableOnly bool // only tests whether a type can be encoded structurally; ignores tags
}

func (b *codecBuilder) rejectType(path string, r unsupportedReason) {
	b.unsupportedTypes = append(b.unsupportedTypes, Refusal{Path: path, What: r.problem, Fix: r.remedy})
}

// compile returns the codec of a type. It compiles each named type once, so recursion terminates and unsupported
// fields are reported once.
func (b *codecBuilder) compile(t reflect.Type, m codecMode, path string) *codec {
	if r, bad := checkSupported(t, m); bad {
		b.rejectType(path, r)
		return &codec{minSize: 1, node: &schemaNode{}}
	}
	c := &codec{node: &schemaNode{}}
	if t.Name() != "" {
		r := codecRequest{t, m}
		if known, ok := b.codecsByRequest[r]; ok && known.enc == nil {
			return recursiveCodec(known, t)
		} else if ok {
			return known
		}
		b.codecsByRequest[r] = c
	}
	if marshalsItself(t) && t != timeType && usesOwnMarshaling(t, m) {
		compileSelfMarshaling(c, t)
	} else {
		b.compileByKind(c, t, m, path)
	}
	return c
}

// compileByKind compiles a type by its structure.
func (b *codecBuilder) compileByKind(c *codec, t reflect.Type, m codecMode, path string) {
	switch t.Kind() {
	case reflect.Struct:
		if isTime(t) {
			*c = newScalarCodec(kindTime, 3, encodeTime, decodeTime)
			return
		}
		b.compileStruct(c, t, m, path)
	case reflect.Pointer:
		if isProtoMessage(t.Elem()) {
			b.compileProtoMessage(c, t, path)
			return
		}
		b.compilePointer(c, t, m, path)
	case reflect.Array:
		b.compileArray(c, t, m, path)
	case reflect.Slice:
		b.compileSlice(c, t, m, path)
	case reflect.Map:
		b.compileMap(c, t, m, path)
	default:
		*c = scalarCodec(t.Kind())
	}
}

// recursiveCodec returns an indirect codec for a recursive type that is still being compiled. Every type cycle
// contains such a codec, which enforces the depth limit.
func recursiveCodec(c *codec, t reflect.Type) *codec {
	if c.node.label == "" {
		c.node.label = sanitizeTypeLabel(typename.Of(t))
	}
	return &codec{
		node: c.node,
		// Recursion requires a pointer, slice or map, each of which encodes to at least one byte.
		minSize: 1,
		enc: func(dst []byte, p unsafe.Pointer, depth int) ([]byte, error) {
			if depth >= maxDepth {
				return nil, errTooDeep
			}
			return c.enc(dst, p, depth+1)
		},
		dec: func(src []byte, p unsafe.Pointer, depth int) ([]byte, error) {
			if depth >= maxDepth {
				return nil, errTooDeep
			}
			return c.dec(src, p, depth+1)
		},
	}
}

// usesOwnMarshaling reports whether a self-marshaling type is encoded by its own methods. A key is encoded structurally
// if possible, because == compares its structure.
func usesOwnMarshaling(t reflect.Type, m codecMode) bool {
	if m == asValue {
		return true
	}
	if _, bad := checkStructurallyEncodable(t, m); bad {
		return true // checkSupported has accepted its methods
	}
	probe := codecBuilder{codecsByRequest: map[codecRequest]*codec{}, checkEncodableOnly: true}
	probe.compileByKind(&codec{node: &schemaNode{}}, t, m, "")
	return len(probe.unsupportedTypes) > 0 && t.Comparable()
}
