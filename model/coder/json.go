package coder

import (
	"bytes"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"strconv"
	"time"
	"unicode/utf16"
	"unicode/utf8"
	"unsafe"
)

// AppendJSON decodes one value from the start of src, using only the schema, and appends the value to dst as JSON. It
// also returns the unread bytes of src. Values that have no JSON equivalent are written as follows:
//
//	[]byte, [N]byte, invalid UTF-8   {"base64": "…"}
//	self-marshaling type, protobuf   {"opaque": "type name", "base64": "…"}
//	map without UTF-8 string keys    [{"key": …, "value": …}]
//	time.Time                        a string in RFC 3339 format
//	NaN and infinities               "NaN", "+Inf", "-Inf"
//	complex number                   [real, imaginary]
//
// Unprintable characters are escaped, so the result is safe for a terminal.
func (s *Schema) AppendJSON(dst, src []byte) (out, rest []byte, err error) {
	if s == nil || s.root == nil {
		return dst, nil, errors.New("coder: the schema is empty")
	}
	w := jsonWriter{out: dst, src: src}
	if err := w.writeValue(s.root, 0); err != nil {
		return dst, nil, fmt.Errorf("coder: decoding by schema: %w", err)
	}
	return w.out, w.src, nil
}

// A jsonWriter converts the encoding in src to JSON.
type jsonWriter struct {
	out, src         []byte
	zeroSizeElements int // number of zero-size elements so far, which the input size does not bound
}

// maxZeroSizeJSONElements limits the number of elements in a value that encode to zero bytes. Such elements take no space in the
// input, but do in the JSON output.
const maxZeroSizeJSONElements = 1 << 24

func (w *jsonWriter) writeRaw(s string) { w.out = append(w.out, s...) }

func (w *jsonWriter) readBytes(n int) (b []byte, err error) {
	if n > len(w.src) {
		return nil, errTruncated
	}
	b, w.src = w.src[:n], w.src[n:]
	return b, nil
}

func (w *jsonWriter) writeValue(n *schemaNode, depth int) (err error) {
	if depth >= maxDepth {
		return errTooDeep
	}
	switch n.kind {
	case kindBool:
		var set bool
		set, w.src, err = readBool(w.src)
		w.out = strconv.AppendBool(w.out, set)
	case kindInt8, kindInt16, kindInt32, kindInt64:
		var u uint64
		u, w.src, err = uvarint(w.src)
		w.out = strconv.AppendInt(w.out, unzigzag(u), 10)
	case kindUint8, kindUint16, kindUint32, kindUint64:
		var u uint64
		u, w.src, err = uvarint(w.src)
		w.out = strconv.AppendUint(w.out, u, 10)
	case kindFloat32:
		return w.writeFloat(32)
	case kindFloat64:
		return w.writeFloat(64)
	case kindComplex64:
		return w.writeList(2, func() error { return w.writeFloat(32) })
	case kindComplex128:
		return w.writeList(2, func() error { return w.writeFloat(64) })
	case kindTime:
		var t time.Time
		w.src, err = decodeTime(w.src, unsafe.Pointer(&t), 0)
		w.out = append(t.AppendFormat(append(w.out, '"'), time.RFC3339Nano), '"')
	case kindString, kindBinary:
		var size int
		if size, w.src, err = readCheckedLength(w.src); err == nil {
			err = w.writeBytes(n, size)
		}
	case kindPointer:
		var set bool
		if set, w.src, err = readBool(w.src); set {
			return w.writeValue(n.elem, depth+1)
		}
		w.writeRaw("null")
	case kindArray:
		if n.elem.kind == kindUint8 {
			return w.writeBytes(n, n.length)
		}
		return w.writeList(n.length, func() error { return w.writeValue(n.elem, depth+1) })
	case kindStruct:
		return w.writeFields(n, depth)
	default:
		return w.writeNilable(n, depth)
	}
	return err
}

// writeNilable writes a value whose encoding starts with its length plus one.
func (w *jsonWriter) writeNilable(n *schemaNode, depth int) (err error) {
	var size int
	size, w.src, err = readNilableLen(w.src, 0)
	switch {
	case err != nil:
		return err
	case size < 0:
		w.writeRaw("null")
		return nil
	case n.kind == kindSlice:
		return w.writeList(size, func() error { return w.writeValue(n.elem, depth+1) })
	case n.kind == kindMap:
		return w.writeMapEntries(n, size, depth)
	}
	return w.writeBytes(n, size)
}

func (w *jsonWriter) writeFloat(bits int) error {
	b, err := w.readBytes(bits / 8)
	if err != nil {
		return err
	}
	f := float64(math.Float32frombits(binary.LittleEndian.Uint32(b)))
	if bits == 64 {
		f = math.Float64frombits(binary.LittleEndian.Uint64(b))
	}
	switch abs := math.Abs(f); {
	case math.IsNaN(f) || math.IsInf(f, 0):
		w.writeRaw(`"` + strconv.FormatFloat(f, 'g', -1, bits) + `"`)
	case abs >= 1e-6 && abs < 1e21:
		w.out = strconv.AppendFloat(w.out, f, 'f', -1, bits)
	default:
		w.out = strconv.AppendFloat(w.out, f, 'g', -1, bits)
	}
	return nil
}

func (w *jsonWriter) writeBytes(n *schemaNode, size int) error {
	b, err := w.readBytes(size)
	if n.kind == kindString && utf8.Valid(b) {
		w.out = appendJSONString(w.out, string(b))
		return err
	}
	if w.writeRaw("{"); n.name != "" {
		w.out = append(appendJSONString(append(w.out, `"opaque":`...), n.name), ',')
	}
	w.out = append(base64.StdEncoding.AppendEncode(append(w.out, `"base64":"`...), b), `"}`...)
	return err
}

func (w *jsonWriter) writeList(size int, element func() error) error {
	w.writeRaw("[")
	for i := range size {
		if i > 0 {
			w.writeRaw(",")
		}
		before := len(w.src)
		if err := element(); err != nil {
			return wrapWithIndex(i, err)
		}
		if len(w.src) == before {
			if w.zeroSizeElements++; w.zeroSizeElements > maxZeroSizeJSONElements {
				return fmt.Errorf("more than %d zero-size elements", maxZeroSizeJSONElements)
			}
		}
	}
	w.writeRaw("]")
	return nil
}

func (w *jsonWriter) writeFields(n *schemaNode, depth int) error {
	w.writeRaw("{")
	for i, f := range n.fields {
		if i > 0 {
			w.writeRaw(",")
		}
		w.out = append(appendJSONString(w.out, f.name), ':')
		if err := w.writeValue(f.node, depth+1); err != nil {
			return wrapWithField(f.name, err)
		}
	}
	w.writeRaw("}")
	return nil
}

// writeMapEntries writes a map as a list of entries, and then rewrites it as an object if all keys are JSON strings.
func (w *jsonWriter) writeMapEntries(n *schemaNode, size, depth int) error {
	const beforeKey, beforeValue = `{"key":`, `,"value":`
	start, object := len(w.out), n.key.kind == kindString
	var bounds [][3]int // of each entry: start of the key, end of the key, end of the value
	err := w.writeList(size, func() error {
		w.writeRaw(beforeKey)
		key := len(w.out)
		if err := w.writeValue(n.key, depth+1); err != nil {
			return err
		}
		end := len(w.out)
		w.writeRaw(beforeValue)
		err := w.writeValue(n.elem, depth+1)
		if object = object && w.out[key] == '"'; object {
			bounds = append(bounds, [3]int{key - start, end - start, len(w.out) - start})
		}
		w.writeRaw("}")
		return err
	})
	if err != nil || !object {
		return err
	}
	list := bytes.Clone(w.out[start:])
	w.out = append(w.out[:start], '{')
	for i, b := range bounds {
		if i > 0 {
			w.writeRaw(",")
		}
		w.out = append(append(append(w.out, list[b[0]:b[1]]...), ':'), list[b[1]+len(beforeValue):b[2]]...)
	}
	w.writeRaw("}")
	return nil
}

// appendJSONString appends s, which must be valid UTF-8.
func appendJSONString(dst []byte, s string) []byte {
	dst = append(dst, '"')
	for _, r := range s {
		switch {
		case r == '"' || r == '\\':
			dst = append(dst, '\\', byte(r))
		case r == '\n':
			dst = append(dst, `\n`...)
		case strconv.IsPrint(r):
			dst = utf8.AppendRune(dst, r)
		default:
			for _, unit := range utf16.AppendRune(nil, r) {
				dst = fmt.Appendf(dst, `\u%04x`, unit)
			}
		}
	}
	return append(dst, '"')
}
