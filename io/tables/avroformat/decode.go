package avroformat

import (
	"encoding/binary"
	"encoding/json"
	"fmt"
	"math"
	"strconv"
	"strings"

	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/io/tables/internal/logical"
	"github.com/millrace/millrace/io/tables/internal/schemas"
)

const (
	// maxDepth limits the nesting of recursive types.
	maxDepth = 1000
	// maxEmptyElements limits the elements that take no bytes, such as nulls, whose count the data's size does not bound.
	maxEmptyElements = 1 << 20
)

// AppendJSON implements [schemas.Codec].
func (c codec) AppendJSON(b, data []byte) (_ []byte, _ *schemas.Shape, err error) {
	defer value.Catch(&err)
	r := newReader(data)
	b = r.value(b, c.root, 0)
	if len(r.rest) > 0 {
		return nil, nil, fmt.Errorf("%d bytes are left after the value", len(r.rest))
	}
	return b, c.shape, r.mismatch
}

// A reader consumes Avro's binary encoding. It calls [value.Fail] for invalid data.
type reader struct {
	rest         []byte
	elementsLeft int64
	// mismatch is the error for the first changed value that the table does not accept.
	mismatch error
}

func newReader(data []byte) reader {
	return reader{rest: data, elementsLeft: int64(len(data)) + maxEmptyElements}
}

func (r *reader) reportChange(n *node, problem, remedy string) {
	if r.mismatch == nil {
		r.mismatch = n.onChange(n.field, false, problem, remedy)
	}
}

func (r *reader) long() int64 {
	n, size := binary.Varint(r.rest)
	if size <= 0 {
		value.Fail("a number is truncated or too long")
	}
	r.rest = r.rest[size:]
	return n
}

func (r *reader) take(size int64) []byte {
	if size < 0 || size > int64(len(r.rest)) {
		value.Fail("a value has %d bytes, but %d are left", size, len(r.rest))
	}
	data := r.rest[:size]
	r.rest = r.rest[size:]
	return data
}

func (r *reader) bytes() []byte { return r.take(r.long()) }

// binary reads a value of the kind bytes or fixed.
func (r *reader) binary(n *node) []byte {
	if n.kind == fixedKind {
		return r.take(int64(n.Size))
	}
	return r.bytes()
}

func (r *reader) index(choices int) int {
	i := r.long()
	if i < 0 || i >= int64(choices) {
		value.Fail("invalid index %d in a union or enum of size %d", i, choices)
	}
	return int(i)
}

func (r *reader) value(b []byte, n *node, depth int) []byte {
	if depth > maxDepth {
		value.Fail("the value has more than %d levels", maxDepth)
	}
	switch n.kind {
	case nullKind:
		return append(b, "null"...)
	case booleanKind:
		return strconv.AppendBool(b, r.take(1)[0] == 1)
	case intKind, longKind:
		if n.time.Unit != 0 {
			units := r.long()
			if logical.LosesMonths(n.connectName, units) {
				r.reportChange(n, logical.MonthsProblem, logical.MonthsRemedy)
			}
			return n.time.Append(b, units)
		}
		return strconv.AppendInt(b, r.long(), 10)
	case floatKind:
		return logical.AppendFloat(b, float64(math.Float32frombits(binary.LittleEndian.Uint32(r.take(4)))), 32)
	case doubleKind:
		return logical.AppendFloat(b, math.Float64frombits(binary.LittleEndian.Uint64(r.take(8))), 64)
	case stringKind:
		text := r.bytes()
		if n.meaning == embeddedJSON && json.Valid(text) { // Debezium's placeholder is not valid, and stays a string
			document := strings.TrimSpace(value.View(text))
			if document == "null" {
				r.reportChange(n, logical.JSONNullProblem, logical.JSONNullRemedy)
			}
			return append(b, document...)
		}
		return value.AppendQuoted(b, value.View(text))
	case bytesKind, fixedKind:
		return appendBytes(b, n, r.binary(n))
	case enumKind:
		return value.AppendQuoted(b, n.Symbols[r.index(len(n.Symbols))])
	case unionKind:
		return r.value(b, n.children[r.index(len(n.children))], depth+1)
	case arrayKind:
		return append(r.elements(append(b, '['), n, depth), ']')
	case mapKind:
		return append(r.elements(append(b, '{'), n, depth), '}')
	}
	return r.record(b, n, depth)
}

func (r *reader) record(b []byte, n *node, depth int) []byte {
	if n.meaning == variableDecimal {
		scale := r.long()
		return logical.AppendDecimal(b, r.bytes(), scale)
	}

	b = append(b, '{')
	for i, field := range n.children {
		b = append(logical.Separate(b), n.keys[i]...)
		b = r.value(b, field, depth+1)
	}
	if n.label != "" {
		b = append(logical.Separate(b), `"`+schemas.BranchField+`":`...)
		b = append(b, n.label...)
	}
	return append(b, '}')
}

// elements reads the blocks of an array or map.
func (r *reader) elements(b []byte, n *node, depth int) []byte {
	for count := r.long(); count != 0; count = r.long() {
		if count < 0 { // the size of the block follows
			count = -count
			r.long()
		}
		if count < 0 || count > r.elementsLeft {
			value.Fail("invalid number of elements %d", count)
		}
		r.elementsLeft -= count

		for range count {
			b = logical.Separate(b)
			if n.kind == mapKind {
				b = append(value.AppendQuoted(b, value.View(r.bytes())), ':')
			}
			b = r.value(b, n.children[0], depth+1)
		}
	}
	return b
}

func appendBytes(b []byte, n *node, data []byte) []byte {
	switch n.meaning {
	case decimal:
		return logical.AppendDecimal(b, data, int64(n.Scale))
	case uuid:
		return fmt.Appendf(b, `"%x-%x-%x-%x-%x"`, data[:4], data[4:6], data[6:8], data[8:10], data[10:])
	case duration:
		part := binary.LittleEndian.Uint32
		return fmt.Appendf(b, `"%d mons %d days %d ms"`, part(data), part(data[4:]), part(data[8:]))
	}
	return logical.AppendBytes(b, data)
}
