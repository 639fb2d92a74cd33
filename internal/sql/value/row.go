package value

import (
	"encoding/binary"
	"math/big"
	"strconv"
	"unsafe"
)

// A Row is an immutable list of values. It is a string, so it can be a key and needs no coder of its own.
//
// Each column has a slot of nine bytes: a tag and a little-endian word. Variable-length data follows the slots, and its
// word has the start and end offsets. The tags make a row readable without its types, as in traces.
type Row string

const slotBytes = 9

// The tags of slots. They are a stored format.
const (
	nullTag = iota
	boolTag
	intTag
	floatTag
	dateTag
	timestampTag
	timestampTZTag
	textTag
	jsonTag
	intervalTag         // the data has microseconds, days and months
	bigNumericTag       // the data has the scale and the digits
	numericTag    = 128 // plus the scale
)

var tags = [...]byte{
	Unknown: textTag, Bool: boolTag, SmallInt: intTag, Int: intTag, BigInt: intTag, Numeric: numericTag, Real: floatTag, Double: floatTag, Date: dateTag,
	Timestamp: timestampTag, TimestampTZ: timestampTZTag, Interval: intervalTag, Text: textTag, JSON: jsonTag, Array: jsonTag, Struct: jsonTag,
}

func word(s string) uint64 {
	_ = s[7]
	return uint64(s[0]) | uint64(s[1])<<8 | uint64(s[2])<<16 | uint64(s[3])<<24 | uint64(s[4])<<32 | uint64(s[5])<<40 | uint64(s[6])<<48 | uint64(s[7])<<56
}

// Word is [Row.Get] for a boolean, integer, floating-point number, date or timestamp.
func (r Row) Word(i int) Value {
	slot := string(r[slotBytes*i : slotBytes*i+slotBytes])
	return Value{N: int64(word(slot[1:])), Null: slot[0] == nullTag}
}

// Get returns column i. Text shares its memory with the row.
func (r Row) Get(i int) Value {
	slot := string(r[slotBytes*i : slotBytes*i+slotBytes])
	tag, w := slot[0], word(slot[1:])
	switch {
	case tag < textTag:
		return Value{N: int64(w), Null: tag == nullTag}
	case tag >= numericTag:
		return Value{N: int64(w), Aux: int32(tag - numericTag)}
	}
	data := string(r[w>>32 : uint32(w)])
	switch tag {
	case intervalTag:
		return OfInterval(int64(int32(word(data[8:])>>32)), int64(int32(word(data[8:]))), int64(word(data)))
	case bigNumericTag:
		if n, err := strconv.ParseInt(data[8:], 10, 64); err == nil {
			return Value{N: n, Aux: int32(word(data))}
		}
		return Value{S: data[8:], Aux: int32(word(data))}
	}
	return Value{S: data}
}

// GetOptional is like [Row.Get], but returns NULL if the row has no column i.
func (r Row) GetOptional(i int) Value {
	if i >= r.Len() {
		return Null
	}
	return r.Get(i)
}

// StartRow appends n NULL columns to b. The row starts at the old end of b, and is completed by [Set].
func StartRow(b []byte, n int) []byte { return append(b, make([]byte, slotBytes*n)...) }

// Set sets column i of the row that starts at b[start] and extends to the end of b. Columns must be set in order, so that
// equal rows have equal bytes.
func Set(b []byte, start, i int, k Kind, v Value) []byte {
	if v.Null {
		return b
	}
	tag, w := tags[k], uint64(v.N)
	if tag == numericTag && v.S == "" && v.Aux < 128 {
		tag += byte(v.Aux)
	} else if tag >= textTag {
		w = uint64(len(b)-start) << 32
		switch {
		case tag == intervalTag:
			b = binary.LittleEndian.AppendUint64(binary.LittleEndian.AppendUint64(b, uint64(v.N)), uint64(v.Months())<<32|uint64(uint32(v.Aux)))
		case tag == numericTag:
			tag, b = bigNumericTag, append(binary.LittleEndian.AppendUint64(b, uint64(v.Aux)), coefficient(v).String()...)
		default:
			b = append(b, v.S...)
		}
		if uint64(len(b)-start) >= 1<<31 {
			Fail("a row is larger than 2 GiB; select fewer or shorter values")
		}
		w |= uint64(len(b) - start)
	}
	slot := b[start+slotBytes*i:][:slotBytes]
	slot[0] = tag
	binary.LittleEndian.PutUint64(slot[1:], w)
	return b
}

// invalidWord is the word of a NULL slot that stands for a value which its source could not convert. It is a stored format.
const invalidWord = 1

// SetInvalid sets column i of a row to a value that could not be converted. [Row.Get] returns a NULL that [Value.IsInvalid].
func SetInvalid(row []byte, i int) { row[slotBytes*i+1] = invalidWord }

// IsInvalid reports whether a value that was read from a row is that of [SetInvalid].
func (v Value) IsInvalid() bool { return v.Null && v.N == invalidWord }

// omittedWord is the word of a NULL slot for a column that its source or an earlier version of the query has left out. Such a
// row is never stored.
const omittedWord = 2

// SetOmitted marks column i of a row as one that no query uses, so that [Row.Cells] does not show it as NULL.
func SetOmitted(row []byte, i int) { row[slotBytes*i+1] = omittedWord }

// IsOmitted reports whether column i is that of [SetOmitted].
func (r Row) IsOmitted(i int) bool {
	return r[slotBytes*i] == nullTag && r[slotBytes*i+1] == omittedWord
}

// Select returns the given columns of r. Those that r lacks, including negative ones, are omitted.
func (r Row) Select(columns []int) Row {
	width := r.Len()
	b := StartRow(nil, len(columns))
	for i, column := range columns {
		if column < 0 || column >= width {
			SetOmitted(b, i)
			continue
		}
		b = Set(b, 0, i, r.kindOf(column), r.Get(column))
	}
	return Row(b)
}

// CanHaveKind reports whether column i is NULL, or is encoded like a value of kind k.
func (r Row) CanHaveKind(i int, k Kind) bool {
	tag := r[slotBytes*i]
	return tag == nullTag || tag == tags[k] || k == Numeric && (tag >= numericTag || tag == bigNumericTag)
}

// SetWord is [Set] for a value that is not NULL and whose kind [Kind.IsWord].
func SetWord(row []byte, i int, k Kind, n int64) {
	slot := row[slotBytes*i:][:slotBytes]
	slot[0] = tags[k]
	binary.LittleEndian.PutUint64(slot[1:], uint64(n))
}

// SlotBytes returns the size of a row with the given number of columns, without its variable-length data.
func SlotBytes(columns int) int { return slotBytes * columns }

// MaxSlotScale is the largest scale of a numeric that needs no variable-length data.
const MaxSlotScale = 127

// WordTag returns the tag of a kind that [Kind.IsWord], or of numerics that fit in 64 bits with a scale up to MaxSlotScale.
func WordTag(k Kind, scale int32) byte { return tags[k] + byte(scale) }

// SetTagged sets the slot at the start of b to a word with a [WordTag].
func SetTagged(b []byte, tag byte, n int64) {
	slot := (*[slotBytes]byte)(b)
	slot[0] = tag
	binary.LittleEndian.PutUint64(slot[1:], uint64(n))
}

// SetNull sets column i of a row to NULL.
func SetNull(row []byte, i int) { SetTagged(row[slotBytes*i:], nullTag, 0) }

// SetText is [SetWord] for a text. It copies s to row[start:], which must follow the data of the earlier columns.
func SetText(row []byte, i, start int, s string) {
	end := start + copy(row[start:], s)
	slot := row[slotBytes*i:][:slotBytes]
	slot[0] = textTag
	binary.LittleEndian.PutUint64(slot[1:], uint64(start)<<32|uint64(end))
}

// RowOf returns the row of the given values, which have the given kinds.
func RowOf(kinds []Kind, values ...Value) Row {
	var scratch [256]byte
	b := StartRow(scratch[:0], len(values))
	for i, v := range values {
		b = Set(b, 0, i, kinds[i], v)
	}
	return Row(b)
}

// Len returns the number of columns. It takes linear time.
func (r Row) Len() int {
	n := 0
	for end := len(r); slotBytes*(n+1) <= end; n++ {
		if tag := r[slotBytes*n]; textTag <= tag && tag < numericTag {
			end = min(end, int(word(string(r[slotBytes*n+1:]))>>32))
		}
	}
	return n
}

// View returns b as a string without copying it. The caller must not retain the string beyond the next change to b.
func View(b []byte) string { return unsafe.String(unsafe.SliceData(b), len(b)) }

func coefficient(v Value) *big.Int {
	if v.S == "" {
		return big.NewInt(v.N)
	}
	n, _ := new(big.Int).SetString(v.S, 10)
	return n
}
