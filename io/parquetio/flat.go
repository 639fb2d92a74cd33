package parquetio

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"strconv"
	"time"
	"unsafe"

	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/encoding"
	"github.com/parquet-go/parquet-go/format"

	"github.com/millrace/millrace/io/internal/records"
)

// A flatColumn reads a top-level scalar column into vectors. It first copies the values that are not null from the page
// or its dictionary, then converts them in place, and finally moves them to their rows.
type flatColumn struct {
	column *columnReader
	shape  *typeShape // for errors
	kind   records.Kind
	vector int

	// rows is the number of unread rows in the page, and levels has their definition levels if the page has nulls.
	rows   int
	levels []byte
	// next is the position of the next value in indexes or, if the page has no indexes, in data.
	next    int
	indexes []int32
	// data and offsets have the values of the page or of its dictionary.
	data    []byte
	offsets []uint32

	// entries has the texts of the dictionary, which share one allocation.
	dictionary   parquet.Dictionary
	entries      []string
	longestEntry int64
	// longest is an upper bound for the length of the texts of the latest vector.
	longest int64
}

// isFlat reports whether a flatColumn can read the top-level column n.
func isFlat(n *schemaNode) bool {
	if len(n.children) > 0 || n.repeated {
		return false
	}
	switch n.logical {
	case logicalBoolean, logicalInteger, logicalFloat, logicalDouble, logicalDate, logicalTimestamp:
		return true
	case logicalDecimal:
		return n.physical != format.ByteArray && n.length <= maxDecimalBytes
	case logicalText, logicalBinary:
		return n.physical == format.ByteArray
	}
	return false
}

// openPage opens the next page with rows, unless the current one has some left.
func (c *flatColumn) openPage() error {
	for c.rows == 0 {
		if c.column.pages == nil {
			return errTooFewValues
		}
		if err := c.nextPage(); err != nil {
			return fmt.Errorf("column %q: %w", c.column.path, err)
		}
	}
	return nil
}

func (c *flatColumn) nextPage() (err error) {
	defer c.column.fileReader.recoverCorruption(&err)
	if err := c.column.nextPage(); err != nil || c.column.pages == nil {
		return err
	}
	c.column.pageValues = nil
	page := c.column.page
	rows := int(page.NumValues())
	values := rows

	c.levels = nil
	if page.NumNulls() > 0 {
		c.levels = page.DefinitionLevels()[:rows]
		values = bytes.Count(c.levels, []byte{1})
	}

	c.next = 0
	c.indexes = nil
	data := page.Data()
	stored := 0
	if dictionary := page.Dictionary(); dictionary != nil {
		c.indexes = data.Int32() // the library has checked them
		stored = len(c.indexes)
		c.useDictionary(dictionary)
	} else {
		stored = c.useValues(data)
	}
	if stored < values {
		return errors.New("a page has fewer values than its levels declare")
	}
	c.rows = rows
	return nil
}

// useValues sets data and offsets, and returns the number of values that they hold.
func (c *flatColumn) useValues(values encoding.Values) int {
	c.data, c.offsets = values.Data()
	switch c.column.physical {
	case format.Boolean:
		return 8 * len(c.data)
	case format.Int32, format.Float:
		return len(c.data) / 4
	case format.Int64, format.Double:
		return len(c.data) / 8
	case format.Int96:
		return len(c.data) / int96Bytes
	case format.FixedLenByteArray:
		return len(c.data) / c.column.length
	}
	return max(len(c.offsets)-1, 0)
}

func (c *flatColumn) useDictionary(dictionary parquet.Dictionary) {
	count := c.useValues(dictionary.Page().Data())
	if c.column.physical != format.ByteArray || c.dictionary == dictionary {
		return
	}
	c.dictionary = dictionary
	c.entries = make([]string, count)
	c.longestEntry = 0
	text := string(c.data)
	for i := range c.entries {
		c.entries[i] = text[c.offsets[i]:c.offsets[i+1]]
		c.longestEntry = max(c.longestEntry, int64(len(c.entries[i])))
	}
}

// take consumes n rows of the page. It returns their levels if some are null, and the range of their other values.
func (c *flatColumn) take(n int) (levels []byte, first, count int) {
	count = n
	if c.levels != nil {
		levels, c.levels = c.levels[:n], c.levels[n:]
		count = bytes.Count(levels, []byte{1})
	}
	if count == n {
		levels = nil
	}
	first = c.next
	c.next += count
	c.rows -= n
	return levels, first, count
}

// skip discards rows.
func (c *flatColumn) skip(rows int64) error {
	for rows > 0 {
		if err := c.openPage(); err != nil {
			return err
		}
		n := min(rows, int64(c.rows))
		c.take(int(n))
		rows -= n
	}
	return nil
}

// read sets v to the next n rows, which must be in the current page. It returns the number of rows before an invalid one.
func (c *flatColumn) read(v *records.Vector, n int) (int, error) {
	levels, first, count := c.take(n)
	if err := c.copyValues(v, n, first, count); err != nil {
		return 0, fmt.Errorf("column %q: %w", c.column.path, err)
	}
	if levels != nil {
		v.Nulls = make([]bool, n)
		if v.Words != nil {
			spread(v.Words, count, levels, v.Nulls)
		} else {
			spread(v.Texts, count, levels, v.Nulls)
		}
	}

	if c.shape.kind == timeShape {
		if valid := toMicroseconds(v.Words, c.column.timeUnit()); valid < n {
			return valid, conversionError(c.shape, c.column.schemaNode, errYearOutOfRange)
		}
	}
	return n, nil
}

// spread moves the first count entries to the rows whose level is 1, and marks the other rows as null.
func spread[T any](entries []T, count int, levels []byte, nulls []bool) {
	var zero T
	for row := len(levels) - 1; row >= 0; row-- {
		if levels[row] == 1 {
			count--
			entries[row] = entries[count]
		} else {
			entries[row] = zero
			nulls[row] = true
		}
	}
}

// copyValues gives v n entries, and copies a range of the page's values to the first of them.
func (c *flatColumn) copyValues(v *records.Vector, n, first, count int) (err error) {
	defer c.column.fileReader.recoverCorruption(&err)
	if c.column.physical == format.ByteArray {
		v.Texts = make([]string, n)
		c.copyTexts(v.Texts[:count], first)
		return nil
	}

	// Unlike make, append does not clear the memory first.
	if c.indexes == nil && count == n && (c.column.physical == format.Int64 || c.column.physical == format.Double) {
		v.Words = append([]int64(nil), numbersOf[int64](c.data)[first:first+n]...)
	} else {
		v.Words = make([]int64, n)
		if !c.copyWords(v.Words[:count], first) {
			*v = records.Vector{Texts: make([]string, n)}
			for i := range count {
				decimal := parquet.FixedLenByteArrayValue(c.fixedAt(first+i, c.column.length))
				v.Texts[i] = c.column.decimalText(&decimal)
			}
			return nil
		}
	}

	if c.kind == records.BigDecimal && c.column.unsigned && hasNegative(v.Words) {
		texts := make([]string, n)
		for i, word := range v.Words[:count] {
			texts[i] = strconv.FormatUint(uint64(word), 10)
		}
		*v = records.Vector{Texts: texts}
	}
	return nil
}

func hasNegative(words []int64) bool {
	var all int64
	for _, word := range words {
		all |= word
	}
	return all < 0
}

func (c *flatColumn) copyTexts(to []string, first int) {
	if len(to) == 0 {
		return
	}
	if c.indexes != nil {
		entries := c.entries
		for i, index := range c.indexes[first:][:len(to)] {
			to[i] = entries[index]
		}
		c.longest = c.longestEntry
		return
	}

	// The page's buffer is reused, so the texts are copied, with one allocation.
	start := c.offsets[first]
	ends := c.offsets[first+1:][:len(to)]
	text := string(c.data[start:ends[len(ends)-1]])
	from := uint32(0)
	for i, end := range ends {
		to[i] = text[from : end-start]
		from = end - start
	}
	c.longest = int64(len(text))
}

const int96Bytes = 12

// copyWords copies values as words, without converting the unit of a time. It reports whether all of them fit.
func (c *flatColumn) copyWords(to []int64, first int) bool {
	switch c.column.physical {
	case format.Int64, format.Double:
		copyNumbers[int64](c, to, first)
	case format.Int32:
		if c.column.unsigned {
			copyNumbers[uint32](c, to, first)
		} else {
			copyNumbers[int32](c, to, first)
		}
	case format.Float:
		copyNumbers[uint32](c, to, first)
		for i, bits := range to {
			to[i] = int64(math.Float64bits(float64(math.Float32frombits(uint32(bits)))))
		}
	case format.Boolean:
		for i := range to {
			at := c.positionOf(first + i)
			to[i] = int64(c.data[at/8] >> (at % 8) & 1)
		}
	case format.Int96:
		for i := range to {
			to[i] = int96Microseconds(c.fixedAt(first+i, int96Bytes))
		}
	default:
		for i := range to {
			word, fits := bigEndianWord(c.fixedAt(first+i, c.column.length))
			if !fits {
				return false
			}
			to[i] = word
		}
	}
	return true
}

func numbersOf[T int32 | uint32 | int64](data []byte) []T {
	return unsafe.Slice((*T)(unsafe.Pointer(unsafe.SliceData(data))), len(data)/int(unsafe.Sizeof(T(0))))
}

func copyNumbers[T int32 | uint32 | int64](c *flatColumn, to []int64, first int) {
	numbers := numbersOf[T](c.data)
	if c.indexes == nil {
		for i, number := range numbers[first:][:len(to)] {
			to[i] = int64(number)
		}
		return
	}
	for i, index := range c.indexes[first:][:len(to)] {
		to[i] = int64(numbers[index])
	}
}

// positionOf returns the position in data of value i of the page.
func (c *flatColumn) positionOf(i int) int {
	if c.indexes != nil {
		return int(c.indexes[i])
	}
	return i
}

// fixedAt returns value i of a page whose values all have the given size.
func (c *flatColumn) fixedAt(i, size int) []byte {
	at := c.positionOf(i) * size
	return c.data[at : at+size]
}

// bigEndianWord returns a signed number of any length, and whether it fits.
func bigEndianWord(b []byte) (word int64, fits bool) {
	if len(b) == 0 {
		return 0, false
	}
	if len(b) < 8 {
		word = int64(int8(b[0]))
		for _, next := range b[1:] {
			word = word<<8 | int64(next)
		}
		return word, true
	}
	word = int64(binary.BigEndian.Uint64(b[len(b)-8:]))
	for _, extension := range b[:len(b)-8] {
		if extension != byte(word>>63) {
			return 0, false
		}
	}
	return word, true
}

// int96Microseconds converts a Julian day and its nanoseconds. An invalid day gives an invalid time.
func int96Microseconds(b []byte) int64 {
	seconds := (int64(binary.LittleEndian.Uint32(b[8:])) - julianDayOf1970) * secondsPerDay
	if seconds < minUnixSecond || seconds >= endUnixSecond {
		return math.MaxInt64
	}
	nanoseconds := int64(binary.LittleEndian.Uint64(b))
	return seconds*1e6 + floorMicroseconds(nanoseconds)
}

func floorMicroseconds(nanoseconds int64) int64 { return nanoseconds/1e3 + nanoseconds%1e3>>63 }

// timeUnit returns the unit of the words of a date or a timestamp.
func (n *schemaNode) timeUnit() time.Duration {
	switch {
	case n.logical == logicalDate:
		return secondsPerDay * time.Second
	case n.physical == format.Int96:
		return time.Microsecond
	}
	return n.unit
}

// toMicroseconds converts times in place. It stops at one outside of the years 0 to 9999, and returns the number converted.
func toMicroseconds(times []int64, unit time.Duration) int {
	if unit == time.Nanosecond { // all such times are in range
		for i, t := range times {
			times[i] = floorMicroseconds(t)
		}
		return len(times)
	}
	factor := unit.Microseconds()
	first := minUnixSecond * 1e6 / factor
	span := uint64(endUnixSecond*1e6/factor - first)
	for i, t := range times {
		if uint64(t-first) >= span {
			return i
		}
		times[i] = t * factor
	}
	return len(times)
}
