package tablesink

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/apache/iceberg-go"
	iceio "github.com/apache/iceberg-go/io"
	"github.com/apache/iceberg-go/table"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/sink"
)

// The sink's records are table properties, which survive the expiration of snapshots. A catalog cannot make a commit
// conditional on a property, so the records of committed output change only together with the main branch, on which
// the commit is conditional. Staging needs no condition: a staged output that is already committed is ignored.
const (
	committedPrefix = "millrace.committed."       // + series: the number and time of its last committed output
	stagedPrefix    = "millrace.staged."          // + series.number: a checkpointed output that awaits the commit interval
	forgottenKey    = "millrace.forgotten-before" // outputs prepared before this time may have lost their record
	watermarkKey    = "millrace.watermark"        // in the summary of a snapshot

	// A record is removed once it is older than recordAge, and the table has more than recordCount records.
	recordAge   = 7 * 24 * time.Hour
	recordCount = 100

	outputFormat = 1
)

// An output is the result of one Prepare.
type output struct {
	Format    int              `json:"format"`
	Table     string           `json:"table"` // UUID
	Series    string           `json:"series"`
	Number    uint64           `json:"number"`
	Time      int64            `json:"time"`            // of the Prepare, in Unix milliseconds
	Order     int              `json:"order,omitempty"` // among the staged outputs
	Watermark *model.Timestamp `json:"watermark,omitempty"`
	Keyed     bool             `json:"keyed,omitempty"`
	Files     []dataFile       `json:"files,omitempty"`
	Layout    *layout          `json:"layout,omitempty"` // of Files; if it is missing, they are rewritten
	Segments  []segment        `json:"segments,omitempty"`
}

func parseOutput(data []byte) (o output, err error) {
	if err = json.Unmarshal(data, &o); err == nil && o.Format != outputFormat {
		err = fmt.Errorf("prepared output has the unsupported format %d; use the version of Millrace that wrote it", o.Format)
	}
	return o, err
}

func (o output) stagedKey() string { return fmt.Sprint(stagedPrefix, o.Series, ".", o.Number) }
func (o output) record() string    { return fmt.Sprint(o.Number, " ", o.Time) }

func (o output) paths() (paths []string) {
	for _, f := range o.Files {
		paths = append(paths, f.Path)
	}
	for _, s := range o.Segments {
		paths = append(paths, s.Path)
	}
	return paths
}

func lostRemedy(o output) string {
	return fmt.Sprintf("restore the file, or give up the rows of the %d file(s) that were prepared together by setting the table property %s%s to %q", len(o.paths()), committedPrefix, o.Series, o.record())
}

// parseRecord returns zeros for a missing record.
func parseRecord(value string) (number uint64, millis int64) {
	_, _ = fmt.Sscan(value, &number, &millis)
	return number, millis
}

// A transientError is a failed catalog request. It has no Unwrap method, because iceberg-go would recognize a conflict
// and repeat the commit without checking the records.
type transientError struct{ error }

// Unavailable makes a job wait for a catalog or store that accepts no connections.
func (e transientError) Unavailable() bool {
	op, ok := errors.AsType[*net.OpError](e.error)
	return ok && op.Op == "dial"
}

// retry repeats f while it returns a transientError, for about ten seconds.
func retry(ctx context.Context, f func() error) error {
	for attempt := 0; ; attempt++ {
		err := f()
		if _, ok := errors.AsType[transientError](err); !ok || attempt == 15 {
			return err
		}
		select {
		case <-ctx.Done():
			return errors.Join(err, ctx.Err())
		case <-time.After(rand.N(min(20*time.Millisecond<<attempt, 2*time.Second))):
		}
	}
}

// A singleAttemptCatalog commits to one version of a table, and leaves retries to the sink.
type singleAttemptCatalog struct {
	table.CatalogIO
	base table.Metadata
}

func (c singleAttemptCatalog) CommitTable(ctx context.Context, id table.Identifier, requirements []table.Requirement, updates []table.Update) (table.Metadata, string, error) {
	// New files suit only the schema and the spec for which they were checked.
	if slices.ContainsFunc(updates, func(u table.Update) bool { return u.Action() == table.UpdateAddSnapshot }) {
		requirements = append(slices.Clip(requirements),
			table.AssertCurrentSchemaID(c.base.CurrentSchema().ID), table.AssertDefaultSpecID(c.base.DefaultPartitionSpec()))
	}
	metadata, location, err := c.CatalogIO.CommitTable(ctx, id, requirements, updates)
	if err != nil {
		err = transientError{fmt.Errorf("committing: %w", err)}
	}
	return metadata, location, err
}

func (d *destination) load(ctx context.Context) (*table.Table, error) {
	t, err := d.opts.Catalog.LoadTable(ctx, d.id)
	if isMissing(err) {
		return nil, err
	} else if err != nil {
		return nil, transientError{fmt.Errorf("loading the table: %w", err)}
	}
	return table.New(d.id, t.Metadata(), t.MetadataLocation(), reusedFS(ctx, t), singleAttemptCatalog{d.opts.Catalog, t.Metadata()}), nil
}

// reusedFS opens the table's file system at most once a minute. Each call of Table.FS may create a client with its own
// connections, but only such a call renews the credentials of a REST catalog, up to five minutes before they expire.
func reusedFS(ctx context.Context, t *table.Table) table.FSysF {
	var mu sync.Mutex
	var fs iceio.IO
	var opened time.Time
	return func(context.Context) (iceio.IO, error) { // a file system retains its context, and the caller's may end first
		mu.Lock()
		defer mu.Unlock()
		if fs == nil || time.Since(opened) >= time.Minute {
			fresh, err := t.FS(ctx)
			if err != nil {
				return nil, err
			}
			fs, opened = fresh, time.Now()
		}
		return fs, nil
	}
}

func (d *destination) Commit(ctx context.Context, prepared []sink.Committable) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	var outputs []output
	watermarks := maps.Clone(d.watermarks)
	for _, c := range prepared {
		o, err := parseOutput(c.Data)
		if err != nil {
			return d.wrap(err)
		}
		if watermarks == nil || c.Shard.Of != d.shardCount {
			d.watermarks, watermarks, d.shardCount = nil, map[int]model.Timestamp{}, c.Shard.Of
		}
		if o.Watermark != nil {
			watermarks[c.Shard.Index] = *o.Watermark
		}
		if d.attempted[o.Series] = max(d.attempted[o.Series], o.Number); len(o.paths()) > 0 {
			outputs = append(outputs, o)
		}
	}
	if len(outputs) > 0 || d.opts.CommitInterval > 0 {
		if err := d.commit(ctx, outputs, d.summary(watermarks)); err != nil {
			return d.wrap(err)
		}
	}
	d.watermarks = watermarks
	return nil
}

// summary returns the snapshot properties that record the lowest watermark, if the watermarks of all shards are known.
func (d *destination) summary(watermarks map[int]model.Timestamp) iceberg.Properties {
	if len(watermarks) == 0 || len(watermarks) < d.shardCount {
		return nil
	}
	switch w := slices.Min(slices.Collect(maps.Values(watermarks))); {
	case w <= model.MinTimestamp:
		return nil
	case w >= model.MaxTimestamp:
		return iceberg.Properties{watermarkKey: "9999-12-31T23:59:59Z"}
	default:
		return iceberg.Properties{watermarkKey: w.Time().UTC().Format(time.RFC3339Nano)}
	}
}

// commit stages the outputs, or publishes them together with all staged outputs. The caller holds d.mu.
func (d *destination) commit(ctx context.Context, outputs []output, summary iceberg.Properties) error {
	p := publication{index: &d.index, summary: summary}
	return retry(ctx, func() error {
		t, err := d.load(ctx)
		if err != nil {
			return err
		}
		d.latest.Store(t)
		pending, unstaged, err := d.pending(t, outputs)
		if err != nil || len(pending) == 0 {
			return err
		}
		if err := d.requireColumns(ctx, t); err != nil {
			return err
		}
		if !d.due(pending) {
			return stage(ctx, t, unstaged)
		}
		return p.attempt(ctx, t, pending)
	})
}

// pending returns the uncommitted outputs in order: the table's staged outputs, and then the unstaged ones.
func (d *destination) pending(t *table.Table, outputs []output) (pending, unstaged []output, err error) {
	properties, order := t.Properties(), 0
	committed := func(o output) bool {
		number, _ := parseRecord(properties[committedPrefix+o.Series])
		return o.Number <= number
	}
	for key, value := range properties {
		if strings.HasPrefix(key, stagedPrefix) {
			o, err := parseOutput([]byte(value))
			if err != nil {
				return nil, nil, fmt.Errorf("the table property %s: %w", key, err)
			}
			// A table that was created with the properties of another table must leave that table's rows and files alone.
			if o.Table != t.Metadata().TableUUID().String() {
				d.logForeign.Do(func() {
					slog.Info("icebergio: ignoring staged rows of another table, whose properties were copied to this one; the next snapshot removes the copies",
						"table", d.opts.Table, "property", key, "other_table_uuid", o.Table)
				})
				continue
			}
			order = max(order, o.Order)
			if !committed(o) {
				pending = append(pending, o)
			}
		}
	}
	slices.SortFunc(pending, func(a, b output) int {
		return cmp.Or(a.Order-b.Order, strings.Compare(a.Series, b.Series), cmp.Compare(a.Number, b.Number))
	})
	for _, o := range outputs {
		switch {
		case o.Table != t.Metadata().TableUUID().String():
			return nil, nil, errors.New("the table was replaced after rows were written for it; restore the table, or start the job with an empty state directory")
		case committed(o) || properties[o.stagedKey()] != "":
			continue
		case properties[committedPrefix+o.Series] == "" && o.Time < int64(properties.GetInt(forgottenKey, 0)):
			key := committedPrefix + o.Series
			return nil, nil, fmt.Errorf(`the table no longer records whether the rows prepared at %v were committed; set the table property %s to %q if it has them, or to "0 0" if not`, time.UnixMilli(o.Time).UTC(), key, o.record())
		}
		order++
		o.Order = order
		unstaged = append(unstaged, o)
	}
	return append(pending, unstaged...), unstaged, nil
}

func (d *destination) due(pending []output) bool {
	size := 0
	for _, o := range pending {
		for _, s := range o.Segments {
			size += s.Bytes
		}
	}
	age := time.Since(time.UnixMilli(pending[0].Time)).Abs()
	return d.openWriters == 0 || size >= maxStagedBytes || age >= d.opts.CommitInterval
}

func stage(ctx context.Context, t *table.Table, outputs []output) error {
	properties := iceberg.Properties{}
	for _, o := range outputs {
		value, _ := json.Marshal(o) // cannot fail
		properties[o.stagedKey()] = string(value)
	}
	return commitWithProperties(ctx, t.NewTransaction(), properties, nil)
}

// commitWithProperties changes the properties and commits the transaction. An empty transaction sends no request.
func commitWithProperties(ctx context.Context, tx *table.Transaction, set iceberg.Properties, removed []string) error {
	err := errors.Join(tx.SetProperties(set), tx.RemoveProperties(removed))
	if err == nil {
		_, err = tx.Commit(ctx)
	}
	return err
}

// updateRecords returns the property changes that record the outputs as committed, and remove old records. The
// postponed outputs stay staged.
func updateRecords(properties iceberg.Properties, outputs, postponed []output) (set iceberg.Properties, removed []string) {
	set = iceberg.Properties{}
	for _, o := range outputs {
		set[committedPrefix+o.Series] = o.record()
	}
	var old []string
	records, forgotten := 0, int64(properties.GetInt(forgottenKey, 0))
	for key, value := range properties {
		if strings.HasPrefix(key, stagedPrefix) {
			if !slices.ContainsFunc(postponed, func(o output) bool { return o.stagedKey() == key }) {
				removed = append(removed, key)
			}
		} else if strings.HasPrefix(key, committedPrefix) {
			records++
			if _, millis := parseRecord(value); set[key] == "" && time.Since(time.UnixMilli(millis)) > recordAge {
				old, forgotten = append(old, key), max(forgotten, millis+1)
			}
		}
	}
	if records > recordCount && len(old) > 0 {
		removed, set[forgottenKey] = append(removed, old...), fmt.Sprint(forgotten)
	}
	return set, removed
}

// Sweep publishes the staged rows of a process that died before it closed its writers. If that process had finished the
// job, a runner calls only Sweep. Uncommitted files are left to the removal of orphan files.
func (d *destination) Sweep(ctx context.Context, _ string) (int, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if err := d.commit(ctx, nil, nil); !isMissing(err) {
		return 0, d.wrap(err)
	}
	return 0, nil
}

// Abort removes the files of the outputs, except those passed to Commit: a failed request may still take effect.
func (d *destination) Abort(ctx context.Context, prepared []sink.Committable) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	t, err := d.load(ctx)
	if err != nil {
		return d.wrap(err)
	}
	s, err := storeOf(ctx, t)
	if err != nil {
		return d.wrap(err)
	}
	for _, c := range prepared {
		if o, err := parseOutput(c.Data); err == nil && o.Number > d.attempted[o.Series] {
			for _, path := range o.paths() {
				_ = s.Remove(path) // otherwise an orphan file
			}
		}
	}
	return nil
}
