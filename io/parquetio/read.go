package parquetio

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"reflect"
	"strings"
	"sync"
	"sync/atomic"
	"time"
	"unsafe"

	"github.com/millrace/millrace/internal/util/stamping"
	"github.com/millrace/millrace/io/compression"
	"github.com/millrace/millrace/io/files"
	"github.com/millrace/millrace/io/internal/buckets"
	"github.com/millrace/millrace/io/internal/filesource"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/transforms"
)

// Options configure how rows of type T are read. The zero value reads all rows once, without event times.
type Options[T any] struct {
	// TimeColumn names the event time column. T must have a matching field of type [time.Time] or [model.Timestamp],
	// or a pointer to one. A null or the zero [time.Time] means no event time.
	TimeColumn string
	// EventTime returns the event time of a row, or [model.NoTimestamp]. It is an alternative to TimeColumn.
	EventTime func(T) model.Timestamp
	// OutOfOrderness is the maximum lag of a row behind the latest preceding event time in its split. If it is 0 and
	// Follow is not set, rows may be in any order, and windows fire at the end of the input.
	OutOfOrderness time.Duration
	// From and Until restrict the input to event times in [From, Until); a zero time means no bound. If either is
	// set, rows without an event time are dropped. With TimeColumn, row groups whose statistics lie outside the
	// range are skipped, unless the column is INT96.
	From, Until time.Time
	// Follow, if set, makes the source keep reading new files. Each is read once it has stopped changing.
	Follow *files.Follow
	// AllowNoFiles treats a pattern that matches no file as an empty input.
	AllowNoFiles bool
	// MinSplitBytes is the minimum size of a split. 0 means 1 MiB.
	MinSplitBytes int64
	// MaxRowBytes limits the memory of the strings, bytes, lists and maps of one row, and so of each value. 0 means 64 MiB.
	MaxRowBytes int64
	// MaxPageBytes limits the decompressed size of one page or dictionary. A reader holds one page and one dictionary per
	// column. 0 means 256 MiB.
	MaxPageBytes int64
	// IgnoreTableLog reads the data files of a Delta Lake, Iceberg or Hudi table as plain Parquet, including the rows
	// that the table has deleted, updated or never committed. Without it, such files are an error.
	//
	// If an Iceberg table's metadata is stored elsewhere, the source recognizes only the files that have Iceberg's schema
	// in their footer.
	IgnoreTableLog bool
}

// Read reads the rows of the files that match pattern; see [Source].
func Read[T any](p *model.Pipeline, pattern string, opts Options[T], transformOpts ...model.Option) model.PCollection[T] {
	return transforms.Read(p, Source(pattern, opts), transformOpts...)
}

// Source returns a source of the rows of the files that match pattern. For patterns, see
// [github.com/millrace/millrace/io/textio.Source]. Spark's auxiliary files are skipped: names that end in .crc,
// names that start with _ and do not end in .parquet, and the _temporary directory.
//
// All footers are checked before any row is read. Each file must have a compatible column for each required field;
// apart from that, the files' schemas may differ. Columns without a field are not read. A value that does not fit its
// field fails the job or, if Follow is set, suspends the file.
//
// A field without a column takes its value from a Hive partition directory with the field's name, such as
// day=2024-03-01, if the file's path contains one. Files of a Delta Lake, Iceberg or Hudi table are an error; see
// IgnoreTableLog.
//
// A split is one or more row groups. A restored reader decodes the current row group again up to the checkpointed row.
// For each column, a reader holds one page and one dictionary, and for an object store, read buffers of up to 3 MiB.
// Each pointer field and each string costs an allocation, except that rows share dictionary-encoded strings.
//
// A row without an event time is timestamped with its split's watermark, so it is never late.
//
// In a partition directory, %XX escapes are decoded, and __HIVE_DEFAULT_PARTITION__ is read as null or the empty
// string. If a partition name repeats in the path, the innermost directory is used.
//
// The source cannot read:
//   - a column whose codec differs between row groups;
//   - a footer over 128 MiB, or more than a million columns, row groups and column chunks in total;
//   - a page header over 16 MiB, a decimal over 512 bytes, or a schema nested more than 100 levels deep;
//   - 32-bit integer columns written by DuckDB with parquet_version v2, if values differ by 2³¹ or more, or if unsigned
//     values reach 2³¹.
func Source[T any](pattern string, opts Options[T]) source.Source[T] {
	all, p := readPlanOf(reflect.TypeFor[T](), pattern, opts.EventTime != nil, Options[any]{
		TimeColumn: opts.TimeColumn, OutOfOrderness: opts.OutOfOrderness, From: opts.From, Until: opts.Until,
		Follow: opts.Follow, AllowNoFiles: opts.AllowNoFiles, MinSplitBytes: opts.MinSplitBytes,
		MaxRowBytes: opts.MaxRowBytes, MaxPageBytes: opts.MaxPageBytes, IgnoreTableLog: opts.IgnoreTableLog,
	})
	at := opts.EventTime
	if p.timeFieldShape != nil {
		at = func(row T) model.Timestamp { return p.eventTime(unsafe.Pointer(&row)) }
	}
	src := filesource.NewBatched(all, func(_ context.Context, in *filesource.Input) (filesource.BatchDecoder[T], error) {
		if p.isAuxiliaryFile(in.File.Path) {
			return func([]T) (int, error) { in.ClaimUpTo(in.Stop()); return 0, io.EOF }, nil
		}
		d, err := newDecoder(p, in)
		return func(rows []T) (int, error) {
			clear(rows)
			n, err := d.read(stridedRows{unsafe.Pointer(unsafe.SliceData(rows)), p.rowShape.typ.Size(), len(rows)})
			if !p.hasTimeRange {
				return n, err
			}
			kept := 0
			for i := range n {
				if t := at(rows[i]); p.isInTimeRange(t) && (t != stamping.ZeroTime || !all.ZeroTimeIsMissing) {
					rows[kept] = rows[i]
					kept++
				}
			}
			return kept, err
		}, err
	})
	if at == nil {
		return src
	}
	return filesource.WithEventTimes(src, at, opts.OutOfOrderness)
}

// A readPlan describes the conversion of files to rows. It is safe for concurrent use.
type readPlan struct {
	pattern         string
	allowNoFiles    bool
	ignoresTableLog bool
	rowShape        *typeShape
	limits          readLimits
	readBytes       int // size of each column's read buffer
	// timeFieldShape describes the type of timeField, without its pointer if it has one. It is nil if TimeColumn is not
	// set.
	timeFieldShape *typeShape
	timeField      field
	// If hasTimeRange is set, only event times in [from, until) are read.
	hasTimeRange bool
	from, until  model.Timestamp
	lastFooter   atomic.Pointer[metadata]
	// pageBuffers holds the *pageBuffers of finished splits.
	pageBuffers sync.Pool
}

// readPlanOf builds the read plan. The timed argument reports whether the user set Options.EventTime.
func readPlanOf(row reflect.Type, pattern string, timed bool, o Options[any]) (*filesource.Files, *readPlan) {
	p := &readPlan{pattern: pattern, allowNoFiles: o.AllowNoFiles, from: model.NoTimestamp + 1, until: model.MaxTimestamp + 1}
	p.ignoresTableLog = o.IgnoreTableLog
	p.readBytes = localReadBytes
	if _, remote := buckets.Parse(pattern); remote {
		p.readBytes = remoteReadBytes
	}
	p.limits = readLimits{maxRowBytes: cmp.Or(o.MaxRowBytes, defaultMaxRowBytes), maxPageBytes: cmp.Or(o.MaxPageBytes, defaultMaxPageBytes)}
	var err error
	if p.rowShape, err = shapeOfRow(row); err == nil && o.TimeColumn != "" {
		err = p.findTimeColumn(o.TimeColumn)
	}
	if o.MaxRowBytes < 0 || o.MaxPageBytes < 0 {
		err = errors.Join(err, errors.New("MaxRowBytes or MaxPageBytes is negative; 0 means the default"))
	}
	text := "Parquet"
	if !o.From.IsZero() {
		p.hasTimeRange, p.from = true, model.TimestampOf(o.From)
		text += ", from " + o.From.UTC().Format(time.RFC3339Nano)
	}
	if !o.Until.IsZero() {
		p.hasTimeRange, p.until = true, model.TimestampOf(o.Until)
		text += ", until " + o.Until.UTC().Format(time.RFC3339Nano)
	}
	switch {
	case timed && o.TimeColumn != "":
		err = errors.Join(err, errors.New("both TimeColumn and EventTime are set; set only one"))
	case !timed && o.TimeColumn == "" && (p.hasTimeRange || o.OutOfOrderness != 0):
		err = errors.Join(err, errors.New("From, Until or OutOfOrderness is set, but rows have no event time; set TimeColumn or EventTime"))
	case p.from >= p.until:
		err = errors.Join(err, fmt.Errorf("From is %v and Until is %v, so no row would be read; From must be before Until", o.From, o.Until))
	}
	all := &filesource.Files{
		Name: "parquetio", Pattern: pattern, Format: text, Err: err, Check: p.checkFooters, ZeroTimeIsMissing: timed,
		Options: filesource.Options{
			Compression: compression.None, AllowNoFiles: o.AllowNoFiles, MinSplitBytes: o.MinSplitBytes,
			Follow: o.Follow, OnlyComplete: true, Rows: true,
		},
	}
	if !o.IgnoreTableLog {
		filesource.RejectLakehouseTables(all)
	}
	return all, p
}

func (p *readPlan) findTimeColumn(column string) error {
	f, found := p.rowShape.fieldNamed(column)
	for _, other := range p.rowShape.fields {
		if !found && normalizeColumnName(other.name) == normalizeColumnName(column) {
			f, found = other, true
		}
	}
	if !found {
		return fmt.Errorf("TimeColumn is %q, and %s has no field for that column; add a time.Time with the tag parquet:%[1]q", column, p.rowShape.path)
	}
	s := f.typeShape
	if s.kind == pointerShape {
		s = s.elem
	}
	if s.kind != timeShape {
		return fmt.Errorf("TimeColumn is %q, but %s is a %v; make it a time.Time, with the tag option unit if the column has plain integers, or use EventTime", column, f.path, f.typ)
	}
	if f.optional && f.typ == timestampType {
		return fmt.Errorf("TimeColumn is %q, but a null would leave %s at the year 1970; make it a pointer, or a time.Time", column, f.path)
	}
	p.timeFieldShape, p.timeField = s, f
	return nil
}

// eventTime returns the time in the TimeColumn of a row.
func (p *readPlan) eventTime(row unsafe.Pointer) model.Timestamp {
	at := unsafe.Add(row, p.timeField.offset)
	if p.timeField.kind == pointerShape {
		if at = *(*unsafe.Pointer)(at); at == nil {
			return model.NoTimestamp
		}
	}
	if p.timeFieldShape.typ == timeType {
		return stamping.TimestampOrNone(model.TimestampOf(*(*time.Time)(at)))
	}
	return *(*model.Timestamp)(at)
}

func (p *readPlan) isInTimeRange(t model.Timestamp) bool { return p.from <= t && t < p.until }

// isAuxiliaryFile reports whether path is an auxiliary file written by Spark or Hadoop.
func (p *readPlan) isAuxiliaryFile(path string) bool {
	const unfinished = "/_temporary/"
	name := filepath.Base(path)
	return strings.HasSuffix(name, ".crc") || strings.HasPrefix(name, "_") && !strings.HasSuffix(name, ".parquet") ||
		strings.Count("/"+filepath.ToSlash(path), unfinished) > strings.Count("/"+filepath.ToSlash(p.pattern), unfinished)
}

// checkFooters reads the footers of all files.
func (p *readPlan) checkFooters(ctx context.Context, all []filesource.File) error {
	checked := 0
	for _, f := range all {
		if err := ctx.Err(); err != nil {
			return err
		}
		if p.isAuxiliaryFile(f.Path) {
			continue
		}
		stored, err := f.Open()
		if err != nil {
			return err
		}
		_, err = p.openAndBindFile(f.Path, stored, f.Size)
		if stored.Close(); err != nil {
			return fmt.Errorf("%s: %w", f.Path, err)
		}
		checked++
	}
	if checked == 0 && len(all) > 0 && !p.allowNoFiles {
		return fmt.Errorf("%q matches only Spark auxiliary files, such as %s; correct the pattern (**/*.parquet also searches subdirectories), or set AllowNoFiles if this is expected", p.pattern, all[0].Path)
	}
	return nil
}
