package parquetio

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math/bits"
	"regexp"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/deprecated"
	"github.com/parquet-go/parquet-go/format"
)

const (
	// The sizes of a column's read buffer. In an object store, each read is a request. A local file needs only a small
	// buffer, and larger pages are then read without an extra copy.
	remoteReadBytes, localReadBytes = 2 << 20, 32 << 10
	// footerPrefetchBytes is large enough for most footers.
	footerPrefetchBytes = 64 << 10
	// A file ends with the footer length and the magic number.
	magic        = "PAR1"
	trailerBytes = 8
)

// A file is an open Parquet file. Its errors do not include the file name.
type file struct {
	*metadata
	fileReader *cachedReader
	root       *schemaNode
}

// metadata is a decoded footer. It is immutable. The embedded [parquet.File] provides only metadata and cannot be used
// to read rows.
type metadata struct {
	*parquet.File
	encoded []byte
	// firstRows holds the index of each row group's first row, followed by the total row count.
	firstRows []int64
	// nullCounts returns the footer's null counts, which are decoded when they are first needed.
	nullCounts func() *nullCounts
}

// openFile opens a Parquet file. It reuses the most recently decoded footer if this file's footer is identical. A large
// file has both a large footer and many splits, so decoding the footer for each split would take quadratic time.
func openFile(from io.ReaderAt, size int64, readBytes int, last *atomic.Pointer[metadata]) (f *file, err error) {
	f = &file{fileReader: &cachedReader{source: from}}
	tail := byteRange{max(0, size-footerPrefetchBytes), size}
	if err := f.fileReader.prefetch([]byteRange{tail}); err != nil {
		return nil, err
	}
	end := f.fileReader.cached[0].bytes
	if !bytes.HasSuffix(end, []byte(magic)) || size < 12 {
		return nil, notParquetError(f.fileReader, size)
	}
	defer f.fileReader.recoverCorruption(&err)
	footer, err := readFooter(f.fileReader, size, int64(binary.LittleEndian.Uint32(end[len(end)-trailerBytes:])))
	if err != nil {
		return nil, err
	}
	if f.metadata = last.Load(); f.metadata == nil || f.Size() != size || !bytes.Equal(f.encoded, footer) {
		if f.metadata, err = decodeFooter(f.fileReader, size, footer, readBytes); err != nil {
			return nil, err
		}
		last.Store(f.metadata)
	}
	f.root = (&schemaTreeBuilder{remaining: f.Metadata().Schema}).buildNode(nil)
	return f, nil
}

func decodeFooter(from io.ReaderAt, size int64, footer []byte, readBytes int) (m *metadata, err error) {
	if err := checkFooter(footer); err != nil {
		return nil, err
	}
	m = &metadata{encoded: bytes.Clone(footer), firstRows: []int64{0}}
	m.nullCounts = sync.OnceValue(func() *nullCounts { return decodeNullCounts(m.encoded) })
	detachable := &struct{ io.ReaderAt }{from}
	defer func() { detachable.ReaderAt = bytes.NewReader(nil) }() // the metadata outlives the split and its buffers
	m.File, err = parquet.OpenFile(detachable, size, parquet.SkipMagicBytes(true), parquet.SkipPageIndex(true),
		parquet.SkipBloomFilters(true), parquet.ReadBufferSize(readBytes), parquet.FileCompressionCodecs(boundedCodecs...))
	if err != nil {
		return nil, err
	}
	correctChunkSizes(m.Metadata(), size-trailerBytes-int64(len(footer)))
	for _, group := range m.Metadata().RowGroups {
		if group.NumRows < 0 || m.rowCount()+group.NumRows < 0 {
			return nil, fmt.Errorf("a row group has the invalid row count %d", group.NumRows)
		}
		m.firstRows = append(m.firstRows, m.rowCount()+group.NumRows)
	}
	if m.rowCount() < m.NumRows() { // some writers leave the total at 0
		return nil, fmt.Errorf("row groups contain only %d of the file's %d rows", m.rowCount(), m.NumRows())
	}
	return m, nil
}

var errEncrypted = unsupportedError{errors.New("encrypted files are not supported; write the file again without encryption")}

// earlyParquetMRPattern matches parquet-mr before 1.2.9. The earliest releases wrote no version.
var earlyParquetMRPattern = regexp.MustCompile(`^parquet-mr($| version 1\.([01]\.|2\.[0-8]\b))`)

// correctChunkSizes corrects the column chunk sizes written by early versions of parquet-mr, which omitted the
// dictionary page header from them (PARQUET-816). Those versions write chunks contiguously, so each chunk ends where
// the next chunk or the footer begins.
func correctChunkSizes(m *format.FileMetaData, footerStart int64) {
	if !earlyParquetMRPattern.MatchString(m.CreatedBy) {
		return
	}
	const maxDictionaryHeaderBytes = 100
	end := footerStart
	for _, group := range slices.Backward(m.RowGroups) {
		for i := range slices.Backward(group.Columns) {
			s := chunkByteRange(&group.Columns[i])
			if gap := end - s.to; gap > 0 && gap <= maxDictionaryHeaderBytes {
				group.Columns[i].MetaData.TotalCompressedSize += gap
			}
			end = s.from
		}
	}
}

func (m *metadata) rowCount() int64 { return m.firstRows[len(m.firstRows)-1] }

// nominalOffsetOfRow maps a row to a nominal byte offset by spreading the rows evenly over the file. A split owns the row
// groups whose first row maps into it.
func (f *file) nominalOffsetOfRow(row int64) int64 {
	if row >= f.rowCount() {
		return f.Size()
	}
	hi, lo := bits.Mul64(uint64(f.Size()), uint64(row))
	offset, _ := bits.Div64(hi, lo, uint64(f.rowCount()))
	return int64(offset)
}

// notParquetError diagnoses a file that lacks the Parquet trailer.
func notParquetError(from io.ReaderAt, size int64) error {
	head := make([]byte, min(size, 16))
	if n, err := from.ReadAt(head, 0); n < len(head) {
		return err
	}
	switch {
	case size == 0:
		return errors.New("file is empty, which is not valid Parquet; write it again, or remove it")
	case bytes.HasPrefix(head, []byte("PARE")):
		return errEncrypted
	case bytes.HasPrefix(head, []byte(magic)):
		return errors.New("Parquet file has no footer: it is truncated, or still being written; fetch or write the file again")
	case bytes.HasPrefix(head, []byte("\x1f\x8b")), bytes.HasPrefix(head, []byte("\x28\xb5\x2f\xfd")):
		return errors.New("file is compressed as a whole, but Parquet compresses only pages; decompress it")
	}
	return fmt.Errorf("not a Parquet file: it begins with %q; use a pattern that excludes it, such as *.parquet", head)
}

// recoverCorruption must be deferred around calls to parquet-go, which panics on some corrupt files.
func (p *cachedReader) recoverCorruption(err *error) {
	if cause := recover(); cause != nil {
		*err = fmt.Errorf("panic in the Parquet library: %v", cause)
	}
	if unsupported, ok := errors.AsType[unsupportedError](*err); ok {
		*err = unsupported
	} else if *err != nil {
		*err = cmp.Or(p.lastIOErr, corruptError(*err))
	}
}

func corruptError(cause error) error {
	return fmt.Errorf("file is corrupt or uses an unsupported feature: %v; fetch or write the file again", cause)
}

// A schemaNode is a column of a file, or a group of them.
type schemaNode struct {
	name, path string
	logical    logicalType
	physical   format.Type
	// The following fields are parameters of the logical type. Each is set only for the types to which it applies.
	unsigned      bool
	local         bool // a timestamp without a time zone
	json          bool
	unit          time.Duration
	scale, length int

	optional, repeated bool
	// definitionLevel is the Parquet definition level at which this node is present. For a repeated node,
	// repetitionLevel is the repetition level of each element after the first.
	definitionLevel, repetitionLevel int
	leafIndex                        int // leaf index
	children                         []*schemaNode
}

// A logicalType is the logical type of a column, worded for error messages.
type logicalType string

const (
	logicalBoolean     logicalType = "booleans"
	logicalInteger     logicalType = "integers"
	logicalFloat       logicalType = "32-bit floats"
	logicalDouble      logicalType = "64-bit floats"
	logicalDecimal     logicalType = "decimals"
	logicalText        logicalType = "text"
	logicalBinary      logicalType = "bytes"
	logicalUUID        logicalType = "UUIDs"
	logicalTimestamp   logicalType = "timestamps"
	logicalDate        logicalType = "dates"
	logicalTimeOfDay   logicalType = "times of day"
	logicalNull        logicalType = "nulls"
	logicalStruct      logicalType = "structs"
	logicalList        logicalType = "lists"
	logicalMap         logicalType = "maps"
	logicalUnsupported logicalType = "values of an unsupported type"
)

// A schemaTreeBuilder builds a tree of schemaNodes from a footer's flattened schema, which parquet-go has already
// validated.
type schemaTreeBuilder struct {
	remaining []format.SchemaElement
	leaves    int
}

func (t *schemaTreeBuilder) buildNode(parent *schemaNode) *schemaNode {
	e := &t.remaining[0]
	t.remaining = t.remaining[1:]
	n := &schemaNode{physical: e.Type.V, length: int(e.TypeLength.V), logical: logicalStruct}
	if parent != nil {
		n.name, n.path, n.definitionLevel, n.repetitionLevel = e.Name, e.Name, parent.definitionLevel, parent.repetitionLevel
		if parent.path != "" {
			n.path = parent.path + "." + e.Name
		}
		n.optional, n.repeated = e.RepetitionType.V == format.Optional, e.RepetitionType.V == format.Repeated
		if e.Type.Valid && e.NumChildren.V == 0 {
			n.leafIndex, n.logical = t.leaves, logicalTypeByPhysical[e.Type.V]
			t.leaves++
		}
		n.applyLogicalType(e)
	}
	if n.optional || n.repeated {
		n.definitionLevel++
	}
	if n.repeated {
		n.repetitionLevel++
	}
	for range e.NumChildren.V {
		n.children = append(n.children, t.buildNode(n))
	}
	return n
}

var logicalTypeByPhysical = map[format.Type]logicalType{
	format.Boolean: logicalBoolean, format.Int32: logicalInteger, format.Int64: logicalInteger, format.Int96: logicalTimestamp,
	format.Float: logicalFloat, format.Double: logicalDouble, format.ByteArray: logicalBinary, format.FixedLenByteArray: logicalBinary,
}

// refineLogicalType changes the logical type of n to the first argument, provided that the current type is one of the
// remaining arguments. Otherwise it marks n as logicalUnsupported.
func (n *schemaNode) refineLogicalType(to logicalType, from ...logicalType) {
	if !slices.Contains(from, n.logical) {
		to = logicalUnsupported
	}
	n.logical = to
}

func (n *schemaNode) applyLogicalType(e *format.SchemaElement) {
	switch l := e.LogicalType.Value.(type) {
	case nil:
		if e.ConvertedType.Valid {
			n.applyConvertedType(e)
		}
	case *format.StringType, *format.EnumType, *format.JsonType:
		n.refineLogicalType(logicalText, logicalBinary)
		_, n.json = l.(*format.JsonType)
	case *format.BsonType, *format.GeometryType, *format.GeographyType:
	case *format.UUIDType:
		if n.refineLogicalType(logicalUUID, logicalBinary); n.length != 16 {
			n.logical = logicalUnsupported
		}
	case *format.IntType:
		n.refineLogicalType(logicalInteger, logicalInteger)
		n.unsigned = !l.IsSigned
	case *format.DecimalType:
		n.setDecimal(l.Scale)
	case *format.DateType:
		n.refineLogicalType(logicalDate, logicalInteger)
	case *format.TimestampType:
		n.setUnit(logicalTimestamp, l.Unit)
		n.local = !l.IsAdjustedToUTC
	case *format.TimeType:
		n.setUnit(logicalTimeOfDay, l.Unit)
	case *format.NullType:
		n.logical = logicalNull
	case *format.ListType:
		n.refineLogicalType(logicalList, logicalStruct)
	case *format.MapType:
		n.refineLogicalType(logicalMap, logicalStruct)
	default:
		n.logical = logicalUnsupported
	}
}

func (n *schemaNode) setUnit(to logicalType, unit format.TimeUnit) {
	if n.refineLogicalType(to, logicalInteger); unit.Value == nil {
		n.logical = logicalUnsupported
	} else {
		n.unit = unit.Value.Duration()
	}
}

func (n *schemaNode) setDecimal(scale int32) {
	const largest = 1000 // far above what any writer uses; stops a corrupt footer from requesting a huge number
	if n.refineLogicalType(logicalDecimal, logicalInteger, logicalBinary); scale < 0 || scale > largest {
		n.logical = logicalUnsupported
	}
	n.scale = int(scale)
}

// applyConvertedType applies the converted type, the only annotation that older writers set.
func (n *schemaNode) applyConvertedType(e *format.SchemaElement) {
	milli, micro := format.TimeUnit{Value: &format.MilliSeconds{}}, format.TimeUnit{Value: &format.MicroSeconds{}}
	switch e.ConvertedType.V {
	case deprecated.UTF8, deprecated.Enum, deprecated.Json:
		n.refineLogicalType(logicalText, logicalBinary)
	case deprecated.Bson, deprecated.Int8, deprecated.Int16, deprecated.Int32, deprecated.Int64:
	case deprecated.Uint8, deprecated.Uint16, deprecated.Uint32, deprecated.Uint64:
		n.unsigned = true
	case deprecated.Decimal:
		n.setDecimal(e.Scale.V)
	case deprecated.Date:
		n.refineLogicalType(logicalDate, logicalInteger)
	case deprecated.TimestampMillis:
		n.setUnit(logicalTimestamp, milli)
	case deprecated.TimestampMicros:
		n.setUnit(logicalTimestamp, micro)
	case deprecated.TimeMillis:
		n.setUnit(logicalTimeOfDay, milli)
	case deprecated.TimeMicros:
		n.setUnit(logicalTimeOfDay, micro)
	case deprecated.List:
		n.refineLogicalType(logicalList, logicalStruct)
	case deprecated.Map, deprecated.MapKeyValue:
		if !n.repeated { // otherwise it is a map entry
			n.refineLogicalType(logicalMap, logicalStruct)
		}
	default:
		n.logical = logicalUnsupported
	}
}
