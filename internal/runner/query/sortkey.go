package query

import (
	"encoding/binary"
	"reflect"
	"strings"
	"unsafe"

	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/model/coder"
)

// This file encodes keys as sort keys: byte strings in the order of [CompareFunc]. They are stored in checkpoints, so
// the encoding must not change.

// A sortKeyEncoder appends the sort key of the value that p points to.
type sortKeyEncoder func(dst []byte, p unsafe.Pointer) []byte

// SortKeyEncoder returns the order-preserving encoder for keys of type t.
func SortKeyEncoder(t reflect.Type) backend.SortKeyEncoder {
	r := sortKeyEncoderFor(t)
	return func(dst []byte, key any) []byte { return r(dst, reflect.ValueOf(key).UnsafePointer()) }
}

// A number is encoded as one byte for sign and length, followed by its significant bytes.
func appendSigned[T int | int8 | int16 | int32 | int64](dst []byte, p unsafe.Pointer) []byte {
	n := int64(*(*T)(p))
	if n >= 0 {
		return appendNumber(dst, uint64(n), 0)
	}
	return appendNumber(dst, uint64(^n), 0xFF)
}

func appendUnsigned[T uint | uint8 | uint16 | uint32 | uint64 | uintptr](dst []byte, p unsafe.Pointer) []byte {
	return appendNumber(dst, uint64(*(*T)(p)), 0)
}

func appendNumber(dst []byte, n uint64, flip byte) []byte {
	var all [8]byte
	binary.BigEndian.PutUint64(all[:], n)
	digits := all[:]
	for len(digits) > 0 && digits[0] == 0 {
		digits = digits[1:]
	}
	dst = append(dst, (0x80+byte(len(digits)))^flip)
	for _, d := range digits {
		dst = append(dst, d^flip)
	}
	return dst
}

// appendStringPrefix appends the common sort key prefix of all strings that start with s.
func appendStringPrefix(dst []byte, s string) []byte {
	return append(dst, strings.ReplaceAll(s, "\x00", "\x00\xFF")...)
}

func appendString(dst []byte, s string) []byte { return append(appendStringPrefix(dst, s), 0, 0) }

var scalarSortKeyEncoders = map[reflect.Kind]sortKeyEncoder{
	reflect.String: func(dst []byte, p unsafe.Pointer) []byte { return appendString(dst, *(*string)(p)) },
	reflect.Bool:   appendUnsigned[uint8], reflect.Uintptr: appendUnsigned[uintptr],
	reflect.Int: appendSigned[int], reflect.Int8: appendSigned[int8], reflect.Int16: appendSigned[int16], reflect.Int32: appendSigned[int32], reflect.Int64: appendSigned[int64],
	reflect.Uint: appendUnsigned[uint], reflect.Uint8: appendUnsigned[uint8], reflect.Uint16: appendUnsigned[uint16], reflect.Uint32: appendUnsigned[uint32], reflect.Uint64: appendUnsigned[uint64],
}

// sortKeyEncoderFor must be consistent with compareFuncFor.
func sortKeyEncoderFor(t reflect.Type) sortKeyEncoder {
	if r, ok := scalarSortKeyEncoders[t.Kind()]; ok {
		return r
	}
	parts, ok := keyComponentsOf(t)
	if !ok {
		keys, _ := coder.ForKeyType(t) // t is ordered, so it is a valid key type
		return func(dst []byte, p unsafe.Pointer) []byte {
			b, _ := keys.Append(nil, reflect.NewAt(t, p).Interface()) // the error is reported when the key itself is encoded
			return appendString(dst, string(b))
		}
	}
	rankers := make([]sortKeyEncoder, len(parts))
	for i, part := range parts {
		rankers[i] = sortKeyEncoderFor(part.t)
	}
	return func(dst []byte, p unsafe.Pointer) []byte {
		for i, r := range rankers {
			dst = r(dst, unsafe.Add(p, parts[i].offset))
		}
		return dst
	}
}
