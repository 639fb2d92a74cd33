// Package clickhouseio writes streams and tables to ClickHouse through its HTTP interface. See
// docs/connectors/clickhouse.md.
//
// Rows are stored in the checkpoint, and inserted in the batches of package outbox once it is durable.
//
// Invariant: a repeated insert has the same rows, versions and deduplication token, and a later change of a key has a
// higher version.
package clickhouseio

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"reflect"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/internal/scripted"
	"github.com/millrace/millrace/internal/sinkcontract/mirror"
	"github.com/millrace/millrace/internal/sinkcontract/rejection"
	"github.com/millrace/millrace/io/internal/commitbuffer"
	"github.com/millrace/millrace/io/internal/rejects"
	"github.com/millrace/millrace/io/outbox"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/sink"
	"github.com/millrace/millrace/transforms"
)

// Options configure a [Sink].
type Options struct {
	// URL is the address of the HTTP interface, such as http://localhost:8123. Its query may have settings, such as
	// insert_quorum=2. Only its host is logged, and no part of it is stored.
	URL            string
	User, Password string
	// Table is the name of an existing table, optionally after its database and a dot.
	Table string
	// Key, if set, makes the sink mirror a table by these columns: a row replaces the previous one with its key, and a
	// retraction deletes it. The ClickHouse table must be a ReplacingMergeTree that is ordered by these columns.
	//
	// If the table has both id and _id, the key id means only id. A floating-point key accepts only the shortest form of
	// each value, so a Float32 key can be 0.1 but not 0.10000000149011612. A FixedString key rejects a short value with
	// trailing zero bytes, because padding would make it another key. A Date key rejects a time of day.
	//
	// If the server rejects the values of a deleted row,
	// the sink deletes the row by its key alone.
	Key []string
	// AtLeastOnce accepts a table that cannot be written exactly once, so a restart or a retry may repeat rows. It has
	// no effect on other tables.
	AtLeastOnce bool
	// MaxRows and MaxBytes limit one insert. 0 means 100,000 rows and 16 MiB of JSON.
	MaxRows, MaxBytes int
	// RetryFor is how long a request is retried before the commit fails. 0 means a minute.
	RetryFor time.Duration
	// Client makes the requests; nil means a client with a timeout of two minutes. Redirects are never followed.
	Client *http.Client
}

// maxRowsPerBlock is the largest insert. It is a single block, which the server writes only after parsing all of it.
const maxRowsPerBlock = 1_000_000

// Sink returns a sink that inserts rows into a ClickHouse table, or mirrors a table if [Options.Key] is set. A row is
// the JSON object that encoding/json produces for a T. Its keys match columns regardless of case and underscores.
//
// The sink inspects the table when it starts. Appending is exactly once if the table, and the tables of its
// materialized views, deduplicate inserts, and the rows determine their partitions; otherwise a job with checkpoints
// fails unless [Options.AtLeastOnce] is set, and any other job fails instead of retrying an insert that may have been
// stored. A commit that would overflow a deduplication window fails, and keeps its rows. Mirroring is exactly once for
// queries with FINAL, and fails if the table cannot represent it.
//
// If a partition column has a DEFAULT with a function such as now(), rand() or dictGet(), those rules apply to the
// rows that omit the column.
//
// If the server cannot parse a row, or the row violates a constraint, the commit's error names it. With
// -quarantine-after, the direct and Kafka runners quarantine the row instead, and the sink inserts the others.
//
// Values are converted as follows, also inside an Array, Map or Tuple:
//   - nil for an Array or Map is an empty one. In SQL, such a NULL is rejected.
//   - A date or time must be in ISO 8601, or in Unix seconds for a DateTime, because servers differ in the unit of
//     other numbers. It must be in the server's range, which for a DateTime begins at 1970-01-01 00:00 UTC.
//   - A time without an offset is in the column's time zone. A time that the zone skips is rejected.
//   - A time.Time whose offset has seconds is written to a String in UTC, because RFC 3339 has no such offset.
//   - A json.RawMessage, or a json or jsonb value of SQL, is written to a String as its JSON text, so a JSON string
//     keeps its quotes. For any other type, a json.RawMessage is the value that it encodes.
//   - If the whole row is a json.RawMessage or a map[string]json.RawMessage, each member is the value that it encodes.
//   - A []byte is its Base64 text.
//   - A string with invalid UTF-8 is rejected.
//   - Outside keys, a number or a time is rounded or truncated to the precision of its type. A Float64 rejects an
//     integer that it would round.
//
// A running job accepts rows that it has rejected a second after the table is altered for them.
//
// An insert takes one entry of the deduplication window for each partition, or two in a non-replicated table on
// versions 26.2 to 26.6. The same holds for the table of each materialized view. Each task, or each key group of the
// Kafka runner, may use an equal share of the window per commit. The server enforces the share through
// max_partitions_per_insert_block. The sink raises that limit in steps, so the server may log "Too many partitions" for
// an insert that then succeeds. The steps can waste up to a quarter of the share, or more while failed commits
// accumulate. Shares do not apply to mirrors, to tables that always count as at least once, or to jobs without
// checkpoints.
//
// Each value that the server cannot parse costs one small request. One query finds the violations of a constraint. If
// the constraint reads a column that the rows omit, each violation costs an insert.
//
// Cost: the rows between two checkpoints are held in memory and stored in the checkpoint's manifest. Each task makes at
// least one insert per checkpoint in which it has rows.
func Sink[T any](o Options) sink.Sink[T] {
	s := new(tableSink[T])
	s.configure(o)
	s.fieldNames = fieldNamesOf(reflect.TypeFor[T](), nil)
	return s
}

func (w *tableWriter) configure(o Options) {
	w.Options = o
	w.client = newClient(o)
	w.versionReadBy = map[string]bool{}
	batches := outbox.BatchOptions[record]{
		MaxCount: cmp.Or(o.MaxRows, 100_000), MaxBytes: cmp.Or(o.MaxBytes, 16<<20), Size: func(r record) int { return len(r.Members) },
	}
	if len(o.Key) > 0 {
		batches.LastPerKey = func(r record) string { return r.Key }
	}
	w.Sink = outbox.BatchSink("millrace", batches, w.insert)
}

// A record is a row as the checkpoint stores it.
type record struct {
	// Members has the members of the row's JSON object under the names of their columns, each followed by a comma.
	Members string
	// The other fields are set only for a mirrored table.
	Key     string
	Version uint64
	Deleted bool
}

type tableSink[T any] struct{ tableWriter }

// A tableWriter is the part of a sink that does not depend on the type of elements.
type tableWriter struct {
	Options
	client *client
	// Sink is the outbox, which provides Commit and Abort.
	sink.Sink[record]

	// fieldNames has the JSON names of the fields of a struct row.
	fieldNames []string
	// documents is set by SetJSONPaths.
	documents [][]string
	// hasSQLNulls is set if null differs from an empty value. A nil slice or map of Go does not.
	hasSQLNulls bool

	// hasOpened is set once a writer exists. Earlier inserts come from a restored checkpoint.
	hasOpened   atomic.Bool
	firstInsert sync.Once

	lastVersion atomic.Uint64
	// runsOnce is set if the job has no checkpoints, so that no restart repeats its inserts.
	runsOnce atomic.Bool
	// inspected is the latest result of an inspection. Unlike table, it is kept after an error.
	inspected atomic.Pointer[table]

	// rowWeakness is nil until a row is checked against the table's hazards. It is then "", or the weakness of the first
	// hazard that applied to a row.
	rowWeakness atomic.Pointer[string]

	mu            sync.Mutex
	logged        *string         // the weakness in the last line about the guarantee
	table         *table          // nil if the table must be inspected
	versionReadBy map[string]bool // by [sink.Shard.Owner]
}

// Validate implements [sink.Validator].
func (w *tableWriter) Validate() error {
	if u, err := url.Parse(w.URL); err != nil || u.Host == "" || u.Scheme != "http" && u.Scheme != "https" {
		return errors.New("clickhouseio: the URL is not a valid http or https URL; set that of the HTTP interface, such as http://localhost:8123")
	}
	if w.Table == "" {
		return errors.New("clickhouseio: the table name is empty; set one, such as analytics.orders")
	}
	if w.MaxRows < 0 || w.MaxRows > maxRowsPerBlock || w.MaxBytes < 0 {
		return errors.New("clickhouseio: a limit of the inserts is out of range; set at most 1,000,000 rows and a positive number of bytes")
	}
	return nil
}

// SetJSONPaths declares the fields that hold JSON documents, which a String column stores as their text. A path has the
// names of nested fields, and "" for the elements of an array. A document at the top level of a row must be encoded as
// a string with its text. The SQL connector calls this method before the sink is used.
func (w *tableWriter) SetJSONPaths(paths [][]string) {
	w.documents = paths
	w.hasSQLNulls = true
}

func (w *tableWriter) String() string { return w.Table }

// Describe implements [sink.Described].
func (w *tableWriter) Describe() string {
	if len(w.Key) > 0 {
		return "clickhouse: " + w.Table + ", mirrored"
	}
	return "clickhouse: " + w.Table
}

// MirrorDestination implements [mirror.Sink]. It has no key rows, because a deletion is a row of the table. Without its other
// values, it could violate a constraint, or expire by a TTL before the row that it deletes, which would then reappear.
func (w *tableWriter) MirrorDestination() *mirror.Destination {
	if len(w.Key) == 0 {
		return nil
	}
	return &mirror.Destination{Location: "ClickHouse table " + w.Table, Key: w.Key, Columns: w.fieldNames, IsEmpty: w.isEmpty}
}

// isEmpty reports whether the table has no rows, including deleted ones.
func (w *tableWriter) isEmpty(ctx context.Context) (bool, error) {
	t, err := w.currentTable(ctx)
	if err != nil {
		return false, err
	}
	rows, err := query[struct{}](ctx, w.client, "SELECT 1 FROM "+t.quotedName+" LIMIT 1")
	return len(rows) == 0, err
}

// Changelog implements [sink.Changing].
func (w *tableWriter) Changelog() (sink.Changelog, string) {
	if len(w.Key) > 0 {
		return sink.Upserts, ""
	}
	return sink.Appends, "Options.Key"
}

func (w *tableWriter) wrap(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("clickhouseio: table %s: %w", w.Table, err)
}

// currentTable returns the description of the table, and inspects the table if necessary.
func (w *tableWriter) currentTable(ctx context.Context) (*table, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.table != nil {
		return w.table, nil
	}
	t, err := inspect(ctx, w.client, w.Table, w.Key, valueRules{documents: w.documents, hasSQLNulls: w.hasSQLNulls})
	if err != nil {
		return nil, transforms.NoDeadLetter(w.wrap(err))
	}
	w.table = t
	w.inspected.Store(t)
	w.logGuarantee(ctx, t)
	return t, nil
}

// forgetTableAfter makes the next attempt inspect the table again after an error, whose remedy may be to alter it.
func (w *tableWriter) forgetTableAfter(err error) error {
	if err != nil {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.table = nil
	}
	return w.wrap(err)
}

// readLastVersion makes new versions exceed those in the table, which a process with a faster clock may have written.
// It queries once per owner, because the Kafka runner opens a writer for each commit.
func (w *tableWriter) readLastVersion(ctx context.Context, t *table, owner string) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if t.version == "" || w.versionReadBy[owner] {
		return nil
	}
	rows, err := query[struct {
		Last uint64 `json:",string"`
	}](ctx, w.client, "SELECT toString(max("+quoteName(t.version)+")) AS Last FROM "+t.quotedName)
	if err != nil {
		return err
	}
	for _, r := range rows {
		w.nextVersion(r.Last)
	}
	w.versionReadBy[owner] = owner != ""
	return nil
}

// nextVersion returns a version that is at least the minimum, and exceeds all earlier ones.
func (w *tableWriter) nextVersion(minimum uint64) uint64 {
	for {
		last := w.lastVersion.Load()
		if next := max(last+1, minimum); w.lastVersion.CompareAndSwap(last, next) {
			return next
		}
	}
}

func (w *tableWriter) insert(ctx context.Context, token string, batch []record) error {
	t, err := w.currentTable(ctx) // a restored job commits before it opens a writer
	if err != nil {
		return err
	}

	// A restored checkpoint may come from a job that accepted the weakness, and a table can be altered at any time.
	rowWeakness := t.weaknessOfRows(batch...)
	if err := w.refuse(cmp.Or(w.tableWeakness(t), rowWeakness)); err != nil {
		return w.forgetTableAfter(err)
	}
	w.recordRowWeakness(ctx, t, rowWeakness)
	w.firstInsert.Do(func() { w.logRepeatedInserts(ctx, t) })

	err = w.insertAccepted(ctx, t, token, batch)
	if errors.As(err, new(serverError)) && !errors.As(err, new(*rejection.Error)) {
		err = fmt.Errorf("%w; the rows are kept, so correct the server, or alter the table to accept them", err)
	}
	return w.forgetTableAfter(err)
}

// send inserts rows as one block.
func (w *tableWriter) send(ctx context.Context, t *table, token string, rows []record) error {
	statement, body := t.encodeInsert(rows)
	settings := t.settingsOf(statement)
	if t.hasTokens {
		settings.Set("insert_deduplication_token", token)
	}
	weakness := ""
	if !w.AtLeastOnce {
		weakness = cmp.Or(t.weakness, t.weaknessOfRows(rows...))
	}
	post := func() error { return w.client.insert(ctx, settings, body, weakness) }
	if w.runsOnce.Load() {
		settings.Del("throw_on_max_partitions_per_insert_block")
		return post()
	}
	return t.insertWithinWindows(commitbuffer.LaneOf(ctx), len(rows), settings, post)
}

// AppendKey implements [sink.Keyed]. Write reports the errors of a row.
func (s *tableSink[T]) AppendKey(dst []byte, v *T) []byte {
	object, err := marshalObject(v)
	if err == nil {
		dst, _ = appendKey(dst, object, s.Key)
	}
	return dst
}

// CheckElement implements [rejects.Checker].
func (s *tableSink[T]) CheckElement(ctx context.Context, v T) error {
	if scripted.IsOffline(ctx) {
		return s.checkWithoutTable(&v)
	}
	_, err := s.encodeForCurrentTable(ctx, &v)
	return err
}

// reinspectAfter is the age at which an inspection no longer suffices to reject a row.
const reinspectAfter = time.Second

// encodeForCurrentTable inspects the table again before it rejects a row, because the table may have been altered to
// accept the row. A job with dead letters would otherwise reject such rows until it restarts.
func (w *tableWriter) encodeForCurrentTable(ctx context.Context, v any) (record, error) {
	if t := w.inspected.Load(); t != nil {
		r, err := encodeRow(t, w.Key, v)
		if err == nil || time.Since(t.inspectedAt) < reinspectAfter {
			return r, w.wrap(err)
		}
		_ = w.forgetTableAfter(err)
	}
	t, err := w.currentTable(ctx)
	if err != nil {
		return record{}, err
	}
	r, err := encodeRow(t, w.Key, v)
	return r, w.wrap(err)
}

// Open implements [sink.Sink]. It inspects the table.
func (s *tableSink[T]) Open(ctx context.Context, shard sink.Shard) (sink.Writer[T], error) {
	records, err := s.open(ctx, shard)
	if err != nil {
		return nil, err
	}
	return &rowWriter[T]{recordWriter{records, &s.tableWriter}}, nil
}

func (w *tableWriter) open(ctx context.Context, shard sink.Shard) (sink.Writer[record], error) {
	if err := w.Validate(); err != nil {
		return nil, err
	}
	w.runsOnce.Store(shard.Owner == "" && !shard.Resumed)
	t, err := w.currentTable(ctx)
	if err != nil {
		return nil, err
	}
	if err := w.refuse(w.tableWeakness(t)); err != nil {
		return nil, w.forgetTableAfter(err)
	}
	if err := w.readLastVersion(ctx, t, shard.Owner); err != nil {
		return nil, w.forgetTableAfter(err)
	}
	w.hasOpened.Store(true)
	return w.Sink.Open(ctx, shard)
}

type rowWriter[T any] struct{ recordWriter }

func (w *rowWriter[T]) Write(ctx context.Context, v *T, m *model.Meta) error {
	return w.write(ctx, v, m)
}

// A recordWriter is the part of a rowWriter that does not depend on the type of elements.
type recordWriter struct {
	sink.Writer[record]
	sink *tableWriter
}

func (w *recordWriter) write(ctx context.Context, v any, m *model.Meta) error {
	r, err := w.sink.encodeForCurrentTable(ctx, v)
	if t := w.sink.inspected.Load(); err != nil && t != nil && m.Pane.Retraction && len(w.sink.Key) > 0 {
		// The table may have a row with this key, even though it cannot hold the other values.
		r, err = encodeKey(t, w.sink.Key, v)
		err = w.sink.wrap(err)
	}
	if err != nil {
		return rejects.WithRemedy(err)
	}

	// Once a checkpoint has the row, its omitted columns can no longer be set.
	if err := w.sink.refuse(w.sink.inspected.Load().weaknessOfRows(r)); err != nil {
		return w.sink.forgetTableAfter(err)
	}
	if len(w.sink.Key) > 0 {
		r.Version, r.Deleted = w.sink.nextVersion(uint64(max(0, time.Now().UnixNano()))), m.Pane.Retraction

		// Rows of one day would replace or delete each other. A row that an earlier release has written may still be deleted.
		if i := w.sink.inspected.Load().truncatedDateKey(r.Key); i >= 0 && !r.Deleted {
			return rejects.WithRemedy(fmt.Errorf("the key column %s of table %s is a Date, but its value has a time of day, so rows of one day would have the same key; "+
				"truncate the time to midnight in the pipeline, or use a DateTime column", w.sink.Key[i], w.sink.Table))
		}
	}
	return w.Writer.Write(ctx, &r, m)
}
