package plan

import (
	"bytes"
	"hash/fnv"
	"slices"
	"unsafe"

	"github.com/millrace/millrace/internal/sql/expr"
	"github.com/millrace/millrace/internal/sql/physical"
	"github.com/millrace/millrace/internal/sql/value"
)

// This file computes the positions of rows; see logical/position.go. No position of a node is a prefix of another, so
// appending a text to each keeps their order.

// AppendOrdinal appends a number below 2^48 as text that sorts like the number.
func AppendOrdinal(position []byte, n int64) []byte {
	const digits = "0123456789abcdef"
	for shift := 44; shift >= 0; shift -= 4 {
		position = append(position, digits[n>>shift&15])
	}
	return position
}

// Positions returns the results of [AppendOrdinal] for n consecutive numbers. They share one buffer.
func Positions(prefix []byte, first int64, n int) []string {
	const digits = "0123456789abcdef"
	template := AppendOrdinal(slices.Clip(prefix), first)
	size := len(template)
	buffer := bytes.Repeat(template, n)
	positions := make([]string, n)
	for i := range positions {
		position := buffer[i*size:][:size]
		ordinal := first + int64(i)

		// Usually only the last four digits differ from those of the template.
		if ordinal>>16 == first>>16 {
			last := position[size-4:][:4]
			last[0] = digits[ordinal>>12&15]
			last[1] = digits[ordinal>>8&15]
			last[2] = digits[ordinal>>4&15]
			last[3] = digits[ordinal&15]
		} else {
			AppendOrdinal(position[:len(prefix)], ordinal)
		}
		positions[i] = value.View(position)
	}
	return positions
}

// optionalColumn is like [RowColumn], for a column that a stored row may lack.
func optionalColumn(offset uintptr, i int) expr.Eval {
	return func(p unsafe.Pointer) value.Value { return (*value.Row)(unsafe.Add(p, offset)).GetOptional(i) }
}

// positionOf returns the function that reads a position from r. Without that column, all rows have the same one.
func (r *relation) positionOf(c *expr.Column) expr.Eval {
	if c == nil {
		return func(unsafe.Pointer) value.Value { return value.Value{} }
	}
	return r.columns[c].eval
}

// addJoinPosition orders the results of a join by their left rows, and then by their right rows.
func (r *relation) addJoinPosition(n *physical.Node) {
	inputs := n.Logical.Inputs
	if !n.Needed[n.Logical.Position] || n.Logical.Position == inputs[0].Position {
		return
	}
	left := r.positionOf(inputs[0].Position)
	right := r.positionOf(inputs[1].Position)
	r.columns[n.Logical.Position] = compiledColumn{eval: func(p unsafe.Pointer) value.Value {
		return value.Value{S: left(p).S + right(p).S}
	}}
}

// addUnionPosition gives the rows of one side of a union their positions in the union.
func (r *relation) addUnionPosition(n *physical.Node, side int) {
	prefix := "01"[side : side+1]
	within := r.positionOf(n.Logical.Inputs[side].Position)
	r.columns[n.Logical.Position] = compiledColumn{eval: func(p unsafe.Pointer) value.Value {
		return value.Value{S: prefix + within(p).S}
	}}
}

// generatorPosition returns the start of the positions of the values that a function generates from the given number
// of arguments. It is the position of the input row, which follows the arguments. Without one, a hash of the arguments
// keeps the elements of an array together.
func generatorPosition(args value.Row, count int) []byte {
	if position := args.GetOptional(count); !position.Null {
		return []byte(position.S)
	}
	h := fnv.New64a()
	h.Write([]byte(args))
	return AppendOrdinal(nil, int64(h.Sum64()>>16))
}
