package tablesink

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/apache/iceberg-go"
	"github.com/apache/iceberg-go/table"

	"github.com/millrace/millrace/io/mirrorsink"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/sink"
)

// A destination is the part of the sink that does not depend on the element type. It takes encoded rows (rows.go).
type destination struct {
	mirrorsink.Declaration
	opts      Options
	err       error // a construction error
	id        table.Identifier
	row       *iceberg.StructType // the columns of the rows; a field ID is 0 unless it selects the table's column
	key       []int               // indexes in row
	newSchema *iceberg.Schema
	newSpec   iceberg.PartitionSpec

	latest     atomic.Pointer[table.Table] // as the last commit loaded it; writers follow it without waiting for mu
	logForeign sync.Once

	mu          sync.Mutex // guards the fields below, and serializes changes to the table
	openWriters int
	series      map[shardID]*series
	attempted   map[string]uint64 // by series, the highest number passed to Commit
	watermarks  map[int]model.Timestamp
	shardCount  int // of the shards in watermarks
	index       keyIndex
}

type shardID struct {
	owner string
	index int
}

// A series numbers the outputs of one shard in one process. Its ID is random, so the outputs of different jobs, or of
// attempts restored from the same savepoint, are never mistaken for each other.
type series struct {
	id   string
	last atomic.Uint64
}

func newDestination(opts Options, row *iceberg.StructType, rowErr error) *destination {
	d := &destination{opts: opts, id: strings.Split(opts.Table, "."), row: row, series: map[shardID]*series{}, attempted: map[string]uint64{}}
	switch {
	case rowErr != nil:
		d.err = rowErr
	case opts.Catalog == nil:
		d.err = errors.New("WriteOptions.Catalog is nil; open a catalog with a package of iceberg-go, such as catalog/rest")
	case len(d.id) < 2 || slices.Contains(d.id, ""):
		d.err = errors.New(`WriteOptions.Table needs a namespace and a name, such as "shop.orders"`)
	case opts.CommitInterval < 0:
		d.err = fmt.Errorf("WriteOptions.CommitInterval is %v; it must be positive, or 0 for a snapshot per checkpoint", opts.CommitInterval)
	default:
		d.err = d.planTable()
	}
	if len(opts.Key) > 0 {
		d.Declaration = mirrorsink.Declare(d.Describe(), opts.Key, d.isEmpty)
	}
	return d
}

func (d *destination) Validate() error  { return d.wrap(d.err) }
func (d *destination) Describe() string { return "Iceberg table " + d.opts.Table }
func (d *destination) String() string   { return d.Describe() }

// isEmpty reports whether the table does not exist, or has no snapshot.
func (d *destination) isEmpty(ctx context.Context) (bool, error) {
	t, err := d.load(ctx)
	if isMissing(err) {
		return true, nil
	}
	if err != nil {
		return false, err
	}
	return t.CurrentSnapshot() == nil, nil
}

func (d *destination) Changelog() (sink.Changelog, string) {
	if len(d.opts.Key) > 0 {
		return sink.Upserts, ""
	}
	return sink.Appends, "WriteOptions.Key"
}

func (d *destination) wrap(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("icebergio: table %q: %w", d.opts.Table, err)
}

// A writer writes one shard. If rows must be merged with those of other shards or checkpoints, by key or for the
// commit interval, it writes them to segments (staged.go). Otherwise it writes the table's Parquet files.
type writer struct {
	*destination
	table      *table.Table
	columns    segmentHeader
	series     *series
	files      *fileSet
	keys       *shredder // validates the keys of deletions; nil if the sink appends
	header     []byte    // of each segment; nil if the writer writes Parquet files
	records    []byte
	segments   []segment
	closing    sync.WaitGroup // of the last segment; guards segmentErr
	segmentErr error
	watermark  *model.Timestamp
	closed     bool
}

func (d *destination) open(ctx context.Context, shard sink.Shard) (*writer, error) {
	if d.err != nil {
		return nil, d.err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	w := &writer{destination: d}
	var header *segmentHeader
	if err := retry(ctx, func() (err error) { w.table, header, err = d.ensureTable(ctx); return err }); err != nil {
		return nil, err
	}
	d.latest.Store(w.table)
	s, err := storeOf(ctx, w.table)
	if err != nil {
		return nil, err
	}
	if err := w.use(w.table, s, *header); err != nil {
		return nil, err
	}
	id := shardID{shard.Owner, shard.Index}
	if w.series = d.series[id]; w.series == nil || shard.Owner == "" {
		w.series = &series{id: rand.Text()}
		d.series[id] = w.series
	}
	d.openWriters++
	return w, nil
}

// use makes the writer write the columns to a version of the table. The writer must have no unprepared rows.
func (w *writer) use(t *table.Table, s store, columns segmentHeader) error {
	files, err := newFileSet(s, t, t.Spec(), columns.Schema.Fields())
	if err != nil {
		return err
	}
	w.table = t
	w.columns = columns
	w.files = files
	if len(w.key) > 0 || w.opts.CommitInterval > 0 {
		w.header, _ = json.Marshal(columns) // cannot fail
	}
	if len(w.key) > 0 {
		w.keys = newShredder(columns.keyFields())
	}
	return nil
}

// follow adopts the table's latest columns and partition spec, so that later commits need not rewrite the writer's
// files. If that fails, the writer continues as before, and the commit of its rows reports the reason.
func (w *writer) follow() {
	t := w.latest.Load()
	if t == nil || t.Metadata().TableUUID() != w.table.Metadata().TableUUID() || sameLayout(t, w.table) {
		return
	}
	if columns, err := w.columns.adapt(t); err == nil {
		_ = w.use(t, w.files.store, columns)
	}
}

// write adds a row, or deletes the key if the row is empty. The key is empty if the sink appends.
func (w *writer) write(key, row []byte) error {
	if w.header == nil {
		return w.files.add(row)
	}
	// An invalid row or key must fail now, because it would fail every commit after its checkpoint.
	columns, values := w.files.columns, row
	if len(row) == 0 {
		columns, values = w.keys, key
	}
	if err := columns.check(values); err != nil {
		return err
	}
	if w.records = appendSized(appendSized(w.records, key), row); len(w.records) < segmentBytes {
		return nil
	}
	return w.endSegment()
}

// SetWatermark receives the watermark of the writer's input before a Prepare.
func (w *writer) SetWatermark(t model.Timestamp) { w.watermark = &t }

func (w *writer) Prepare(context.Context) (_ []byte, err error) {
	out := output{Format: outputFormat, Table: w.table.Metadata().TableUUID().String(), Series: w.series.id, Time: time.Now().UnixMilli(), Watermark: w.watermark, Keyed: len(w.key) > 0}
	if err = cmp.Or(w.endSegment(), w.awaitSegment()); err == nil {
		out.Files, err = w.files.finish()
	}
	if err != nil {
		return nil, w.wrap(err)
	}
	out.Segments, w.segments = w.segments, nil
	if len(out.Files) > 0 {
		out.Layout = &layout{w.columns.Schema, new(w.table.Spec())}
	}
	w.follow()

	// An empty output still causes a Commit, which advances the watermark and publishes staged rows that are due.
	if len(out.paths()) == 0 && w.opts.CommitInterval == 0 && w.watermark == nil {
		return nil, nil
	}
	out.Number = w.series.last.Add(1)
	return json.Marshal(out)
}

// Close publishes the staged rows if no other writer is open, because no further Commit may follow.
func (w *writer) Close() error {
	w.files.discard()
	w.closing.Wait()
	for _, s := range w.segments {
		_ = w.files.Remove(s.Path)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.closed {
		return nil
	}
	w.closed = true
	if w.openWriters--; w.openWriters > 0 || w.opts.CommitInterval == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Minute)
	defer cancel()
	return w.wrap(w.commit(ctx, nil, w.summary(w.watermarks)))
}
