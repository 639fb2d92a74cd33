package parquetio

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"io"
	"math/bits"
	"slices"

	"github.com/parquet-go/parquet-go"

	"github.com/millrace/millrace/internal/util/tempfile"
	"github.com/millrace/millrace/io/internal/filesink"
	"github.com/millrace/millrace/io/internal/records"
)

// A decimalFitter writes a file that has decimals without a declared scale, which it receives as text. A Parquet column
// has one scale, and the last row may need the largest, so the rows wait in a temporary file until the end.
type decimalFitter struct {
	to      io.Writer
	columns []records.Column
	opts    WriteOptions
	leaves  []leafColumn    // of the received rows, which may start with a change column
	widths  []*decimalWidth // by leaf; nil for other types
	staged  *tempfile.File
	batches []int // the size of each write to the staged file
	size    int64
}

func newDecimalFitter(to io.Writer, columns []records.Column, opts WriteOptions) (filesink.Body, error) {
	staged, err := tempfile.Create("parquet")
	if err != nil {
		return nil, stagingError(err)
	}

	f := &decimalFitter{to: to, columns: slices.Clone(columns), opts: opts, staged: staged}
	f.leaves = recordLayout(columns, opts.ChangeColumn).leaves
	f.widths = make([]*decimalWidth, len(f.leaves))
	first := len(f.leaves) - len(columns)
	for i, c := range columns {
		if c.Kind == records.BigDecimal {
			f.widths[first+i] = &decimalWidth{column: &f.columns[i], scale: max(c.Scale, 0)}
		}
	}
	return f, nil
}

func stagingError(err error) error {
	return fmt.Errorf("staging rows to find the scale of their decimals: %w; set TMPDIR to a directory with enough space", err)
}

// nextCell returns the leaf column and the value of the first encoded cell, and the other cells.
func (f *decimalFitter) nextCell(cells []byte) (leaf int, v parquet.Value, rest []byte) {
	column, n := binary.Uvarint(cells)
	rest = cells[n+2:]
	if l := f.leaves[column]; cells[n+1] == l.definitionLevel {
		v, rest = decodeColumnValue(l.kind, rest)
	}
	return int(column), v, rest
}

func (f *decimalFitter) Write(cells []byte) (int, error) {
	for unread := cells; len(unread) > 0; {
		leaf, v, rest := f.nextCell(unread)
		if w := f.widths[leaf]; w != nil && !v.IsNull() {
			if err := w.add(v.ByteArray()); err != nil {
				return 0, err
			}
		}
		unread = rest
	}
	if _, err := f.staged.Write(cells); err != nil {
		return 0, stagingError(err)
	}
	f.batches = append(f.batches, len(cells))
	f.size += int64(len(cells))
	return len(cells), nil
}

func (f *decimalFitter) Size() int64 { return f.size }

func (f *decimalFitter) End() error {
	defer f.staged.Close()
	for _, w := range f.widths {
		if w != nil {
			w.setColumnType()
		}
	}

	out := newRecordWriter(f.to, f.columns, f.opts)
	in := io.NewSectionReader(f.staged, 0, f.size)
	var cells, converted []byte
	for _, size := range f.batches {
		cells = slices.Grow(cells[:0], size)[:size]
		if _, err := io.ReadFull(in, cells); err != nil {
			return stagingError(err)
		}
		converted = f.appendConverted(converted[:0], cells)
		if _, err := out.Write(converted); err != nil {
			return err
		}
	}
	return out.End()
}

// appendConverted appends encoded cells, with their decimals in the stored form.
func (f *decimalFitter) appendConverted(dst, cells []byte) []byte {
	for len(cells) > 0 {
		leaf, v, rest := f.nextCell(cells)
		if w := f.widths[leaf]; w != nil && !v.IsNull() {
			dst = appendValueHeader(dst, leaf, 0, 1)
			dst = appendUnscaled(dst, v.ByteArray(), w.column)
		} else {
			dst = append(dst, cells[:len(cells)-len(rest)]...)
		}
		cells = rest
	}
	return dst
}

// A decimalWidth has the largest numbers of digits among the values of a column.
type decimalWidth struct {
	column      *records.Column
	whole       int // before the point
	scale       int // after the point
	significant int // after the point, without trailing zeros
}

func (w *decimalWidth) add(text []byte) error {
	whole, fraction := splitDecimal(text)
	w.whole = max(w.whole, len(whole))
	w.scale = max(w.scale, len(fraction))
	w.significant = max(w.significant, len(bytes.TrimRight(fraction, "0")))
	if w.whole+w.significant > decimal128Digits {
		return fmt.Errorf("column %s needs %d digits before the point and %d after it, but a decimal in Parquet has at most %d; round it, or cast it to double precision or text",
			w.column.Name, w.whole, w.significant, decimal128Digits)
	}
	return nil
}

// setColumnType makes the column a Decimal that holds all added values exactly.
func (w *decimalWidth) setColumnType() {
	c := w.column
	c.Kind = records.Decimal
	c.Scale = min(w.scale, decimal128Digits-w.whole)
	if max(c.Precision, w.whole+c.Scale) <= decimal64Digits {
		c.Precision = decimal64Digits
	} else {
		c.Precision = decimal128Digits
	}
}

// splitDecimal returns the digits of a number such as -0.50, without leading zeros before the point.
func splitDecimal(text []byte) (whole, fraction []byte) {
	whole, fraction, _ = bytes.Cut(bytes.TrimLeft(text, "-0"), []byte{'.'})
	return whole, fraction
}

// appendUnscaled appends a number that fits column c, as the integer that the column stores.
func appendUnscaled(dst, text []byte, c *records.Column) []byte {
	whole, fraction := splitDecimal(text)
	var digits [decimal128Digits]byte
	copy(digits[:], whole)
	copy(digits[len(whole):], fraction)

	var high, low uint64
	for _, digit := range digits[:len(whole)+c.Scale] {
		overflow, product := bits.Mul64(low, 10)
		sum, carry := bits.Add64(product, uint64(digit&0xf), 0) // the padding counts as '0'
		low = sum
		high = high*10 + overflow + carry
	}
	if text[0] == '-' {
		negated, borrow := bits.Sub64(0, low, 0)
		low = negated
		high = -high - borrow
	}

	if c.Precision <= decimal64Digits {
		return appendNumber(dst, int64(low))
	}
	var stored [16]byte
	binary.BigEndian.PutUint64(stored[:8], high)
	binary.BigEndian.PutUint64(stored[8:], low)
	return appendByteString(dst, stored[:])
}
