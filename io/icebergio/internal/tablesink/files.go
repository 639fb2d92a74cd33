package tablesink

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/apache/iceberg-go"
	iceio "github.com/apache/iceberg-go/io"
	"github.com/apache/iceberg-go/table"
	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/compress"
)

const (
	flushBytes    = 32 << 10 // encoded rows that are passed to the Parquet writer at once
	spillBytes    = 8 << 20  // encoded rows that wait in memory for their partitions' files
	rowGroupBytes = 64 << 20
	maxBoundBytes = 64 // longer column bounds are omitted, to keep manifests small
)

var codecs = map[string]compress.Codec{"zstd": &parquet.Zstd, "snappy": &parquet.Snappy, "gzip": &parquet.Gzip, "uncompressed": &parquet.Uncompressed}

// A store creates files in a table's data directory.
type store struct {
	iceio.WriteFileIO
	table.LocationProvider
	reopen func() (store, error) // with current credentials
}

func storeOf(ctx context.Context, t *table.Table) (s store, err error) {
	fs, err := t.FS(ctx)
	if err != nil {
		return s, fmt.Errorf("opening %s: %w", t.Location(), err)
	}
	if s.WriteFileIO, _ = fs.(iceio.WriteFileIO); s.WriteFileIO == nil {
		return s, fmt.Errorf("the file system of %s is read-only; use another location", t.Location())
	}
	s.reopen = func() (store, error) { return storeOf(ctx, t) }
	s.LocationProvider, err = t.LocationProvider()
	return s, err
}

func (s *store) create(suffix string) (string, iceio.FileWriter, error) {
	current, err := s.reopen()
	if err != nil {
		return "", nil, err
	}
	*s = current
	path := s.NewDataLocation(rand.Text() + suffix)
	out, err := s.Create(path)
	return path, out, err
}

func closeDurably(out iceio.FileWriter) (err error) {
	if f, ok := out.(*os.File); ok {
		err = f.Sync()
	}
	return errors.Join(err, out.Close())
}

// A dataFile describes a complete Parquet file. Checkpoints store it as JSON.
type dataFile struct {
	Path      string         `json:"path"`
	Bytes     int64          `json:"bytes"`
	Rows      int64          `json:"rows"`
	Spec      int            `json:"spec"`
	Partition []byte         `json:"partition,omitempty"` // see fileSet.partition
	Values    map[int]int64  `json:"values"`
	Nulls     map[int]int64  `json:"nulls"`
	Lower     map[int][]byte `json:"lower"`
	Upper     map[int][]byte `json:"upper"`
}

// A fileSet writes encoded rows to one Parquet file per partition, or more if a file reaches the table's target size.
//
// Only one file is open at a time, so memory does not grow with the number of partitions. The rows of the first
// partition go directly to that file. Other rows wait in memory and then in a temporary file, until finish.
type fileSet struct {
	store
	spec         iceberg.PartitionSpec
	options      []parquet.WriterOption
	targetBytes  int64
	columns      *shredder // values that are not yet in the open file
	partitioners []partitioner
	key          []byte

	current    string // the partition of the open file
	diverted   bool   // the last row was for another partition, so the next one probably is too
	file       dataFile
	out        iceio.FileWriter
	parquet    *parquet.GenericWriter[any]
	buffer     []byte // the rows that the values in columns refer to
	groupStart int64

	waiting      map[string]*waitingRows
	waitingBytes int
	spill        *os.File
	spillSize    int64

	done []dataFile
}

type waitingRows struct {
	rows    []byte
	spilled [][2]int64 // offset and length
}

type partitioner struct {
	source    *leaf // nil if the rows lack the column, which is then NULL
	transform iceberg.Transform
	hourly    bool              // the result is the same for all timestamps of an hour
	results   map[string][]byte // by source value, because the library's transforms allocate
	// The last source value and its result, because consecutive rows often share them.
	value, result, scratch []byte
}

func newFileSet(s store, t *table.Table, spec iceberg.PartitionSpec, fields []iceberg.NestedField) (*fileSet, error) {
	codec := strings.ToLower(t.Properties().Get("write.parquet.compression-codec", "zstd"))
	if codecs[codec] == nil {
		return nil, fmt.Errorf("the table's write.parquet.compression-codec is %q; set it to zstd, snappy, gzip or uncompressed", codec)
	}
	f := &fileSet{
		store: s, spec: spec, targetBytes: int64(t.Properties().GetInt("write.target-file-size-bytes", 512<<20)),
		columns: newShredder(fields), waiting: map[string]*waitingRows{},
	}
	// Version 1 pages are supported by every reader.
	f.options = []parquet.WriterOption{f.columns.schema, parquet.Compression(codecs[codec]), parquet.DataPageVersion(1), parquet.DictionaryMaxBytes(1 << 20)}

	// The column index has the bounds of pages. In a page header, a long text would exceed the size that Arrow accepts.
	f.options = append(f.options, parquet.DataPageStatistics(false))
	for i, path := range f.columns.schema.Columns() {
		// The Java library compares UUIDs as signed numbers, so correct bounds make it skip rows and delete files.
		// Parquet's bounds exclude NaN, so readers skip the rows that have it.
		if t := f.columns.leaves[i].Type; t.Equals(iceberg.UUIDType{}) || isFloat(t) {
			f.options = append(f.options, parquet.SkipPageBounds(path...))
		}
	}
	// Otherwise the first commit would fail, after its checkpoint.
	if _, err := iceberg.NewManifestWriter(t.Metadata().Version(), io.Discard, spec, t.Schema(), 0); err != nil {
		return nil, fmt.Errorf("iceberg-go cannot write manifests for the partition spec: %w; rename or remove that partition field", err)
	}
	for _, field := range spec.Fields() {
		p := partitioner{transform: field.Transform, results: map[string][]byte{}}
		if i := slices.IndexFunc(f.columns.leaves, func(l *leaf) bool { return l.ID == field.SourceID() }); i >= 0 {
			p.source = f.columns.leaves[i]
			p.source.partitions = true
		}
		switch field.Transform.(type) {
		case iceberg.UnknownTransform:
			return nil, fmt.Errorf("the partition transform %v is unknown; change the table's partition spec", field.Transform)
		case iceberg.YearTransform, iceberg.MonthTransform, iceberg.DayTransform, iceberg.HourTransform:
			p.hourly = p.source != nil && p.source.kind == parquet.Int64
		}
		f.partitioners = append(f.partitioners, p)
	}
	return f, nil
}

// partition returns the partition values of the last row, each as Null or as a text with its single-value serialization.
func (f *fileSet) partition() ([]byte, error) {
	const hour = 3600e6 // microseconds
	f.key = f.key[:0]
	for i := range f.partitioners {
		p := &f.partitioners[i]
		if p.source == nil || p.source.values[p.source.rowStart].IsNull() {
			f.key = append(f.key, Null)
			continue
		}
		v := &p.source.values[p.source.rowStart]
		if p.hourly {
			n := v.Int64()
			v = new(parquet.Int64Value(n - (n%hour+hour)%hour))
		}
		if p.scratch = v.AppendBytes(p.scratch[:0]); p.result == nil || !bytes.Equal(p.scratch, p.value) {
			p.value, p.result = append(p.value[:0], p.scratch...), p.results[string(p.scratch)]
		}
		if p.result == nil {
			literal, err := p.source.literal(*v)
			if err != nil {
				return nil, err
			}
			result := []byte{Null}
			if out := p.transform.Apply(iceberg.Optional[iceberg.Literal]{Val: literal, Valid: true}); out.Valid {
				serialized, err := out.Val.MarshalBinary()
				if err != nil {
					return nil, err
				}
				result = AppendText(nil, serialized)
			}
			if len(p.results) >= 4096 {
				clear(p.results)
			}
			p.results[string(p.value)], p.result = result, result
		}
		f.key = append(f.key, p.result...)
	}
	return f.key, nil
}

func (f *fileSet) add(row []byte) error {
	checkOnly := f.diverted
	if err := f.shred(row, checkOnly); err != nil {
		return err
	}
	partition, err := f.partition()
	if err != nil {
		return err
	}
	if f.current == "" {
		f.current = string(partition)
	}
	if f.diverted = f.current != string(partition); !f.diverted && !checkOnly {
		return f.keepRow()
	}
	if f.dropRow(row); !f.diverted {
		return f.addToFile(row)
	}
	w := f.waiting[string(partition)]
	if w == nil {
		w = &waitingRows{}
		f.waiting[string(partition)] = w
	}
	w.rows = appendSized(w.rows, row)
	if f.waitingBytes += len(row); f.waitingBytes < spillBytes {
		return nil
	}
	if f.spill == nil {
		if f.spill, err = os.CreateTemp("", "millrace-iceberg-"); err != nil {
			return fmt.Errorf("spilling the rows of partitions: %w; set TMPDIR to a writable directory", err)
		}
		_ = os.Remove(f.spill.Name()) // so that a killed process leaves nothing; fails on Windows
	}
	for _, w := range f.waiting {
		if len(w.rows) > 0 {
			if _, err := f.spill.Write(w.rows); err != nil {
				return err
			}
			w.spilled = append(w.spilled, [2]int64{f.spillSize, int64(len(w.rows))})
			f.spillSize += int64(len(w.rows))
		}
		if cap(w.rows) > 2*len(w.rows) { // so the buffers that are reused total at most twice spillBytes
			w.rows = nil
		}
		w.rows = w.rows[:0]
	}
	f.waitingBytes = 0
	return nil
}

// shred validates a row and adds its values to the columns. If it succeeds, keepRow or dropRow must follow, and
// with checkOnly it must be dropRow.
func (f *fileSet) shred(row []byte, checkOnly bool) error {
	f.buffer = append(f.buffer, row...)
	err := f.columns.add(f.buffer[len(f.buffer)-len(row):], checkOnly)
	if err != nil {
		f.dropRow(row)
	}
	return err
}

func (f *fileSet) dropRow(row []byte) {
	f.buffer = f.buffer[:len(f.buffer)-len(row)]
	for _, l := range f.columns.leaves {
		l.values, l.wide = l.values[:l.rowStart], l.wide[:min(len(l.wide), 16*l.rowStart)]
	}
}

func (f *fileSet) keepRow() (err error) {
	if f.out == nil {
		f.file, f.groupStart = dataFile{Spec: f.spec.ID(), Partition: []byte(f.current)}, 0
		path, out, err := f.create(".parquet")
		if err != nil {
			return err
		}
		f.file.Path, f.out, f.parquet = path, out, parquet.NewGenericWriter[any](out, f.options...)
	}
	if f.file.Rows++; len(f.buffer) < flushBytes {
		return nil
	}
	switch err = f.flush(); {
	case err != nil:
	case f.parquet.Size() >= f.targetBytes:
		err = f.closeFile()
	case f.parquet.Size()-f.groupStart >= rowGroupBytes:
		err = f.parquet.Flush()
		f.groupStart = f.parquet.Size()
	}
	return err
}

func (f *fileSet) flush() error {
	for i, column := range f.parquet.ColumnWriters() {
		if _, err := column.WriteRowValues(f.columns.leaves[i].values); err != nil {
			return err
		}
	}
	f.columns.reset()
	f.buffer = f.buffer[:0]
	return nil
}

func (f *fileSet) closeFile() error {
	if f.out == nil {
		return nil
	}
	if err := cmp.Or(f.flush(), f.parquet.Close()); err != nil {
		return err
	}
	f.file.Bytes = f.parquet.File().Size()
	err := errors.Join(closeDurably(f.out), f.collectMetrics())
	f.done, f.out, f.parquet = append(f.done, f.file), nil, nil
	return err
}

// collectMetrics derives from the footer the column metrics with which readers skip files.
func (f *fileSet) collectMetrics() error {
	d := &f.file
	d.Values, d.Nulls, d.Lower, d.Upper = map[int]int64{}, map[int]int64{}, map[int][]byte{}, map[int][]byte{}
	for i, l := range f.columns.leaves {
		if l.repeated {
			continue
		}
		// Floating-point bounds need NaN counts, and the footer's order of wide decimals depends on the Parquet library.
		_, isDecimal := l.Type.(iceberg.DecimalType)
		kind := l.kind
		bounded := !isFloat(l.Type) && !(isDecimal && kind == parquet.FixedLenByteArray)
		var extremes []parquet.Value
		for _, group := range f.parquet.File().Metadata().RowGroups {
			chunk := &group.Columns[i].MetaData
			stats := &chunk.Statistics
			d.Values[l.ID] += chunk.NumValues
			d.Nulls[l.ID] += stats.NullCount
			if stats.NullCount < chunk.NumValues {
				if bounded = bounded && len(stats.MaxValue) > 0 && max(len(stats.MinValue), len(stats.MaxValue)) <= maxBoundBytes; bounded {
					extremes = append(extremes, kind.Value(bytes.Clone(stats.MinValue)), kind.Value(bytes.Clone(stats.MaxValue)))
				}
			}
		}
		if !bounded || len(extremes) == 0 {
			continue
		}
		slices.SortFunc(extremes, l.parquetType.Compare)
		for j, bounds := range []map[int][]byte{d.Lower, d.Upper} {
			literal, err := l.literal(extremes[j*(len(extremes)-1)])
			if err == nil {
				bounds[l.ID], err = literal.MarshalBinary()
			}
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// finish completes the files and returns them. The set is then empty.
func (f *fileSet) finish() ([]dataFile, error) {
	if err := f.closeFile(); err != nil {
		return nil, err
	}
	var spilled []byte
	for partition, w := range f.waiting {
		f.current = partition
		for _, extent := range w.spilled {
			spilled = slices.Grow(spilled[:0], int(extent[1]))[:extent[1]]
			if _, err := f.spill.ReadAt(spilled, extent[0]); err != nil {
				return nil, err
			}
			if err := f.addAllToFile(spilled); err != nil {
				return nil, err
			}
		}
		if err := cmp.Or(f.addAllToFile(w.rows), f.closeFile()); err != nil {
			return nil, err
		}
	}
	done := f.done
	f.done = nil
	f.discard()
	return done, nil
}

func (f *fileSet) addAllToFile(rows []byte) (err error) {
	for row := []byte(nil); len(rows) > 0 && err == nil; {
		row, rows = cutSized(rows)
		err = f.addToFile(row)
	}
	return err
}

func (f *fileSet) addToFile(row []byte) error {
	if err := f.shred(row, false); err != nil {
		return err
	}
	return f.keepRow()
}

// discard removes unfinished output. It ignores errors, because the removal of orphan files collects what remains.
func (f *fileSet) discard() {
	if f.out != nil {
		_ = f.out.Close()
		f.done = append(f.done, f.file)
	}
	for _, file := range f.done {
		_ = f.Remove(file.Path)
	}
	if f.spill != nil {
		_, _ = f.spill.Close(), os.Remove(f.spill.Name())
	}
	clear(f.waiting)
	f.current, f.out, f.done, f.spill, f.spillSize, f.waitingBytes = "", nil, nil, nil, 0, 0
}

var promotedFrom = map[string]iceberg.Type{"long": iceberg.Int32Type{}, "double": iceberg.Float32Type{}}

// entry converts the file for a manifest. If key is not empty, the file is an equality delete file on those field IDs.
func (d dataFile) entry(t *table.Table, key []int) (iceberg.DataFile, error) {
	spec := t.Metadata().PartitionSpecByID(d.Spec) // the current spec, or that of a live file
	values, rest := map[int]any{}, d.Partition
	for _, field := range spec.PartitionType(t.Schema()).FieldList {
		isNull := rest[0] == Null
		if values[field.ID], rest = nil, rest[1:]; isNull {
			continue
		}
		var serialized []byte
		if serialized, rest = cutSized(rest); field.Type.Equals(iceberg.UnknownType{}) { // the column was dropped
			continue
		}
		literal, err := iceberg.LiteralFromBytes(field.Type, serialized)
		if narrow := promotedFrom[field.Type.String()]; narrow != nil && len(serialized) == 4 { // promoted since the file was written
			literal, _ = iceberg.LiteralFromBytes(narrow, serialized)
			literal, err = literal.To(field.Type)
		}
		if err != nil {
			return nil, fmt.Errorf("the partition field %s of %s: %w", field.Name, d.Path, err)
		}
		values[field.ID] = literal.Any()
	}
	content := iceberg.EntryContentData
	if len(key) > 0 {
		content = iceberg.EntryContentEqDeletes
	}
	b, err := iceberg.NewDataFileBuilder(*spec, content, d.Path, iceberg.ParquetFile, values, nil, nil, d.Rows, d.Bytes)
	if err != nil {
		return nil, err
	}
	if len(key) > 0 {
		b.EqualityFieldIDs(key)
	}
	return b.ValueCounts(d.Values).NullValueCounts(d.Nulls).LowerBoundValues(d.Lower).UpperBoundValues(d.Upper).Build(), nil
}
