package parquetio

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"time"
	"unsafe"

	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/format"

	"github.com/millrace/millrace/io/internal/records"
)

// A flatColumn reads a top-level scalar column into vectors. It first copies the values that are not null from the page
// or its dictionary, then converts them in place, and finally moves them to their rows.
type flatColumn struct {
	flatPages
	column *columnReader
	shape  *typeShape // for errors
	kind   records.Kind
	vector int

	// The values of the latest rows are at the positions picked if the page has indexes, and otherwise start at first.
	picked      []int32
	first, next int
	// plain has their bytes instead if the page has plainTexts, and ends has the end of each.
	plain []byte
	ends  []uint32
	// longest is an upper bound for the length of their texts.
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
		found, err := c.nextPage()
		if err != nil {
			return fmt.Errorf("column %q: %w", c.path, err)
		}
		if !found {
			return errTooFewValues
		}
	}
	return nil
}

func (c *flatColumn) nextPage() (found bool, err error) {
	defer c.column.fileReader.recoverCorruption(&err)
	c.next = 0
	return c.readPage()
}

// take consumes n rows of the page. It returns their levels if some are null, and the number of their other values.
func (c *flatColumn) take(n int) (levels []int32, count int, err error) {
	c.rows -= n
	levels, count, err = c.takeLevels(n)
	if err == nil {
		err = c.takeValues(count)
	}
	if err != nil {
		return nil, 0, fmt.Errorf("column %q: %w", c.path, corruptError(err))
	}
	return levels, count, nil
}

func (c *flatColumn) takeLevels(n int) (levels []int32, count int, err error) {
	if !c.optional || c.levels.skipRepeated(n, 1) {
		return nil, n, nil
	}
	levels, err = c.levels.next(n)
	for _, level := range levels {
		if uint32(level) > 1 {
			return nil, 0, errors.New("a page has an invalid level")
		}
		count += int(level)
	}
	if count == n {
		levels = nil
	}
	return levels, count, err
}

func (c *flatColumn) takeValues(count int) (err error) {
	switch {
	case c.hasIndexes:
		c.picked, err = c.indexes.next(count)
		if err != nil && err != errEndOfRuns { // some writers omit trailing zeros
			return err
		}
		if !areBelow(c.picked, c.values.len) {
			return errors.New("a page has an index that is not in its dictionary")
		}
	case c.plainTexts != nil:
		return c.takePlainTexts(count)
	default:
		c.first = c.next
		c.next += count
		if c.next > c.values.len {
			return errTruncatedPage
		}
	}
	return nil
}

// areBelow reports whether all indexes are from 0 to limit - 1. It checks four at a time, by the signs of differences.
func areBelow(indexes []int32, limit int) bool {
	last := int32(limit - 1)
	var signs int32
	for ; len(indexes) >= 4; indexes = indexes[4:] {
		a, b, c, d := indexes[0], indexes[1], indexes[2], indexes[3]
		signs |= a | b | c | d | (last - a) | (last - b) | (last - c) | (last - d)
	}
	for _, index := range indexes {
		signs |= index | (last - index)
	}
	return signs >= 0
}

func (c *flatColumn) takePlainTexts(count int) error {
	page := c.plainTexts
	ends := slices.Grow(c.ends[:0], count)[:count]
	end := uint64(0)
	for i := range ends {
		if end+4 > uint64(len(page)) {
			return errTruncatedPage
		}
		end += 4 + uint64(binary.LittleEndian.Uint32(page[end:end+4]))
		ends[i] = uint32(end)
	}
	if end > uint64(len(page)) {
		return errTruncatedPage
	}
	c.ends = ends
	c.plain, c.plainTexts = page[:end], page[end:]
	return nil
}

// skip discards rows.
func (c *flatColumn) skip(rows int64) error {
	for rows > 0 {
		if err := c.openPage(); err != nil {
			return err
		}
		const maxRows = 4096 // limits the scratch space
		n := min(rows, int64(c.rows), maxRows)
		if _, _, err := c.take(int(n)); err != nil {
			return err
		}
		rows -= n
	}
	return nil
}

// read sets v to the next n rows, which must be in the current page. It returns the number of rows before an invalid one.
func (c *flatColumn) read(v *records.Vector, n int) (int, error) {
	levels, count, err := c.take(n)
	if err != nil {
		return 0, err
	}
	c.copyValues(v, n, count)
	if levels != nil {
		v.Nulls = make([]bool, n)
		if v.Words != nil {
			spread(v.Words, count, levels, v.Nulls)
		} else {
			spread(v.Texts, count, levels, v.Nulls)
		}
	}

	if c.shape.kind == timeShape {
		if valid := toMicroseconds(v.Words, c.timeUnit()); valid < n {
			return valid, conversionError(c.shape, c.schemaNode, errYearOutOfRange)
		}
	}
	return n, nil
}

// spread moves the first count entries to the rows whose level is 1, and marks the other rows as null.
func spread[T any](entries []T, count int, levels []int32, nulls []bool) {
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

// copyValues gives v n entries, and copies the values of the latest rows to the first of them.
func (c *flatColumn) copyValues(v *records.Vector, n, count int) {
	if c.physical == format.ByteArray {
		v.Texts = make([]string, n)
		c.copyTexts(v.Texts[:count])
		return
	}

	// Unlike make, append does not clear the memory first.
	if !c.hasIndexes && count == n && (c.physical == format.Int64 || c.physical == format.Double) {
		v.Words = append([]int64(nil), numbersOf[int64](c.values.data)[c.first:][:n]...)
	} else {
		v.Words = make([]int64, n)
		if !c.copyWords(v.Words[:count]) {
			*v = records.Vector{Texts: make([]string, n)}
			for i := range count {
				decimal := parquet.FixedLenByteArrayValue(c.fixedAt(i, c.length))
				v.Texts[i] = c.decimalText(&decimal)
			}
			return
		}
	}

	if c.kind == records.BigDecimal && c.unsigned && hasNegative(v.Words) {
		texts := make([]string, n)
		for i, word := range v.Words[:count] {
			texts[i] = strconv.FormatUint(uint64(word), 10)
		}
		*v = records.Vector{Texts: texts}
	}
}

func hasNegative(words []int64) bool {
	var all int64
	for _, word := range words {
		all |= word
	}
	return all < 0
}

// copyTexts copies the texts of a page with one allocation, because the page's buffer is reused.
func (c *flatColumn) copyTexts(to []string) {
	switch {
	case len(to) == 0:
	case c.hasIndexes:
		texts := c.values.texts
		for i, index := range c.picked[:len(to)] {
			to[i] = texts[index]
		}
		c.longest = c.values.longest
	case c.plainTexts != nil:
		text := string(c.plain)
		from := uint32(0)
		for i, end := range c.ends[:len(to)] {
			to[i] = text[from+4 : end]
			from = end
		}
		c.longest = int64(len(text))
	default:
		offsets := c.values.offsets[c.first:][:len(to)+1]
		start := offsets[0]
		text := string(c.values.data[start:offsets[len(to)]])
		for i := range to {
			to[i] = text[offsets[i]-start : offsets[i+1]-start]
		}
		c.longest = int64(len(text))
	}
}

const int96Bytes = 12

// copyWords copies values as words, without converting the unit of a time. It reports whether all of them fit.
func (c *flatColumn) copyWords(to []int64) bool {
	switch c.physical {
	case format.Int64, format.Double:
		copyNumbers[int64](c, to)
	case format.Int32:
		if c.unsigned {
			copyNumbers[uint32](c, to)
		} else {
			copyNumbers[int32](c, to)
		}
	case format.Float:
		copyNumbers[uint32](c, to)
		for i, bits := range to {
			to[i] = int64(math.Float64bits(float64(math.Float32frombits(uint32(bits)))))
		}
	case format.Boolean:
		for i := range to {
			at := c.positionOf(i)
			to[i] = int64(c.values.data[at/8] >> (at % 8) & 1)
		}
	case format.Int96:
		for i := range to {
			to[i] = int96Microseconds(c.fixedAt(i, int96Bytes))
		}
	default:
		for i := range to {
			word, fits := bigEndianWord(c.fixedAt(i, c.length))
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

func copyNumbers[T int32 | uint32 | int64](c *flatColumn, to []int64) {
	numbers := numbersOf[T](c.values.data)
	if !c.hasIndexes {
		for i, number := range numbers[c.first:][:len(to)] {
			to[i] = int64(number)
		}
		return
	}
	for i, index := range c.picked[:len(to)] {
		to[i] = int64(numbers[index])
	}
}

// positionOf returns the position among the page's values of value i of the latest rows.
func (c *flatColumn) positionOf(i int) int {
	if c.hasIndexes {
		return int(c.picked[i])
	}
	return c.first + i
}

// fixedAt returns value i of the latest rows, whose values all have the given size.
func (c *flatColumn) fixedAt(i, size int) []byte {
	at := c.positionOf(i) * size
	return c.values.data[at : at+size]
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
