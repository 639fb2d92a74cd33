package coder

import (
	"encoding/binary"
	"reflect"
	"sync/atomic"
	"time"
	"unsafe"
)

// scalarCodec returns the codec of a scalar kind.
func scalarCodec(k reflect.Kind) codec {
	switch k {
	case reflect.Bool:
		return newScalarCodec(kindBool, 1, encodeBool, decodeBool)
	case reflect.Int:
		return newScalarCodec(kindInt64, 1, encodeInt[int], decodeInt[int])
	case reflect.Int8:
		return newScalarCodec(kindInt8, 1, encodeInt[int8], decodeInt[int8])
	case reflect.Int16:
		return newScalarCodec(kindInt16, 1, encodeInt[int16], decodeInt[int16])
	case reflect.Int32:
		return newScalarCodec(kindInt32, 1, encodeInt[int32], decodeInt[int32])
	case reflect.Int64:
		return newScalarCodec(kindInt64, 1, encodeInt[int64], decodeInt[int64])
	case reflect.Uint:
		return newScalarCodec(kindUint64, 1, encodeUint[uint], decodeUint[uint])
	case reflect.Uint8:
		return newScalarCodec(kindUint8, 1, encodeUint[uint8], decodeUint[uint8])
	case reflect.Uint16:
		return newScalarCodec(kindUint16, 1, encodeUint[uint16], decodeUint[uint16])
	case reflect.Uint32:
		return newScalarCodec(kindUint32, 1, encodeUint[uint32], decodeUint[uint32])
	case reflect.Uint64:
		return newScalarCodec(kindUint64, 1, encodeUint[uint64], decodeUint[uint64])
	case reflect.Float32:
		return newScalarCodec(kindFloat32, 4, encodeFloat32, decodeFloat32)
	case reflect.Float64:
		return newScalarCodec(kindFloat64, 8, encodeFloat64, decodeFloat64)
	case reflect.Complex64:
		return newScalarCodec(kindComplex64, 8, encodeComplex(encodeFloat32, 4), decodeComplex(decodeFloat32, 4))
	case reflect.Complex128:
		return newScalarCodec(kindComplex128, 16, encodeComplex(encodeFloat64, 8), decodeComplex(decodeFloat64, 8))
	case reflect.String:
		return newScalarCodec(kindString, 1, encodeString, decodeString)
	default:
		panic("coder: not a scalar kind: " + k.String())
	}
}

func newScalarCodec(k typeKind, minSize int, enc encodeFunc, dec decodeFunc) codec {
	return codec{enc: enc, dec: dec, minSize: minSize, node: &schemaNode{kind: k}}
}

func encodeBool(dst []byte, p unsafe.Pointer, _ int) ([]byte, error) {
	if *(*bool)(p) {
		return append(dst, 1), nil
	}
	return append(dst, 0), nil
}

func decodeBool(src []byte, p unsafe.Pointer, _ int) ([]byte, error) {
	set, rest, err := readBool(src)
	if err != nil {
		return nil, err
	}
	*(*bool)(p) = set
	return rest, nil
}

func readBool(src []byte) (set bool, rest []byte, err error) {
	switch {
	case len(src) == 0:
		return false, nil, errTruncated
	case src[0] > 1:
		return false, nil, errInvalidBool
	}
	return src[0] == 1, src[1:], nil
}

func encodeInt[I int | int8 | int16 | int32 | int64](dst []byte, p unsafe.Pointer, _ int) ([]byte, error) {
	return appendUvarint(dst, zigzag(int64(*(*I)(p)))), nil
}

func decodeInt[I int | int8 | int16 | int32 | int64](src []byte, p unsafe.Pointer, _ int) ([]byte, error) {
	u, rest, err := uvarint(src)
	if err != nil {
		return nil, err
	}
	i := unzigzag(u)
	if int64(I(i)) != i {
		return nil, errNumberOutOfRange
	}
	*(*I)(p) = I(i)
	return rest, nil
}

func encodeUint[U uint | uint8 | uint16 | uint32 | uint64](dst []byte, p unsafe.Pointer, _ int) ([]byte, error) {
	return appendUvarint(dst, uint64(*(*U)(p))), nil
}

func decodeUint[U uint | uint8 | uint16 | uint32 | uint64](src []byte, p unsafe.Pointer, _ int) ([]byte, error) {
	u, rest, err := uvarint(src)
	if err != nil {
		return nil, err
	}
	if uint64(U(u)) != u {
		return nil, errNumberOutOfRange
	}
	*(*U)(p) = U(u)
	return rest, nil
}

// Floats are encoded as their bits, which preserves NaN payloads and signed zeros.

func encodeFloat32(dst []byte, p unsafe.Pointer, _ int) ([]byte, error) {
	return binary.LittleEndian.AppendUint32(dst, *(*uint32)(p)), nil
}

func decodeFloat32(src []byte, p unsafe.Pointer, _ int) ([]byte, error) {
	if len(src) < 4 {
		return nil, errTruncated
	}
	*(*uint32)(p) = binary.LittleEndian.Uint32(src)
	return src[4:], nil
}

func encodeFloat64(dst []byte, p unsafe.Pointer, _ int) ([]byte, error) {
	return binary.LittleEndian.AppendUint64(dst, *(*uint64)(p)), nil
}

func decodeFloat64(src []byte, p unsafe.Pointer, _ int) ([]byte, error) {
	if len(src) < 8 {
		return nil, errTruncated
	}
	*(*uint64)(p) = binary.LittleEndian.Uint64(src)
	return src[8:], nil
}

// encodeComplex encodes a complex number as its two parts.
func encodeComplex(part encodeFunc, size uintptr) encodeFunc {
	return func(dst []byte, p unsafe.Pointer, depth int) ([]byte, error) {
		dst, _ = part(dst, p, depth)
		return part(dst, unsafe.Add(p, size), depth)
	}
}

func decodeComplex(part decodeFunc, size uintptr) decodeFunc {
	return func(src []byte, p unsafe.Pointer, depth int) ([]byte, error) {
		src, err := part(src, p, depth)
		if err != nil {
			return nil, err
		}
		return part(src, unsafe.Add(p, size), depth)
	}
}

func encodeString(dst []byte, p unsafe.Pointer, _ int) ([]byte, error) {
	s := *(*string)(p)
	return append(appendUvarint(dst, uint64(len(s))), s...), nil
}

func decodeString(src []byte, p unsafe.Pointer, _ int) ([]byte, error) {
	n, rest, err := readCheckedLength(src)
	if err != nil {
		return nil, err
	}
	*(*string)(p) = string(rest[:n])
	return rest[n:], nil
}

func encodeBytes(dst []byte, p unsafe.Pointer, _ int) ([]byte, error) {
	b := *(*[]byte)(p)
	if b == nil {
		return append(dst, 0), nil
	}
	return append(appendUvarint(dst, uint64(len(b))+1), b...), nil
}

func decodeBytes(src []byte, p unsafe.Pointer, _ int) ([]byte, error) {
	n, rest, err := readNilableLen(src, 1)
	if err != nil {
		return nil, err
	}
	if n < 0 {
		*(*[]byte)(p) = nil
		return rest, nil
	}
	b := make([]byte, n)
	copy(b, rest)
	*(*[]byte)(p) = b
	return rest[n:], nil
}

func encodeTime(dst []byte, p unsafe.Pointer, _ int) ([]byte, error) {
	t := (*time.Time)(p)
	_, offset := t.Zone()
	if offset != int(int32(offset)) {
		return nil, errTimeOutOfRange
	}
	dst = appendUvarint(dst, zigzag(t.Unix()))
	dst = appendUvarint(dst, uint64(t.Nanosecond()))
	return appendUvarint(dst, zigzag(int64(offset))), nil
}

func decodeTime(src []byte, p unsafe.Pointer, _ int) ([]byte, error) {
	seconds, src, err := uvarint(src)
	if err != nil {
		return nil, err
	}
	nanos, src, err := uvarint(src)
	if err != nil {
		return nil, err
	}
	offset, src, err := uvarint(src)
	if err != nil {
		return nil, err
	}
	offsetSeconds := unzigzag(offset)
	if nanos >= uint64(time.Second) || offsetSeconds != int64(int32(offsetSeconds)) {
		return nil, errTimeOutOfRange
	}
	*(*time.Time)(p) = time.Unix(unzigzag(seconds), int64(nanos)).In(zoneForOffset(int(offsetSeconds)))
	return src, nil
}

// fixedZoneCache caches the zones with quarter-hour offsets of up to a day, which covers all real ones, so that decoding a
// time does not allocate.
var fixedZoneCache [2*24*4 + 1]atomic.Pointer[time.Location]

func zoneForOffset(offsetSeconds int) *time.Location {
	const quarter = 15 * 60
	if offsetSeconds == 0 {
		return time.UTC
	}
	i := offsetSeconds/quarter + len(fixedZoneCache)/2
	if offsetSeconds%quarter != 0 || i < 0 || i >= len(fixedZoneCache) {
		return time.FixedZone("", offsetSeconds)
	}
	if z := fixedZoneCache[i].Load(); z != nil {
		return z
	}
	fixedZoneCache[i].CompareAndSwap(nil, time.FixedZone("", offsetSeconds))
	return fixedZoneCache[i].Load()
}
