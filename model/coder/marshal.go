package coder

import (
	"encoding"
	"errors"
	"fmt"
	"reflect"
	"unsafe"

	"google.golang.org/protobuf/proto"
)

var (
	appenderType     = reflect.TypeFor[encoding.BinaryAppender]()
	marshalerType    = reflect.TypeFor[encoding.BinaryMarshaler]()
	unmarshalerType  = reflect.TypeFor[encoding.BinaryUnmarshaler]()
	protoMessageType = reflect.TypeFor[proto.Message]()
)

// marshalsItself reports whether t is encoded by its own binary marshaling methods.
func marshalsItself(t reflect.Type) bool {
	if t.Kind() == reflect.Pointer || t.Kind() == reflect.Interface {
		return false
	}
	p := reflect.PointerTo(t)
	return p.Implements(unmarshalerType) && !mayInheritMethods(t, unmarshalerType) &&
		(p.Implements(appenderType) && !mayInheritMethods(t, appenderType) ||
			p.Implements(marshalerType) && !mayInheritMethods(t, marshalerType))
}

// isProtoMessage reports whether a pointer to t is a protobuf message.
func isProtoMessage(t reflect.Type) bool {
	return t.Kind() != reflect.Interface && reflect.PointerTo(t).Implements(protoMessageType) && !mayInheritMethods(t, protoMessageType)
}

// mayInheritMethods reports whether t may have the methods of iface from an embedded field.
func mayInheritMethods(t, iface reflect.Type) bool {
	if t.Kind() != reflect.Struct {
		return false
	}
	for i := range t.NumField() {
		f := t.Field(i)
		if f.Anonymous && (f.Type.Implements(iface) || reflect.PointerTo(f.Type).Implements(iface)) {
			return true
		}
	}
	return false
}

// compileSelfMarshaling compiles a type that marshals itself.
func compileSelfMarshaling(c *codec, t reflect.Type) {
	c.node.kind, c.node.name = kindBinary, qualifiedName(t)
	c.minSize = 1
	p := reflect.PointerTo(t)
	if p.Implements(appenderType) && !mayInheritMethods(t, appenderType) {
		c.enc = encodeBinary(t, appendBinary)
	} else {
		c.enc = encodeBinary(t, marshalBinary)
	}
	c.dec = decodeBinary(t)
}

func encodeBinary(t reflect.Type, call func(dst []byte, v any) ([]byte, error)) encodeFunc {
	return func(dst []byte, p unsafe.Pointer, _ int) ([]byte, error) {
		start := len(dst)
		dst, err := call(append(dst, 0), reflect.NewAt(t, p).Interface())
		if err != nil {
			return nil, err
		}
		return writeLengthPrefix(dst, start, 0), nil
	}
}

var errAppendShrank = errors.New("returned a slice shorter than its argument")

func appendBinary(dst []byte, v any) (out []byte, err error) {
	defer wrapUserError("AppendBinary", &err)
	out, err = v.(encoding.BinaryAppender).AppendBinary(dst)
	if err == nil && len(out) < len(dst) {
		err = errAppendShrank
	}
	return out, err
}

func marshalBinary(dst []byte, v any) (out []byte, err error) {
	defer wrapUserError("MarshalBinary", &err)
	data, err := v.(encoding.BinaryMarshaler).MarshalBinary()
	return append(dst, data...), err
}

func decodeBinary(t reflect.Type) decodeFunc {
	return func(src []byte, p unsafe.Pointer, _ int) ([]byte, error) {
		n, src, err := readCheckedLength(src)
		if err != nil {
			return nil, err
		}
		v := reflect.NewAt(t, p)
		v.Elem().SetZero()
		if err := unmarshalBinary(src[:n:n], v.Interface()); err != nil {
			return nil, err
		}
		return src[n:], nil
	}
}

func unmarshalBinary(src []byte, v any) (err error) {
	defer wrapUserError("UnmarshalBinary", &err)
	return v.(encoding.BinaryUnmarshaler).UnmarshalBinary(src)
}

// compileProtoMessage compiles a pointer to a protobuf message.
func (b *codecBuilder) compileProtoMessage(c *codec, t reflect.Type, path string) {
	name, err := protoMessageName(t)
	if err != nil {
		b.rejectType(path, dynamicProtoReason(t))
		return
	}
	c.node.kind, c.node.name = kindProto, name
	c.minSize, c.enc, c.dec = 1, encodeProtoMessage(t.Elem()), decodeProtoMessage(t.Elem())
}

// protoMessageName returns the name in a message's descriptor. A message whose fields are known
// only at run time has none.
func protoMessageName(t reflect.Type) (name string, err error) {
	defer wrapUserError("ProtoReflect", &err)
	d := reflect.New(t.Elem()).Interface().(proto.Message).ProtoReflect().Descriptor()
	if d == nil {
		return "", errors.New("no descriptor")
	}
	return string(d.FullName()), nil
}

func encodeProtoMessage(t reflect.Type) encodeFunc {
	return func(dst []byte, p unsafe.Pointer, _ int) ([]byte, error) {
		q := *(*unsafe.Pointer)(p)
		start := len(dst)
		dst = append(dst, 0)
		if q == nil {
			return dst, nil
		}
		dst, err := marshalProtoMessage(dst, reflect.NewAt(t, q).Interface())
		if err != nil {
			return nil, err
		}
		return writeLengthPrefix(dst, start, 1), nil
	}
}

func marshalProtoMessage(dst []byte, v any) (out []byte, err error) {
	defer wrapUserError("protobuf", &err)
	return proto.MarshalOptions{Deterministic: true}.MarshalAppend(dst, v.(proto.Message))
}

func decodeProtoMessage(t reflect.Type) decodeFunc {
	return func(src []byte, p unsafe.Pointer, _ int) ([]byte, error) {
		n, src, err := readNilableLen(src, 1)
		if err != nil {
			return nil, err
		}
		if n < 0 {
			*(*unsafe.Pointer)(p) = nil
			return src, nil
		}
		v := reflect.New(t)
		if err := unmarshalProtoMessage(src[:n:n], v.Interface()); err != nil {
			return nil, err
		}
		*(*unsafe.Pointer)(p) = v.UnsafePointer()
		return src[n:], nil
	}
}

func unmarshalProtoMessage(src []byte, v any) (err error) {
	defer wrapUserError("protobuf", &err)
	return proto.Unmarshal(src, v.(proto.Message))
}

// wrapUserError converts a panic or error from a marshaling method into an error that names the method. It must be
// deferred directly.
func wrapUserError(name string, err *error) {
	if r := recover(); r != nil {
		if cause, ok := r.(error); ok {
			*err = fmt.Errorf("%s panicked: %w", name, cause)
		} else {
			*err = fmt.Errorf("%s panicked: %v", name, r)
		}
		return
	}
	if *err != nil {
		*err = fmt.Errorf("%s: %w", name, *err)
	}
}

// qualifiedName returns a type's name with its full import path, as stored in schemas.
func qualifiedName(t reflect.Type) string {
	return t.PkgPath() + "." + t.Name()
}
