package parquetio

import (
	"fmt"
	"math"
	"reflect"
	"slices"
	"strconv"
	"time"
	"unsafe"

	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/encoding"
	"github.com/parquet-go/parquet-go/format"

	"github.com/millrace/millrace/io/internal/filesource"
	"github.com/millrace/millrace/model"
)

// A stridedRows is a sequence of equally spaced memory addresses: consecutive row structs, or one field of each.
type stridedRows struct {
	first  unsafe.Pointer
	stride uintptr
	len    int
}

func (s stridedRows) at(i int) unsafe.Pointer { return unsafe.Add(s.first, uintptr(i)*s.stride) }

// A rowReader reads batches of rows. It reads the common scalar fields column by column, from the arrays of a page
// straight into the structs, and other fields row by row.
type rowReader struct {
	binder           *columnBinder
	rowWiseFields    []boundField
	vectorizedFields []vectorizedField
	rowBytes         []int64 // memory used by each row of the batch; see columnBinder.rowBytes
	numberScratch    []int64 // scratch space
}

// A vectorizedField is a field that is read column by column.
type vectorizedField struct {
	boundField
	// store converts column values and stores them in this field of consecutive rows. It stops at a value that does not
	// fit, and returns the number stored. It is nil for a string field.
	store func(numbers []int64, to stridedRows) int
}

// A nullFreePage holds the unread values of a Parquet page without nulls.
type nullFreePage struct {
	len int
	// indexes is set if the page is dictionary-encoded. The other slices then hold the dictionary.
	indexes []int32
	int32s  []int32
	int64s  []int64 // also holds the bit patterns of doubles
	text    []byte
	offsets []uint32 // offsets into text; one per string, plus the end offset
}

func newRowReader(b *columnBinder, fields []boundField) *rowReader {
	r := &rowReader{binder: b}
	for _, f := range fields {
		if f.column == nil {
			r.rowWiseFields = append(r.rowWiseFields, f)
		} else if store := vectorizedSetterOf(f.typeShape, f.column.schemaNode); store != nil {
			r.vectorizedFields = append(r.vectorizedFields, vectorizedField{f, store})
		} else if f.kind == stringShape && f.column.stringCache != nil && f.column.physical == format.ByteArray {
			r.vectorizedFields = append(r.vectorizedFields, vectorizedField{f, nil})
		} else {
			r.rowWiseFields = append(r.rowWiseFields, f)
		}
	}
	return r
}

// vectorizedSetterOf is the batch version of fieldSetterOf. It returns a function that stores numbers from column n in
// a field of type s in consecutive rows, or nil if these types cannot be converted in batches.
func vectorizedSetterOf(s *typeShape, n *schemaNode) func([]int64, stridedRows) int {
	integers := (n.physical == format.Int32 || n.physical == format.Int64) && !n.unsigned
	isDecimal := n.logical == logicalDecimal && integers
	isSameScale := isDecimal && s.kind == intShape && s.scale == n.scale
	switch {
	case n.logical == logicalInteger && integers && s.kind == intShape && intFieldOf(s.typ) == intField{size: 8},
		isSameScale && intFieldOf(s.typ) == intField{size: 8},
		n.logical == logicalDouble && s.typ.Kind() == reflect.Float64:
		return func(numbers []int64, to stridedRows) int {
			for i, v := range numbers {
				*(*int64)(to.at(i)) = v
			}
			return len(numbers)
		}
	case n.logical == logicalInteger && integers && s.kind == intShape, isSameScale:
		field := intFieldOf(s.typ)
		return func(numbers []int64, to stridedRows) int {
			for i, v := range numbers {
				if field.store(to.at(i), v, false) != nil {
					return i
				}
			}
			return len(numbers)
		}
	case isDecimal && s.typ.Kind() == reflect.Float64 && n.scale <= maxExactPowerOfTen:
		return func(numbers []int64, to stridedRows) int { return storeDecimalsAsFloats(numbers, n, to) }
	case (n.logical == logicalTimestamp || n.logical == logicalDate) && integers && s.kind == timeShape:
		return func(numbers []int64, to stridedRows) int {
			return storeTimes(numbers, n.timeUnit(), s.typ == timeType, to)
		}
	}
	return nil
}

// storeDecimalsAsFloats stores the float64 that is nearest to each decimal.
func storeDecimalsAsFloats(numbers []int64, n *schemaNode, to stridedRows) int {
	power := math.Pow10(n.scale)
	for i, v := range numbers {
		f := float64(v) / power // correctly rounded if both are exact
		if v < -maxShortDecimal || v > maxShortDecimal {
			f, _ = strconv.ParseFloat(n.decimalText(new(parquet.Int64Value(v))), 64) // 64 bits cannot overflow
		}
		*(*float64)(to.at(i)) = f
	}
	return len(numbers)
}

// storeTimes stores each number as a time.Time if asTime is set, and otherwise as a model.Timestamp.
func storeTimes(numbers []int64, unit time.Duration, asTime bool, to stridedRows) int {
	if unit == time.Microsecond && asTime { // fast path for the most common unit and type
		for i, v := range numbers {
			if v < minUnixSecond*1e6 || v >= endUnixSecond*1e6 {
				return i
			}
			micros := uint64(v - minUnixSecond*1e6) // unsigned division is faster, and the remainder needs no correction
			*(*time.Time)(to.at(i)) = time.Unix(int64(micros/1e6)+minUnixSecond, int64(micros%1e6*1e3)).UTC()
		}
		return len(numbers)
	}
	for i, v := range numbers {
		var seconds, nanoseconds int64
		switch unit { // constant divisors are much faster
		case time.Microsecond:
			seconds, nanoseconds = v/1e6, v%1e6*1e3
		case time.Millisecond:
			seconds, nanoseconds = v/1e3, v%1e3*1e6
		case secondsPerDay * time.Second:
			seconds = v * secondsPerDay
		default:
			seconds, nanoseconds = v/1e9, v%1e9
		}
		if seconds < minUnixSecond || seconds >= endUnixSecond {
			return i
		}
		if t := time.Unix(seconds, nanoseconds).UTC(); asTime {
			*(*time.Time)(to.at(i)) = t
		} else {
			*(*model.Timestamp)(to.at(i)) = model.TimestampOf(t)
		}
	}
	return len(numbers)
}

// read fills the destination structs, which must be zero, with the next rows. It returns the number of rows that were
// read completely. An error refers to the row after those.
func (r *rowReader) read(to stridedRows) (n int, err error) {
	n = to.len
	for _, f := range r.vectorizedFields {
		ready, err := f.column.readableRowsInPage()
		if err != nil {
			return 0, err
		}
		n = min(n, ready)
	}
	r.rowBytes = append(r.rowBytes[:0], make([]int64, n)...)
	for i, total := 0, int64(0); i < n && len(r.rowWiseFields) > 0; i++ {
		r.binder.rowBytes = 0
		if err = readFields(r.rowWiseFields, to.at(i)); err != nil {
			n = i
			break
		}
		r.rowBytes[i] = r.binder.rowBytes
		if total += r.binder.rowBytes; total >= filesource.MaxBatchBytes {
			n = i + 1
		}
	}
	for i := range r.vectorizedFields {
		f := &r.vectorizedFields[i]
		if read, fieldErr := r.readColumn(f, stridedRows{unsafe.Add(to.first, f.offset), to.stride, n}); fieldErr != nil {
			n, err = read, fieldErr
		}
	}
	return n, err
}

// readColumn reads field f of each destination row. All the values must be in the current page. It returns the number
// of values read, even after an error.
func (r *rowReader) readColumn(f *vectorizedField, to stridedRows) (n int, err error) {
	page := &f.column.bulkPage
	switch {
	case page.len == 0:
		for ; n < to.len; n++ {
			r.binder.rowBytes = r.rowBytes[n]
			if err := f.readInto(to.at(n)); err != nil {
				return n, err
			}
			r.rowBytes[n] = r.binder.rowBytes
		}
		return n, nil
	case f.store == nil:
		if n = page.takeStrings(f.column.stringCache.entries, to, r.rowBytes, r.binder.limits.maxRowBytes); n < to.len {
			err = r.binder.limits.rowTooLargeError(f.column.path)
		}
		return n, err
	}
	numbers := page.takeNumbers(to.len, &r.numberScratch)
	if n = f.store(numbers, to); n < to.len { // the single-value setter produces the error message
		v := parquet.Int64Value(numbers[n])
		if f.column.physical == format.Int32 {
			v = parquet.Int32Value(int32(numbers[n]))
		}
		err = conversionError(f.typeShape, f.column.schemaNode, fieldSetterOf(f.typeShape, f.column.schemaNode)(&v, to.at(n)))
	}
	return n, err
}

// readableRowsInPage returns how many rows can be read from the current page. Ending each batch of rows at a page
// boundary limits its memory. If the page is exhausted, readableRowsInPage opens the next page.
func (c *columnReader) readableRowsInPage() (int, error) {
	if c.bulkPage.len == 0 && c.nextValueIndex == len(c.values) && c.pageValues == nil && c.pages != nil {
		if err := c.nextNullFreePage(); err != nil {
			return 0, fmt.Errorf("column %q: %w", c.path, err)
		}
	}
	if c.bulkPage.len > 0 {
		return c.bulkPage.len, nil
	}
	if _, err := c.peek(); err != nil {
		return 0, err
	}
	n := len(c.values) - c.nextValueIndex
	if c.stringCache != nil && !c.stringCache.pageUsesDictionary { // each row gets a copy, possibly of the same dictionary entry
		for i, size := 0, 0; i < n; i++ {
			if size += len(c.values[c.nextValueIndex+i].ByteArray()); size >= filesource.MaxBatchBytes {
				n = i + 1
			}
		}
	}
	return n, nil
}

// skipRowsByPage is like skipRows, for a column that is read in bulk. It skips pages that have no nulls without
// converting their values.
func (c *columnReader) skipRowsByPage(rows int64) error {
	for rows > 0 {
		ready, err := c.readableRowsInPage()
		if err != nil {
			return err
		}
		n := int(min(int64(ready), rows))
		if rows -= int64(n); c.bulkPage.len > 0 {
			c.bulkPage.skip(n)
		} else {
			c.nextValueIndex += n
		}
	}
	return nil
}

// nextNullFreePage opens the next page, and sets c.bulkPage if the page can be read in bulk. Otherwise the page's values
// are read one by one later, and any corruption is reported then.
func (c *columnReader) nextNullFreePage() (err error) {
	defer c.fileReader.recoverCorruption(&err)
	if err := c.nextPage(); err != nil || c.pages == nil || c.page.NumNulls() > 0 {
		return err
	}
	p, data := nullFreePage{len: int(c.page.NumValues())}, c.page.Data()
	if dictionary := c.page.Dictionary(); dictionary != nil {
		if c.stringCache != nil && !c.stringCache.pageUsesDictionary {
			return nil
		}
		p.indexes, data = data.Int32(), dictionary.Page().Data()
	}
	var count int
	switch c.physical {
	case format.Int32:
		p.int32s = data.Int32()
		count = len(p.int32s)
	case format.ByteArray:
		p.text, p.offsets = data.ByteArray()
		count = len(p.offsets) - 1
	default:
		bytes, _ := data.Data()
		count = len(bytes) / 8
		p.int64s = unsafe.Slice((*int64)(unsafe.Pointer(unsafe.SliceData(bytes))), count)
	}
	if p.indexes != nil {
		p.indexes = p.indexes[:min(len(p.indexes), p.len)] // without the padding of bit-packed runs
		if len(p.indexes) > 0 {                            // Bounds uses vector instructions
			if lowest, highest, _ := parquet.Int32Type.NewPage(0, len(p.indexes), encoding.Int32Values(p.indexes)).Bounds(); lowest.Int32() < 0 || int(highest.Int32()) >= count {
				return nil
			}
		}
		count = len(p.indexes)
	}
	if count >= p.len && p.len > 0 {
		c.bulkPage, c.pageValues, c.atRowGroupStart = p, nil, false
	}
	return nil
}

func (p *nullFreePage) skip(n int) {
	switch p.len -= n; {
	case p.indexes != nil:
		p.indexes = p.indexes[n:]
	case p.offsets != nil:
		p.offsets = p.offsets[n:]
	case p.int32s != nil:
		p.int32s = p.int32s[n:]
	default:
		p.int64s = p.int64s[n:]
	}
}

// takeNumbers consumes n numbers. The result is valid until the next page is opened, or scratch is used again.
func (p *nullFreePage) takeNumbers(n int, scratch *[]int64) []int64 {
	defer p.skip(n)
	if p.indexes == nil && p.int32s == nil {
		return p.int64s[:n]
	}
	*scratch = slices.Grow((*scratch)[:0], n)
	numbers := (*scratch)[:n]
	switch {
	case p.indexes == nil:
		for i, v := range p.int32s[:n] {
			numbers[i] = int64(v)
		}
	case p.int32s == nil:
		for i, index := range p.indexes[:n] {
			numbers[i] = p.int64s[index]
		}
	default:
		for i, index := range p.indexes[:n] {
			numbers[i] = int64(p.int32s[index])
		}
	}
	return numbers
}

// takeStrings stores the page's next strings in the destination rows and adds their sizes to rowBytes. It stops at a
// row whose size exceeds the limit, and returns the number of strings stored. The first argument caches the
// dictionary's strings, so that rows can share them.
func (p *nullFreePage) takeStrings(shared []string, to stridedRows, rowBytes []int64, limit int64) int {
	rowBytes = rowBytes[:to.len]
	if p.indexes == nil {
		for i := range rowBytes {
			from, end := p.offsets[i], p.offsets[i+1]
			if rowBytes[i] += int64(end - from); rowBytes[i] > limit {
				return i
			}
			*(*string)(to.at(i)) = string(p.text[from:end])
		}
	} else {
		for i, index := range p.indexes[:len(rowBytes)] {
			s := shared[index]
			if s == "" {
				from, end := p.offsets[index], p.offsets[index+1]
				if int64(end-from) > limit {
					return i
				}
				s = string(p.text[from:end])
				shared[index] = s
			}
			if rowBytes[i] += int64(len(s)); rowBytes[i] > limit {
				return i
			}
			*(*string)(to.at(i)) = s
		}
	}
	p.skip(to.len)
	return to.len
}
